package worker

import (
	"context"
	"time"

	"github.com/orderworker/orderworker/worker/internal/supervise"
)

// storeCalls are the limits under which a store is called.
type storeCalls struct {
	timeout time.Duration
	pool    *supervise.Pool // nil outside of a worker
}

// callStore makes one store call. It returns soon after the timeout even if the store does not.
func callStore[T any](ctx context.Context, c storeCalls, call func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	return supervise.Call(ctx, c.pool, supervise.Grace, call, nil)
}

// cost counts store requests and their request units.
type cost struct {
	calls  int
	charge float64
}

func (c *cost) add(calls int, charge float64) {
	c.calls += calls
	c.charge += charge
}
