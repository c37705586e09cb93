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

// withStore runs call, which uses the store, once g allows it. It reports the result to the circuit
// breaker and returns it, unless the breaker knows better who is at fault.
func (t *transaction) withStore(ctx context.Context, g consumer.Gate, call func(context.Context) *result) *result {
	var res *result
	blame, err := g.Store(ctx, func() breaker.Report {
		res = call(ctx)
		report := reportOf(res, t.stage)

		// A 429 is no sign of an outage while the store accepts this replica's other writes.
		if pace.From(ctx).CrowdedOut() && report.Response == breaker.Unavailable {
			report.Response = breaker.NoEvidence
		}
		return report
	})

	// The circuit breaker sees the results of all messages. So it can tell that an error that seems
	// specific to this message is an outage, or the other way round.
	switch {
	case err != nil:
		return notStarted(err)
	case blame == breaker.Store && res.cause == CauseUncertain:
		unavailable := res.as(CauseUnavailable, "", res.detail)
		unavailable.err = failedWriteError(res.err)
		return unavailable
	case blame == breaker.Message && res.cause != CauseUncertain:
		return result{err: res.err}.as(CauseUnstorable, reason.NeverStorable,
			"The store has failed on this message for a long time while committing others. "+
				"If part of the store was down or throttled, reprocess the message after the recovery. "+
				"Otherwise check its size and content first. Last error: "+res.err.Error())
	}
	return res
}

// unlessOverridden runs check, which asks the store whether res still stands. check returns its
// second argument if it does, and otherwise the result that overrides res.
func (t *transaction) unlessOverridden(
	ctx context.Context,
	g consumer.Gate,
	res *result,
	check func(ctx context.Context, unchanged *result) *result,
) *result {
	unchanged := &result{} // unlike res, it tells the circuit breaker nothing
	found := t.withStore(ctx, g, func(ctx context.Context) *result { return check(ctx, unchanged) })
	if found == unchanged {
		return res
	}
	return found.withDetailOf(res)
}

// awaitPace waits for a token from the pacer, which slows the worker after a 429. A [Request] does
// not wait here, and neither does a message that holds a claim.
func (t *transaction) awaitPace(ctx context.Context, g consumer.Gate) *result {
	if t.isRequest || t.mayHoldClaim() {
		return nil
	}
	return awaitToken(ctx, g, pace.From(ctx).Start(t.commit.Partition))
}

// hung reports whether a call that ignored its context is still running.
func (t *transaction) hung() bool { return t.stuck != nil && !supervise.Closed(t.stuck) }

// recordCall adds the cost of a call that has returned err, and notes if the call is still running.
func (t *transaction) recordCall(c cost, err error) {
	t.cost.add(c.calls, c.charge)
	if stuck := supervise.Stuck(err); stuck != nil {
		t.stuck = stuck
	}
}
