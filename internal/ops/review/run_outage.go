package review

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/worker"
)

// awaitStore calls read until the store is available.
func (r *run) awaitStore(ctx context.Context, read func(context.Context) error) (err error) {
	_, _ = r.retryWhileUnavailable(ctx, func() (out Outcome) {
		err = read(ctx)
		if down, ok := errors.AsType[*worker.UnavailableError](err); ok {
			out.Result = journal.StoreDown
			out.RetryAfter = down.RetryAfter
		}
		return out
	})
	return err
}

// storeBackoff returns the backoff for an unavailable store.
func storeBackoff() backoff.Policy {
	return backoff.Policy{Base: time.Second, Max: 30 * time.Second, Floor: 250 * time.Millisecond}
}

// retryWhileUnavailable repeats an action until the store is available or the deadline passes. It
// returns an error only if ctx ends.
func (r *run) retryWhileUnavailable(ctx context.Context, action func() Outcome) (Outcome, error) {
	for try := 0; ; try++ {
		out := action()
		wait := max(out.RetryAfter, storeBackoff().Wait(try))
		switch {
		case out.Result != journal.StoreDown:
			return out, nil
		case !r.deadline.IsZero() && time.Now().Add(wait).After(r.deadline):
			return out.with(journal.StoreDown,
				fmt.Sprintf("The store was unavailable for %s. Try again later.", r.Command.Patience)), nil
		}

		r.reportPause(fmt.Sprintf("the store is unavailable; retrying in %s", wait.Round(time.Second)))
		if !backoff.Sleep(ctx, wait) {
			return out, ctx.Err()
		}
	}
}
