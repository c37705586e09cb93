// Package correction marks the context in which the review applies an edited or imported message.
// No queue holds such a message, so only its claim can show that it has made a call.
package correction

import "context"

type key struct{}

// With returns the context for a correction.
func With(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, true) }

// In reports whether ctx is that of a correction.
func In(ctx context.Context) bool { return ctx.Value(key{}) != nil }
