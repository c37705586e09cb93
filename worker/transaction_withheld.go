package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/orderworker/orderworker/worker/internal/steps"
	"github.com/orderworker/orderworker/worker/reason"
)

// The race: a retry may repeat a failed call after a fallback has replaced it.
//
// Two handlers can have the same history. One fails to charge at a provider, charges at a second,
// and then fails for a reason of its own. The other fails to notify a recipient, notifies a second,
// and returns "1 of 2 failed". Repeating the failed call would charge twice in the first, and is
// all that the second lacks. So the call is withheld. The first handler may only be waiting for
// another service, so both get the ordinary retry period before they need an operator.

// minWithheldAttempts keeps the retry period from passing without retries, as it would for a client
// that repeats its request only every few hours.
const minWithheldAttempts = 5

// judgeWithheld decides which steps the next run may call, after a handler has returned an error
// and would be retried. It returns res, or the final result that replaces it.
func (t *transaction) judgeWithheld(ctx context.Context, res *result) *result {
	r, ledger := t.run, t.lease.ledger
	freed := ledger.Retry(r.err)
	alone, withheld := ledger.Withheld()
	if withheld == nil {
		return res
	}

	log := t.pipeline.config.Logger.With(
		slog.String("message_id", t.message.MessageID),
		slog.String("detail", withheld.Error()),
		slog.String("fix", fixWithheld(withheld)))

	// A call or a statement that has failed may yet succeed, and is retried like any other.
	unexplained := !freed && alone && r.txState.Err == nil
	if unexplained && t.mayCallWithheld(res) && ledger.FreeFailed() {
		log.WarnContext(ctx, "retrying a failed step; a fallback may have replaced it")
		freed, unexplained = true, false
	}

	r.freedStep = freed && !ledger.State().InDoubt
	if !unexplained {
		return res
	}

	log.WarnContext(ctx, "the handler keeps failing, and the worker does not call one of its steps")
	final := result{}.as(CauseInvalidEffects, reason.StepSkipped, fmt.Sprintf(
		"%v. %s Nothing was committed, and the claim keeps the results of the other steps. %s",
		withheld, fixWithheld(withheld), res.detail))
	if errors.Is(r.err, withheld) || t.retryPeriodIsOver() {
		return final
	}

	r.withheldResult = final
	return res.as(res.cause, res.reason, fmt.Sprintf("%s (%v)", res.detail, withheld))
}

// retryPeriodIsOver reports whether the claim's calls have waited for [RetryConfig.Spread]. The claim
// keeps the time, because a request has no deliveries to count, and an outage spends none.
func (t *transaction) retryPeriodIsOver() bool {
	attempt, since := t.lease.waiting()
	return attempt >= minWithheldAttempts && !since.IsZero() && time.Since(since) >= t.pipeline.config.Retry.Spread
}

// mayCallWithheld reports whether the program or an operator accepts that a call and its fallback
// may both be made. An operator who reprocesses a message during an outage that its handler
// declares has accepted nothing.
func (t *transaction) mayCallWithheld(res *result) bool {
	_, outage := errors.AsType[*DependencyError](res.err)
	waits := outage || res.cause == CauseRetryLater

	programAccepts := t.pipeline.config.Claim.OnExpired == TakeOver
	operatorAccepts := t.retriedByOperator() && !waits
	return programAccepts || operatorAccepts
}

func fixWithheld(withheld error) string {
	if errors.Is(withheld, steps.ErrFull) {
		return "Make fewer calls for one message, for example by sending a message for each."
	}
	return "If the message needs both calls, make the handler return the errors of Once, for example with " +
		"errors.Join. If the later step replaces the failed one, fix the handler's error before you reprocess, or " +
		"both calls may be made; then put both providers in one step."
}
