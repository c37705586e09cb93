package worker

import (
	"context"

	"github.com/orderworker/orderworker/internal/pace"
	"github.com/orderworker/orderworker/worker/internal/breaker"
	"github.com/orderworker/orderworker/worker/internal/consumer"
	"github.com/orderworker/orderworker/worker/internal/supervise"
	"github.com/orderworker/orderworker/worker/reason"
)

// The race: the store or the message's lock may fail between any two calls. Suppose that message A
// opens the circuit breaker while the handler of message B is running. B must then wait with its
// commit, and renew its lock before it writes. So a pass asks its [consumer.Gate] before each store
// call, and tells it what the call has shown about the store.

// withStore runs a step that calls the store, once g allows it.
func (t *transaction) withStore(ctx context.Context, g consumer.Gate, step func(context.Context) *result) *result {
	var res *result
	blame, err := g.Store(ctx, func() breaker.Report {
		res = step(ctx)
		report := reportOf(res, t.stage)
		if pace.From(ctx).CrowdedOut() && report.Response == breaker.Unavailable {
			report.Response = breaker.NoEvidence
		}
		return report
	})

	// The circuit breaker sees the results of all messages, so its blame overrides the store's
	// error.
	switch {
	case err != nil:
		return denied(err)
	case blame == breaker.Store && res.cause == CauseUncertain:
		unavailable := res.as(CauseUnavailable, "", res.detail)
		unavailable.err = rejectedWriteError(res.err)
		return unavailable
	case blame == breaker.Message && res.cause != CauseUncertain:
		return result{err: res.err}.as(CauseUnstorable, reason.NeverStorable,
			"The store has failed on this message for a long time while committing others. "+
				"Check the message's size and content, then reprocess it. Last error: "+res.err.Error())
	}
	return res
}

// unlessOverridden returns res, unless step returns another result than the one that it is given.
func (t *transaction) unlessOverridden(
	ctx context.Context,
	g consumer.Gate,
	res *result,
	step func(context.Context, *result) *result,
) *result {
	none := &result{} // unlike res, it tells the circuit breaker nothing
	found := t.withStore(ctx, g, func(ctx context.Context) *result { return step(ctx, none) })
	if found == none {
		return res
	}
	return found.withDetailOf(res)
}

// awaitPace waits until a throttled store has room for the message. A client does not wait, and
// neither does a claim that is held.
func (t *transaction) awaitPace(ctx context.Context, g consumer.Gate) *result {
	if t.request || t.mustHold() {
		return nil
	}
	return awaitTick(ctx, g, pace.From(ctx).Start(t.commit.Partition))
}

// hung reports whether a call that ignored its context is still running.
func (t *transaction) hung() bool { return t.stuck != nil && !supervise.Closed(t.stuck) }

// recordCall adds the cost of a call, and notes if it is stuck.
func (t *transaction) recordCall(c cost, err error) {
	t.cost.add(c.calls, c.charge)
	if stuck := supervise.Stuck(err); stuck != nil {
		t.stuck = stuck
	}
}
