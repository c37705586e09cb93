// Package oncestep marks the context of a worker.Once step, for the worker and the stores.
package oncestep

import "context"

type key struct{}

// With returns the context for the function of the named step.
func With(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, key{}, name)
}

// Name returns the innermost step that ctx belongs to, or "".
func Name(ctx context.Context) string {
	name, _ := ctx.Value(key{}).(string)
	return name
}
