package erasable

import (
	"context"
	"errors"
	"sync/atomic"
)

// ErrBudget is the cause of a context that [WithBudget] has ended.
var ErrBudget = errors.New("the limit of store requests is reached")

type budgetKey struct{}

type budget struct {
	left atomic.Int64
	end  context.CancelCauseFunc
}

// WithBudget returns a context that allows a number of store requests. It ends at the next one,
// which also stops a store's own retries.
func WithBudget(ctx context.Context, requests int) (context.Context, context.CancelFunc) {
	ctx, end := context.WithCancelCause(ctx)
	b := &budget{end: end}
	b.left.Store(int64(requests))

	return context.WithValue(ctx, budgetKey{}, b), func() { end(nil) }
}

// Spend counts one request, and returns [ErrBudget] if it must not be sent.
func Spend(ctx context.Context) error {
	b, limited := ctx.Value(budgetKey{}).(*budget)
	if !limited || b.left.Add(-1) >= 0 {
		return nil
	}

	b.end(ErrBudget)
	return ErrBudget
}
