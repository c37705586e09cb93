// Package simtime marks the context of a program that package apptest runs in simulated time.
package simtime

import "context"

type key struct{}

// With returns a marked context.
func With(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, true) }

// In reports whether ctx is marked.
func In(ctx context.Context) bool { return ctx.Value(key{}) != nil }
