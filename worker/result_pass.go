package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/fingerprint"
	"github.com/orderworker/orderworker/worker/internal/consumer"
	"github.com/orderworker/orderworker/worker/internal/policy"
	"github.com/orderworker/orderworker/worker/internal/supervise"
	"github.com/orderworker/orderworker/worker/reason"
)

// A result ends a pass. It is never changed: a function that overrides one returns another. Fields
// without a comment are as in [Result].
type result struct {
	cause      Cause
	reason     string
	detail     string
	err        error
	retryAfter time.Duration

	outcome     Outcome
	judgement   Judgement
	arrivedHash string
	differences []fingerprint.Difference

	// replay is the outbox that a duplicate has found, or nil.
	replay *Unsent
	// mayBeOutage is true if the store has failed a write although it passes probes, so either the
	// store or the message may be at fault: see [UncertainError.Refused].
	mayBeOutage bool
	// notStarted is true if the gate did not let a run, a store call or a wait go ahead.
	notStarted bool
	// beforeDoubt is the cause that CauseClaimExpired replaced.
	beforeDoubt Cause
}

// is reports whether r, which may be nil, has the cause c.
func (r *result) is(c Cause) bool { return r != nil && r.cause == c }

// as returns r with another cause and explanation.
func (r result) as(c Cause, code, detail string) *result {
	r.cause = c
	r.reason = code
	r.detail = detail
	return &r
}

// inDoubt returns r as a result that dead-letters the message for an operator to resolve.
func (r result) inDoubt(why string) *result {
	r.beforeDoubt = r.cause
	return r.as(CauseClaimExpired, reason.ClaimExpired, strings.TrimSuffix(why, ".")+
		". An external call may have taken effect. Check the external system, then resolve the claim "+
		"(deadletter resolve, or claims resolve if it has no dead letter). "+noProof)
}

// inProgress returns r as the judgement that another attempt has the claim.
func (r result) inProgress(detail string) *result {
	r.judgement = InProgress
	return r.as(CauseInProgress, "", detail)
}

// withDetailOf returns r. If r says only that something was not started, as at shutdown, it tells
// nothing about the message itself, so the earlier result's explanation fills the gaps.
func (r *result) withDetailOf(earlier *result) *result {
	if !r.notStarted {
		return r
	}

	both := earlier.as(r.cause, cmp.Or(r.reason, earlier.reason), cmp.Or(r.detail, earlier.detail))
	both.notStarted = true
	both.err = cmp.Or(r.err, earlier.err)
	if r.cause == CauseUnavailable {
		both.err = errors.Join(earlier.err, r.err)
	}
	return both
}

// applied reports whether this transaction committed the message.
func (r *result) applied() bool {
	return r.cause == CauseCommitted && (r.judgement == Created || r.judgement == Own || r.judgement == Stale)
}

// outage reports whether the whole store is at fault rather than one message.
func (r *result) outage() bool { return r.cause == CauseUnavailable || r.cause == CauseMisconfigured }

// handlerRetries reports whether the handler failed and would normally run again.
func (r *result) handlerRetries() bool {
	switch r.cause {
	case CauseHandlerError, CauseHandlerTimeout, CauseHandlerPanic, CauseRetryLater, CauseHandlerOutage:
		return true
	}
	return false
}

// dependsOnReads reports whether the result might differ had the run read other state.
func (r *result) dependsOnReads() bool {
	switch r.cause {
	case CauseRejected, CauseIgnored, CauseInvalidEffects, CauseUnstorable:
		return true
	case CauseUncertain:
		return !r.mayBeOutage && r.judgement == notJudged
	}
	return r.handlerRetries()
}

// downstreamInDoubt reports whether a downstream failure may be why the claim needs an operator.
func (r *result) downstreamInDoubt() bool {
	return policy.Cause(r.beforeDoubt).MayBeDownstream() || r.beforeDoubt == CauseHandlerOutage
}

// declines reports whether the message is rejected, ignored or unstorable, or its effects are
// invalid. A conflict does not count, because the record that it found cannot be contradicted.
func (r *result) declines() bool {
	switch r.cause {
	case CauseRejected, CauseIgnored, CauseInvalidEffects, CauseUnstorable:
		return true
	}
	return false
}

