package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/url"
	"slices"

	"github.com/orderworker/orderworker/worker/internal/consumer"
	"github.com/orderworker/orderworker/worker/internal/steps"
	"github.com/orderworker/orderworker/worker/internal/supervise"
	"github.com/orderworker/orderworker/worker/reason"
)

// The race: two attempts may both make an external call. Suppose that replica A charges a card and
// crashes before its commit. Replica B would find no inbox record, and charge the card again. So A
// writes a claim before its run, which its commit completes. A claim allows one attempt at a time.
// B waits while A's claim is live, and must account for A's calls before it takes over the expired
// claim.

// claim acquires the message's claim, if it needs one. Without a result, either the handler can
// run or a [Reconciler] has prepared the commit.
func (t *transaction) claim(ctx context.Context, g consumer.Gate) *result {
	if !t.need.needed() {
		return nil
	}

	t.stepGate = newStepGate(t.pipeline.config.Claim, g)

	if t.stage == stageClaimed { // left from an earlier pass
		res := t.withStore(ctx, g, func(ctx context.Context) *result { return t.release(ctx, nil, t.ending(nil)) })
		if res != nil {
			return res
		}
	}

	res := t.withStore(ctx, g, func(ctx context.Context) *result {
		if t.stage != stageClaiming {
			if res := t.recheckEarlierLocation(ctx); res != nil {
				return res
			}
			t.beginClaim(t.claimAfter(ClaimRecord{}), steps.History{})
		}
		return t.acquire(ctx)
	})
	if res != nil && res.judgement == ClaimExpired {
		res = t.takeOver(ctx, g, res)
	}

	if t.stage == stageClaimed {
		t.lease.keepAlive(ctx)
	}
	return res
}

// retryWithClaim repeats the pass under a claim if an [Unclaimed] message has found an expired
// claim on its key. Only a claimed run accounts for the calls of that claim.
func (t *transaction) retryWithClaim(ctx context.Context, g consumer.Gate, res *result) *result {
	if !t.need.foundExpiredClaim(res) {
		return res
	}

	t.need.continueClaim()
	if t.stage.prepared() {
		t.withdrawCommit()
	}

	if found := t.lookUpBeforeRun(ctx, g); found != nil {
		return found
	}
	return t.tryWithReruns(ctx, g)
}

// claimAfter returns the claim that follows earlier, which is zero for the first.
func (t *transaction) claimAfter(earlier ClaimRecord) ClaimRecord {
	return ClaimRecord{
		Number:   earlier.Number + 1,
		Lease:    t.pipeline.config.Claim.Lease,
		Origin:   earlier.Origin,
		ETag:     earlier.ETag,
		Awaiting: t.need.whileRunning(),
	}
}

// acquire writes the claim, or judges the record in its place. After an error the claim may be
// stored, so the next pass repeats the same write.
func (t *transaction) acquire(ctx context.Context) *result {
	o, err := t.lease.savePaced(ctx)
	t.recordLeaseUsage()

	switch {
	case err != nil:
		return storeFailed(ctx, err, t.runs)
	case o.Claim == nil:
		t.dropClaim()
		return t.judge(o)
	}

	t.claimStored(o.Claim)
	return nil
}

// takeOver is [transaction.claim] after the judgement that another attempt's claim has expired.
func (t *transaction) takeOver(ctx context.Context, g consumer.Gate, judged *result) *result {
	t.need.noteEarlierCalls(judged.outcome.Existing)
	history, res := t.reconcile(ctx, judged)
	if res != nil || t.stage.prepared() {
		return res
	}

	claim := t.claimAfter(*judged.outcome.Existing.Claim)
	if !t.stepGate.resumed() { // a pause must not use up the retry period of a withheld step
		claim.WaitingSince = waitingSince(judged.outcome.Existing)
	}
	t.beginClaim(claim, history)
	res = t.withStore(ctx, g, t.acquire)

	// Losing the race is not a failure of this message, even if the winner has already given up.
	if res != nil && res.judgement == ClaimExpired {
		return res.inProgress("Another attempt took over the claim first.")
	}
	return res
}

