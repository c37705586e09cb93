package worker

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/orderworker/orderworker/worker/internal/supervise"
	"github.com/orderworker/orderworker/worker/reason"
)

// PropertyResubmitCount is the application property that counts how often an operator has
// resubmitted a dead letter. A tool that resubmits must set it for [TakeOver] to apply.
const PropertyResubmitCount = "orderworker-resubmit-count"

// releaseTime is the timeout for releasing a claim at the end of a delivery.
const releaseTime = 2 * time.Second

// An unresolvedError ends a run whose claim only an operator can resolve.
type unresolvedError struct{ detail string }

func (e *unresolvedError) Error() string { return e.detail }

// claim acquires the message's claim, if claims are on. Unless it decides the pass, either the
// handler can run or a [Reconciler] has prepared the commit.
func (p *Pipeline) claim(ctx context.Context, r *progress, g guards) {
	if p.claims.Lease == 0 {
		return
	}
	if r.lease != nil && r.stage != stageClaiming { // left from the previous run
		g.store(ctx, r, p.release)
		if r.decided() {
			return
		}
	}

	r.reset()
	g.store(ctx, r, func(ctx context.Context, r *progress) {
		if r.stage != stageClaiming {
			p.beginClaim(r, ClaimRecord{}, claimHistory{})
		}
		p.acquire(ctx, r)
	})
	if r.Judgement != ClaimExpired {
		return
	}

	expired := *r.Outcome.Existing
	history := p.reconcile(ctx, r, expired)
	if r.decided() || r.stage == stagePrepared {
		return
	}

	p.beginClaim(r, *expired.Claim, history)
	g.store(ctx, r, p.acquire)

	// Losing the race is not a failure of this message, even if the winner has already given up.
	if r.Judgement == ClaimExpired && r.Cause == CauseUncertain {
		r.Judgement = InProgress
		r.decide(CauseInProgress, "", "Another attempt took over the claim first.")
	}
}

// beginClaim prepares the claim that follows earlier, which is zero for the first.
func (p *Pipeline) beginClaim(r *progress, earlier ClaimRecord, history claimHistory) {
	claim := ClaimRecord{Number: earlier.Number + 1, Lease: p.claims.Lease, ETag: earlier.ETag}

	r.stage = stageClaiming
	r.run = nil
	r.Commit.Attempt = rand.Text()
	r.lease = p.newLease(r.Commit, claim, history)
}

// acquire writes the prepared claim, or judges the record in its place. After an error the claim
// may be stored, so the next pass repeats the same write.
func (p *Pipeline) acquire(ctx context.Context, r *progress) {
	o, err := r.lease.save(ctx)
	r.lease.account(r)
	if err != nil {
		r.failed(ctx, err)
		return
	}

	r.stage = stageReady
	if o.Claim == nil {
		r.dropLease()
		r.Outcome = o
		p.judge(r)
		return
	}

	r.reset()
	r.Commit.Claim = o.Claim
	r.lease.keepAlive(ctx)
}

// reconcile handles an expired claim. It decides the pass, prepares a commit over the claim, or
// returns the history with which to take it over.
func (p *Pipeline) reconcile(ctx context.Context, r *progress, expired Record) claimHistory {
	detail := r.Detail
	r.resume()
	if !expired.InDoubt() {
		return claimHistory{steps: expired.Steps}
	}

	if expired.Claim.Lease > 0 && p.grace.active() {
		r.Judgement = InProgress
		r.decide(CauseInProgress, "", "The claim expired during a store outage, and its holder may still renew it.")
		return claimHistory{}
	}

	reconciler := p.reconciler(r.Message)
	if reconciler == nil {
		switch {
		case expired.Claim.DeadLettered && !r.retriedByOperator():
			r.decide(CauseClaimExpired, reason.ClaimExpired, fmt.Sprintf(
				"Message %d has the same key and was dead-lettered after its handler ran. The handler was not run "+
					"again, because that could repeat an external call. Resolve or reprocess either dead letter.",
				expired.SequenceNumber))
		case p.claims.OnExpired == Intervene:
			r.decide(CauseClaimExpired, reason.ClaimExpired, detail)
		}
		return claimHistory{steps: expired.Steps, inDoubt: true}
	}

	p.execute(ctx, r, HandlerFunc(func(ctx context.Context, m Message) (Effects, error) {
		return consult(ctx, reconciler, m, expired.Steps)
	}))

	resume, resumes := errors.AsType[*resumeError](r.Err)
	switch {
	case resumes:
		r.reset()
		return resume.history
	case r.stage == stagePrepared:
		r.Commit.Claim = expired.Claim
	case r.Cause == CauseClaimExpired:
		r.Judgement = ClaimExpired
		r.Outcome = Outcome{Existing: &expired}
		if errors.Is(r.Err, errUnknown) {
			r.Detail = detail
		}
	}
	return claimHistory{}
}

// retriedByOperator reports whether the message is a reprocessed or resubmitted dead letter.
func (r *progress) retriedByOperator() bool {
	_, resubmitted := r.Message.ApplicationProperties[PropertyResubmitCount]
	return r.deadLettered || resubmitted
}

// reconciler returns the reconciler for a message, or nil.
func (p *Pipeline) reconciler(m Message) Reconciler {
	if _, reconciler := inspect(p.handler, m); reconciler != nil {
		return reconciler
	}
	return p.claims.Reconciler
}