// failedInStore reports whether the store has failed on this one message, as opposed to an outage.
func (r *result) failedInStore() bool {
	writeFailed := r.cause == CauseUncertain && r.judgement == notJudged
	return r.cause == CauseUnstorable || writeFailed
}

// storeDecided reports whether the result rests on state that the store saw after the run, such as
// a false patch condition.
func (r *result) storeDecided() bool {
	_, uncertain := errors.AsType[*UncertainError](r.err)
	return uncertain || errors.Is(r.err, ErrConditionFailed)
}

// classify returns the result for a store's error. It is a pure function.
func classify(err error) *result {
	r := result{err: err}
	if e, ok := errors.AsType[*UnstorableError](err); ok {
		cause := CauseUnstorable
		if e.Reason == reason.InvalidEffects {
			cause = CauseInvalidEffects
		}
		return r.as(cause, cmp.Or(e.Reason, reason.NeverStorable),
			cmp.Or(e.Detail, "The store permanently rejected this message: "+textfmt.ErrorText(e.Cause)+"."))
	}
	if errors.Is(err, ErrLocked) {
		return r.inProgress("Another transaction holds the key, the partition or a row that the message needs.")
	}
	if _, ok := errors.AsType[*StateMovedError](err); ok {
		return r.as(CauseStateMoved, reason.StateKeptChanging, "")
	}
	if e, ok := errors.AsType[*UncertainError](err); ok {
		r.mayBeOutage = e.Refused
		return r.as(CauseUncertain, cmp.Or(e.Reason, reason.NeverStorable),
			cmp.Or(e.Detail, "The store could not commit this message: "+textfmt.ErrorText(e.Cause)+"."))
	}
	if e, ok := errors.AsType[*supervise.PanicError](err); ok {
		return r.as(CauseUncertain, reason.NeverStorable, "The store panicked on this message: "+e.Error())
	}
	if _, ok := errors.AsType[*MisconfiguredError](err); ok {
		return r.as(CauseMisconfigured, "", "")
	}

	// An unclassified error counts as an outage. That pauses the worker instead of dead-lettering
	// one message after another for an unknown fault.
	if e, ok := errors.AsType[*UnavailableError](err); ok {
		r.retryAfter = e.RetryAfter
	}
	return r.as(CauseUnavailable, "", "")
}

// storeFailed returns the result for a store call that was made under ctx, after the given number
// of runs. A call that was cancelled is no evidence of an outage.
func storeFailed(ctx context.Context, err error, runs int) *result {
	r := classify(err)
	if cause := context.Cause(ctx); cause != nil && r.outage() {
		return interrupted(cause)
	}

	e, moved := errors.AsType[*StateMovedError](err)
	switch {
	case !moved || r.cause != CauseStateMoved: // classify has said it all
	case e.Document == "": // in a [TxStore]
		return r.as(r.cause, r.reason, fmt.Sprintf(
			"The handler ran %d times, and its transaction kept conflicting with others: %v. Nothing was stored. "+
				"Lock rows in one order or declare a partition, and try again.", runs, e.Cause))
	default:
		return r.as(r.cause, r.reason, fmt.Sprintf(
			"Document %q kept changing between the handler's read and the commit: the handler ran %d times. "+
				"Nothing was stored. Reduce concurrent writes to the document, and try again.",
			e.Document, runs))
	}
	return r
}

