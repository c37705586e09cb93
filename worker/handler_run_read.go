package worker

import (
	"context"
	"errors"
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
)

var claimedReadBackoff = backoff.Policy{Base: 200 * time.Millisecond, Max: 5 * time.Second}

// readStore calls read, bounded by the store timeout.
//
// A claimed run that has not used Once may already have made its external call, which a new run
// would repeat. It therefore retries through an outage for half of its remaining time, leaving the
// rest to the handler. If the store still fails, the claim stays in doubt.
func (u *run) readStore(ctx context.Context, read func(context.Context) (cost, error)) error {
	remaining := u.pipeline.handlerTimeout
	if deadline, ok := ctx.Deadline(); ok {
		remaining = time.Until(deadline)
	}
	giveUp := time.Now().Add(remaining / 2)

	for n := 0; ; n++ {
		err := u.tryRead(ctx, read)
		if err == nil || errors.Is(err, ErrNotFound) || u.lease == nil || u.lease.replayable() {
			return err
		}

		wait := claimedReadBackoff.Wait(n)
		outage, transient := errors.AsType[*UnavailableError](err)
		if transient {
			wait = max(wait, outage.RetryAfter)
		}

		if !transient || wait > time.Until(giveUp) || !backoff.Sleep(ctx, wait) {
			u.readFailed()
			return err
		}
	}
}

func (u *run) tryRead(ctx context.Context, read func(context.Context) (cost, error)) error {
	ctx, cancel := context.WithTimeout(ctx, u.pipeline.storeTimeout)
	defer cancel()
	spent, err := read(ctx)

	u.mu.Lock()
	defer u.mu.Unlock()
	u.seen.stateful = true
	u.seen.cost.add(spent.calls, spent.charge)
	return err
}