// reconcile handles an expired claim. It ends the pass, prepares a commit over the claim, or
// returns the history with which to take it over.
func (t *transaction) reconcile(ctx context.Context, judged *result) (steps.History, *result) {
	p, expired := t.pipeline, judged.outcome.Existing
	history := expired.history()
	if !expired.InDoubt() {
		return steps.History{Steps: history.Steps}, nil
	}
	if p.leases.grace.covers(expired.Claim) {
		return history, judged.inProgress(expiredInOutage)
	}

	switch reconciler := t.reconciler(); {
	case reconciler != nil:
		return t.consultReconciler(ctx, reconciler, judged)
	case expired.Claim.DeadLettered && !t.retriedByOperator():
		return history, judged.as(CauseClaimExpired, reason.ClaimExpired, fmt.Sprintf(
			"The handler already ran for this key, in a delivery of message %d that was to be dead-lettered. It was "+
				"not run again, because that could repeat an external call. Resolve or reprocess a dead letter with "+
				"this key.",
			expired.SequenceNumber))
	case p.config.Claim.OnExpired.needsFinding():
		return history, judged.as(CauseClaimExpired, reason.ClaimExpired, judged.detail)
	}

	history.Unaccounted = true
	return history, nil
}

// consultReconciler is [transaction.reconcile] with a reconciler, which runs like a handler.
func (t *transaction) consultReconciler(ctx context.Context, r Reconciler, judged *result) (steps.History, *result) {
	expired := judged.outcome.Existing

	var reconciled []steps.Step // read only if the reconciler has returned
	res := t.callHandler(ctx, HandlerFunc(func(ctx context.Context, m Message) (effects Effects, err error) {
		m.Claim.Origin = expired.Claim.Origin
		effects, reconciled, err = consult(ctx, r, m, forReconciler(expired.history().Steps))
		return effects, err
	}), nil)

	if res.is(CauseIgnored) { // its transaction is rolled back, but the claim still has to be completed
		t.prepare(Effects{ignored: res.reason}, nil)
		res = nil
	}
	if res == nil {
		t.stepGate.reconciled(t.route, expired.history().Steps, reconciled)
		t.replaceClaim(expired.Claim, reconciled)
		return steps.History{}, nil
	}
	if resume, ok := errors.AsType[*resumeError](res.err); ok {
		t.stepGate.reconciled(t.route, expired.history().Steps, resume.history.Steps)
		return resume.history, nil
	}
	if res.cause != CauseClaimExpired {
		return steps.History{}, res
	}

	unresolved := judged.as(CauseClaimExpired, reason.ClaimExpired, res.detail)
	unresolved.err = res.err
	if errors.Is(res.err, errUnknown) {
		unresolved.detail = judged.detail
	}
	return steps.History{}, unresolved
}

// forReconciler prepares the pending steps so that a reconciler's result does not pass for an
// operator's. It is code's, and may have more members than the step reads.
func forReconciler(recorded []steps.Step) []steps.Step {
	for i, s := range recorded {
		if s.Pending() {
			recorded[i] = s.Bare()
		}
	}
	return recorded
}

// reconciler returns the reconciler for the message, or nil.
func (t *transaction) reconciler() Reconciler {
	if reconciler := inspect(t.handler, t.message).reconciler; reconciler != nil {
		return reconciler
	}
	return t.pipeline.config.Claim.Reconciler
}