// handlerFailed returns the result for a handler's error. If ctx has ended, its cause takes
// precedence over any error that would be retried.
func handlerFailed(ctx context.Context, err error, runs int) *result {
	r := result{err: err}
	if e, ok := errors.AsType[*RejectError](err); ok {
		return r.as(CauseRejected, sanitizeCode(e.Reason, reason.Rejected), textfmt.ErrorText(e.Err))
	}
	if e, ok := errors.AsType[*unresolvedError](err); ok {
		return r.inDoubt(e.detail)
	}
	if cause := context.Cause(ctx); cause != nil {
		// A dependency that hangs is as unavailable as one that fails, so the error keeps the
		// handler's [Unavailable].
		if _, ok := errors.AsType[*DependencyError](err); ok {
			cause = fmt.Errorf("%w: %w", cause, err)
		}
		return interrupted(cause)
	}

	if isStoreError(err) {
		return storeFailed(ctx, err, runs)
	}
	if e, ok := errors.AsType[*RetryError](err); ok {
		r.retryAfter = e.After
		return r.as(CauseRetryLater, reason.HandlerError,
			"The handler kept asking for a later retry: "+textfmt.ErrorText(e.Err))
	}
	if e, ok := errors.AsType[*supervise.PanicError](err); ok {
		return r.as(CauseHandlerPanic, reason.HandlerPanic, fmt.Sprintf("The handler panicked: %v", e.Value))
	}

	return r.as(CauseHandlerError, reason.HandlerError, "The handler failed: "+err.Error())
}

// txFailed returns the result for [TxState.Err].
func txFailed(ctx context.Context, err error, runs int) *result {
	if classify(err).cause == CauseUnavailable { // an outage, or no store error at all
		return handlerFailed(ctx, err, runs)
	}
	return storeFailed(ctx, err, runs)
}

// conditionFailed returns the result that the handler chose for a false condition.
func conditionFailed(c Change) *result {
	// The condition is not quoted: its parameters may come from the body.
	detail := fmt.Sprintf("Document %q does not meet the condition of the patch. Nothing was stored.", c.ID)
	if c.Kind == ChangeInsert {
		detail = fmt.Sprintf("Document %q cannot be inserted because it exists. Nothing was stored.", c.ID)
	}

	r := result{err: fmt.Errorf("%w: %s of %q", ErrConditionFailed, c.Kind, c.ID)}
	if c.otherwise != causeNone {
		return r.as(c.otherwise, c.otherwiseCode, detail)
	}

	return r.as(CauseUncertain, reason.ConditionFailed, detail+
		" Try again, or discard any dead letter. If this is expected, use OrIgnore or OrReject in the handler.")
}

// invalidEffects returns the result for effects that failed validation.
func invalidEffects(ctx context.Context, err error) *result {
	if cause := context.Cause(ctx); cause != nil { // the handler may have returned a partial result
		return interrupted(cause)
	}

	detail := "The handler returned " + err.Error()

	// An undeclared destination may affect every message, so none is dead-lettered immediately.
	if _, ok := errors.AsType[undeclaredError](err); ok {
		return result{err: InDoubt(err)}.as(CauseHandlerError, reason.InvalidEffects,
			detail+". Then try again.")
	}

	return result{err: err}.as(CauseInvalidEffects, reason.InvalidEffects,
		detail+". Fix the handler, and try again.")
}

// interrupted returns the result for a call whose context ended with cause.
func interrupted(cause error) *result {
	r := result{err: cause}
	switch {
	case errors.Is(cause, ErrLockLost):
		return r.as(CauseLockLost, "", "")
	case errors.Is(cause, ErrClaimLost):
		return r.as(CauseInProgress, "", "")
	case errors.Is(cause, ErrHandlerTimeout):
		return r.as(CauseHandlerTimeout, reason.Timeout,
			"The handler timed out. Make it faster or raise WORKER_HANDLER_TIMEOUT, then try again.")
	}
	return r.as(CauseStopped, "", "")
}

// notStarted returns the result for an error from a [consumer.Gate], which has not let the pass go
// on.
func notStarted(err error) *result {
	if d, ok := errors.AsType[*consumer.NotStarted](err); ok {
		return &result{cause: Cause(d.Cause), reason: d.Reason, detail: d.Detail, err: d.Err, notStarted: true}
	}

	r := interrupted(err)
	r.notStarted = true
	return r
}

// isStoreError reports whether a handler passed on an outage that a read reported.
func isStoreError(err error) bool {
	_, unavailable := errors.AsType[*UnavailableError](err)
	_, misconfigured := errors.AsType[*MisconfiguredError](err)
	return unavailable || misconfigured
}
