package worker

import (
	"context"
	"fmt"
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/internal/pace"
	"github.com/orderworker/orderworker/worker/internal/breaker"
	"github.com/orderworker/orderworker/worker/internal/consumer"
	"github.com/orderworker/orderworker/worker/internal/drain"
	"github.com/orderworker/orderworker/worker/internal/waitlist"
	"github.com/orderworker/orderworker/worker/reason"
)

// openGate is the [consumer.Gate] for callers without a consumer, such as a [Committer]. It lets
// every step begin immediately.
type openGate struct{}

func (openGate) Store(_ context.Context, step func() breaker.Report) (breaker.AtFault, error) {
	step()
	return breaker.Neither, nil
}

func (g openGate) Rerun(ctx context.Context, step func() breaker.Report) (breaker.AtFault, error) {
	return g.Store(ctx, step)
}

func (openGate) Handler(_ context.Context, step func()) error {
	step()
	return nil
}

func (openGate) Await(ctx context.Context, ready <-chan struct{}) error {
	select {
	case <-ready:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (g openGate) Queue(ctx context.Context, ready <-chan struct{}) error { return g.Await(ctx, ready) }

func (openGate) LikelyToFail() bool { return false }

func (openGate) BeforeRun(context.Context) {}

func (openGate) NewCaller() *waitlist.Caller { return nil }

func (openGate) Drain() *drain.Drain { return nil }

func (openGate) Cutoff() <-chan struct{} { return nil }

func (openGate) Sleep(ctx context.Context, d time.Duration) error {
	backoff.Sleep(ctx, d)
	return context.Cause(ctx)
}

// A rerunGate is the gate for a handler run that has to wait for the store, because its previous
// run failed to read. The circuit breaker then does not mistake a slow run for a slow store.
type rerunGate struct{ consumer.Gate }

func (g rerunGate) Store(ctx context.Context, step func() breaker.Report) (breaker.AtFault, error) {
	return g.Rerun(ctx, step)
}

// await waits until ready receives.
func await(ctx context.Context, g consumer.Gate, ready <-chan struct{}) *result {
	if err := g.Await(ctx, ready); err != nil {
		return notStarted(err)
	}
	return nil
}

// awaitToken waits until the pacer grants a token. A nil token needs no wait. The message keeps its
// slot, so that the worker receives no more, unless only its partition is throttled.
func awaitToken(ctx context.Context, g consumer.Gate, token *pace.Token) *result {
	if token == nil {
		return nil
	}

	var err error
	if token.Hot() {
		err = g.Queue(ctx, token.Ready())
	} else {
		select {
		case <-token.Ready():
		case <-g.Cutoff():
			err = ErrStopping
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
	}

	if err != nil {
		token.Leave()
		return notStarted(err)
	}
	return nil
}

// reportOf tells the circuit breaker what a step has revealed about the store's health. res is the
// step's result, and s the stage in which it left the transaction.
func reportOf(res *result, s stage) breaker.Report {
	switch {
	case res == nil && s.holdsClaim():
		return breaker.Report{Response: breaker.Wrote}
	case res == nil:
		return breaker.Report{Response: breaker.NoEvidence}
	}

	report := breaker.Report{RetryAfter: res.retryAfter, Err: res.err}
	switch res.cause {
	case CauseCommitted:
		report.Response = breaker.Responded
		if res.judgement == Created || res.judgement == Own {
			report.Response = breaker.Wrote
		}
	case CauseConflict, CauseUnstorable, CauseStateMoved, CauseInProgress:
		report.Response = breaker.Responded
	case CauseUncertain:
		// A conflict on one document ID is never a store outage, even if nothing else commits.
		if res.mayBeOutage && res.reason != reason.ConflictUnread {
			report.Response = breaker.WriteFailed
			report.Err = failedWriteError(res.err)
		}
	case CauseUnavailable:
		report.Response = breaker.Unavailable
	case CauseMisconfigured:
		report.Response = breaker.Misconfigured
	}

	return report
}

// failedWriteError explains, for logs and health, why a failed write counts as a store outage.
func failedWriteError(err error) error {
	return fmt.Errorf("the store passes health probes, but rejected a write and has accepted none since: %w", err)
}