// runClaimed runs the handler under the lease, and records whether it may have had an external
// effect. Without a result, a commit is prepared.
func (t *transaction) runClaimed(ctx context.Context) *result {
	p, l := t.pipeline, t.lease
	if l.forHandler().Previous {
		p.config.Logger.LogAttrs(ctx, slog.LevelWarn, "taking over a claim in doubt; an external call may be repeated",
			slog.String("message_id", t.message.MessageID),
			slog.String("fix", "If middleware hides a Reconciler, use worker.Wrap or ClaimConfig.Reconciler. "+
				"If the call is not idempotent, set Claim: worker.AtMostOnce(); see docs/guides/external-calls.md."))
	}

	hctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(l.lost, func() { cancel(ErrClaimLost) })()

	res := t.callHandler(hctx, t.handler, nil)
	t.run.doubtedStep = t.stepGate.end(l.ledger, res)
	t.recordLeaseUsage()
	if l.lost.Err() != nil { // the other attempt decides
		t.dropClaim()
		return cmp.Or(res, &result{}).as(CauseInProgress, "", "")
	}

	switch {
	case isInDoubt(t.run.err):
		l.ledger.Doubt()
	case !hadNoEffect(t.run.err) && mayHaveActed(res):
		l.ledger.MayHaveActed()
	}

	if t.run.err != nil && (res.is(CauseHandlerError) || res.is(CauseRetryLater)) {
		res = t.judgeWithheld(ctx, res)
	}

	t.need.noteCalls(t.run)
	if calls := t.need.calls; res.is(CauseRejected) && len(calls.Steps) > 0 && !calls.acknowledged {
		t.run.warnOfRejectedCalls(ctx, &t.commit)
	}

	res = checkSkipped(l.ledger, res)
	if res != nil && t.stage.prepared() {
		t.withdrawCommit()
	}

	if res == nil {
		t.run.warnOfStepsInDoubt(ctx, &t.commit)
		t.run.keepTurn()

		// Losing a race would leave a run without steps in doubt.
		if len(t.commit.Reads) > 0 && !t.run.replayable() && !l.ledger.UsesSteps() {
			t.run.serializeTurns(ctx, t.message.MessageID)
		}
		return nil
	}

	// A handler that ignores its timeout may still make calls, so its lease is renewed until it
	// returns.
	if returned := supervise.Stuck(t.run.err); returned != nil {
		t.dropClaim()
		l.outlive(ctx, returned)
		return res
	}

	retriesInDoubt := res.handlerRetries() && l.ledger.State().InDoubt
	callIsCertain := res.cause == CauseHandlerError && t.run.calledWithoutOnce()
	needsOperator := p.config.Claim.OnExpired.needsFinding() || callIsCertain
	if retriesInDoubt && needsOperator && t.reconciler() == nil {
		return res.inDoubt(res.detail)
	}
	return res
}

// checkSkipped overrides a final answer, or a prepared commit if res is nil, that takes no notice
// of an earlier attempt's step. Nothing else would show that the call was made.
func checkSkipped(ledger *steps.Ledger, res *result) *result {
	if res != nil && res.cause != CauseIgnored && res.cause != CauseRejected {
		return res
	}

	skipped := ledger.Skipped()
	if len(skipped) == 0 {
		return res
	}

	if i := slices.IndexFunc(skipped, steps.Step.Pending); i >= 0 {
		return result{}.inDoubt(stepInDoubt(skipped[i].Name).detail)
	}

	var rejection error
	answer := "returned effects"
	if res != nil {
		rejection = res.err
		answer = fmt.Sprintf("%s the message (%s)", res.cause, res.reason)
	}
	return &result{cause: CauseInvalidEffects, reason: reason.StepSkipped, err: rejection, detail: fmt.Sprintf(
		"An earlier run completed step %q, but this run %s without reaching it. Nothing was committed, and the "+
			"claim keeps the step's result. To keep the call, make the handler read it with worker.OnceResult on "+
			"that branch, and try again. To undo it, close the claim, reverse the call and discard any dead letter.",
		skipped[0].Name, answer)}
}

// mayHaveActed reports whether a run with the result res, which may be nil, may have had an
// external effect. An error that the handler returns means that it had none, except a timeout or a
// transport error.
func mayHaveActed(res *result) bool {
	if res == nil {
		return true
	}

	switch res.cause {
	case CauseHandlerPanic, CauseHandlerTimeout, CauseLockLost, CauseStopped, CauseInProgress, CauseInvalidEffects:
		return true
	case CauseRejected:
		// Decoding a truncated message fails with the same errors as reading a truncated response.
		_, called := errors.AsType[*url.Error](res.err)
		if !called && (errors.Is(res.err, io.EOF) || errors.Is(res.err, io.ErrUnexpectedEOF)) {
			return false
		}
	}
	return isInDoubt(res.err) || mayHaveArrived(res.err)
}

// releaseUnusedClaim gives up the claim of a prepared run that asked for no record and has made no
// call. Completing the claim would store a record, and make the key's next message a conflict.
func (t *transaction) releaseUnusedClaim(ctx context.Context, g consumer.Gate) *result {
	if t.lease == nil || !t.run.effects.withoutRecord || !t.lease.ledger.State().Empty() {
		return nil
	}

	t.withdrawCommit()
	res := t.withStore(ctx, g, func(ctx context.Context) *result { return t.release(ctx, nil, ending{final: true}) })
	if res != nil {
		return res
	}
	return t.validateAndPrepare(ctx, t.run.effects)
}