// runClaimed runs the handler under the lease and records whether it may have had an effect.
func (p *Pipeline) runClaimed(ctx context.Context, r *progress) {
	l := r.lease
	if l.forHandler().Previous {
		p.logger.LogAttrs(ctx, slog.LevelWarn, "taking over a claim in doubt; an external call may be repeated",
			slog.String("message_id", r.Message.MessageID),
			slog.String("fix", "If middleware hides a Reconciler, use worker.Wrap or ClaimConfig.Reconciler. "+
				"If the call is not idempotent, use worker.Intervene; see docs/claims.md."))
	}

	hctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(l.lost, func() { cancel(ErrClaimLost) })()

	p.execute(hctx, r, p.handler)
	l.account(r)
	if l.lost.Err() != nil { // the other attempt decides
		r.dropLease()
		r.stage = stageReady
		r.decide(CauseInProgress, "", "")
		return
	}

	if r.mayHaveActed() {
		l.markActed(isInDoubt(r.run.err))
	}
	if r.stage == stagePrepared && len(r.Commit.Reads) > 0 && !l.replayable() {
		p.turns.exclusive.Store(true)
	}
	if returned := supervise.Stuck(r.run.err); returned != nil {
		r.dropLease()
		l.outlive(ctx, returned)
		return
	}

	// A run that returned effects has made its call. Retrying would repeat it under either policy.
	needsOperator := p.claims.OnExpired == Intervene || r.Cause == CauseHandlerError && r.run.err == nil
	if r.handlerRetries() && l.inDoubt() && needsOperator && p.reconciler(r.Message) == nil {
		r.leaveInDoubt(r.Detail)
	}
}

// concludeClaim settles the claim after a run.
func (p *Pipeline) concludeClaim(ctx context.Context, r *progress, g guards) {
	l := r.lease
	if l == nil || r.run == nil {
		return
	}

	// Releasing the claim on a message that had external effects would let a duplicate repeat them.
	if r.Cause == CauseIgnored && (r.stage == stagePrepared || l.stepsCompleted()) {
		r.Commit.Reads = nil // confirm has checked them
		p.accept(ctx, r, Effects{resolved: true})
		g.store(ctx, r, p.commit)
	}

	switch {
	case r.lease == nil:
	case r.Judgement == Created, r.Judgement == Own, r.Judgement == Stale:
		l.stopRenewing()
		l.account(r)
		r.lease = nil
	case r.Cause == CauseIgnored && r.Reason == reason.UnknownType:
		// The type has no handler, so an earlier attempt had nothing to call either.
	case r.Cause == CauseIgnored && l.inDoubt():
		r.leaveInDoubt(fmt.Sprintf("The handler ignored the message (%s) after an attempt in doubt.", r.Reason))
	case r.Cause == CauseStateMoved && l.inDoubt() && p.reconciler(r.Message) == nil &&
		(p.claims.OnExpired == Intervene || r.run.lostImplicitly(r.Err)):
		r.leaveInDoubt(fmt.Sprintf(
			"Nothing was stored: %v. Make external calls through worker.Once, so that the handler can run again.",
			r.Err))
	case r.stage != stagePrepared && (r.handlerRetries() || r.Cause == CauseUncertain || r.Cause == CauseStateMoved):
		g.store(ctx, r, p.release) // a copy of the message may be faster than the retry
	}
}

// release ends a claim that led to no commit. If that fails, the next pass releases it first.
func (p *Pipeline) release(ctx context.Context, r *progress) {
	err := r.lease.end(ctx, r.ending())
	if err == nil {
		r.dropLease()
		return
	}

	r.lease.account(r)
	if !r.decided() || isOutage(err) {
		r.failed(ctx, err)
	}
}

// finalRelease gives up the delivery's turn and claim, even during shutdown. It does not change the
// result. If a store outage prevents the release, it returns the lease, which otherwise runs out.
func (p *Pipeline) finalRelease(ctx context.Context, r *progress) (unreleased *lease) {
	p.endTurn(r)
	if r.lease == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTime)
	defer cancel()

	err := r.lease.end(ctx, r.ending())
	if err != nil && isOutage(err) {
		unreleased = r.lease
	}

	r.dropLease()
	r.stage = stageReady
	return unreleased
}

// dropLease forgets the claim without writing it.
func (r *progress) dropLease() {
	r.Commit.Claim = nil
	if r.lease == nil {
		return
	}

	r.lease.stopRenewing()
	r.lease.account(r)
	r.lease = nil
}

// leaveInDoubt dead-letters the message for an operator to resolve.
func (r *progress) leaveInDoubt(why string) {
	r.beforeDoubt = r.Cause
	r.decide(CauseClaimExpired, reason.ClaimExpired, strings.TrimSuffix(why, ".")+
		". An external call may have taken effect. Check the external system, then resolve the claim.")
}

// mayHaveActed reports whether the run may have had an external effect. An error that the handler
// returns means that it had none, unless it is marked InDoubt.
func (r *progress) mayHaveActed() bool {
	switch r.Cause {
	case causeNone, CauseHandlerPanic, CauseHandlerTimeout, CauseLockLost, CauseStopped, CauseInProgress,
		CauseInvalidEffects:
		return true
	}
	return isInDoubt(r.Err) || isInDoubt(r.run.err)
}

func isInDoubt(err error) bool {
	_, ok := errors.AsType[*InDoubtError](err)
	return ok
}