// concludeClaim ends the claim after a run, or keeps it for the next pass or for
// [transaction.finish]. It returns res or the result that overrides it.
func (t *transaction) concludeClaim(ctx context.Context, g consumer.Gate, res *result) *result {
	l := t.lease
	replacesExpiredClaim := l == nil && t.stage.prepared() && t.commit.Claim != nil // after [Done]
	if replacesExpiredClaim && res.cause == CauseIgnored {
		t.withdrawCommit()
		return t.recordIgnored(ctx, g, res)
	}
	if l == nil || t.run == nil {
		return res
	}

	// Releasing the claim on a message that had external effects would let a duplicate repeat them.
	calls := l.ledger.State()
	if res.cause == CauseIgnored && !calls.Empty() && (t.stage.prepared() || calls.Named) {
		res = t.recordIgnored(ctx, g, res)
	}

	inDoubt := l.ledger.State().InDoubt
	retried := res.handlerRetries() || res.cause == CauseUncertain || res.cause == CauseStateMoved

	switch {
	case t.lease == nil: // recordIgnored has found the claim taken over
	case res.applied():
		t.run.warnOfUnappliedSteps(ctx, &t.commit, res, calls.Steps)
		t.claimCompleted()
	case res.cause == CauseIgnored && res.reason == reason.UnknownType:
		// The type has no handler, so an earlier attempt had nothing to call either.
	case res.cause == CauseIgnored && inDoubt:
		return res.inDoubt(fmt.Sprintf("The handler ignored the message (%s) after an attempt in doubt.", res.reason))
	case res.cause == CauseStateMoved && inDoubt && t.reconciler() == nil && t.run.forbidsRerun(res):
		why := "Make external calls through worker.Once, so that the handler can run again."
		if names := l.ledger.Unresolved(); len(names) > 0 {
			why = fmt.Sprintf("Another run would repeat the steps %q, which have no result.", names)
		}

		res = res.inDoubt(fmt.Sprintf("Nothing was stored: %v. %s", res.err, why))
		if t.hadLateWrite { // an earlier write of this commit may still land
			return t.unlessOverridden(ctx, g, res, t.renewClaim)
		}
	case retried && !t.stage.prepared():
		// The claim is ended now, so that a copy of the message need not wait for this one's retry.
		release := func(ctx context.Context) *result { return t.release(ctx, res, t.ending(res)) }
		return t.withStore(ctx, g, release).withDetailOf(res)
	}
	return res
}

// recordIgnored completes the claim of an ignored message with the inbox record alone.
func (t *transaction) recordIgnored(ctx context.Context, g consumer.Gate, ignored *result) *result {
	if t.lease != nil && !t.stage.prepared() {
		t.run.warnOfStepsInDoubt(ctx, &t.commit)
	}

	t.commit.Reads = nil // confirmReads has checked them
	t.prepare(Effects{ignored: ignored.reason}, nil)
	return t.withStore(ctx, g, t.writeAndJudge)
}

// release ends a claim that led to no commit. It returns res, which may be nil, or the failure that
// overrides it. After a failure, the next pass releases the claim first.
func (t *transaction) release(ctx context.Context, res *result, how ending) *result {
	err := t.lease.end(ctx, how)
	if err == nil {
		t.dropClaim()
		return res
	}

	t.recordLeaseUsage()
	if res == nil || classify(err).outage() {
		return storeFailed(ctx, err, t.runs)
	}
	return res
}

// ending returns how a claim ends after res, which may be nil.
func (t *transaction) ending(res *result) ending {
	// A handler that rejects the message has made no call, so a duplicate can get the same answer.
	declined := res.is(CauseRejected) && t.run != nil && t.run.err != nil && !isInDoubt(t.run.err)
	committed := res.is(CauseCommitted)

	return ending{
		committed:    committed,
		deadLettered: t.deadLettered && !declined && !committed,
		final:        committed || res.is(CauseIgnored) || res.is(CauseRejected),
		awaiting:     t.need.awaiting(res),
	}
}

// recordLeaseUsage moves the lease's store usage to the transaction.
func (t *transaction) recordLeaseUsage() {
	spent, stuck := t.lease.takeUsage()
	t.cost.add(spent.calls, spent.charge)
	if stuck != nil && !t.hung() {
		t.stuck = stuck
	}
}
