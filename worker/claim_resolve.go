package worker

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/worker/reason"
)

// Resolve ends an expired claim with an operator's finding. For any other message it changes
// nothing and returns the result of [Pipeline.Preview].
//
// If done is true and the handler uses [Once], outcome is the JSON result of the pending step. The
// handler then resumes, and the result is that of [Pipeline.Process]. For other handlers the record
// is committed with the outcome and no documents.
//
// If done is false, the message can be processed again, and completed steps keep their results. The
// result then has neither a Cause nor a Judgement.
func (p *Pipeline) Resolve(ctx context.Context, m *azservicebus.ReceivedMessage, done bool, outcome []byte) Result {
	r := p.preview(ctx, m)
	if r.Judgement != ClaimExpired {
		return r.Result
	}

	expired := *r.Outcome.Existing
	r.Commit.Attempt = rand.Text()

	switch {
	case !done:
		p.rewriteClaim(ctx, r, *expired.Claim, completedSteps(expired.Steps))
	case expired.PendingStep() != "" || !expired.InDoubt():
		p.resumeSteps(ctx, r, expired, outcome)
	default:
		r.run = &run{}
		r.Commit.Claim = expired.Claim
		p.accept(ctx, r, Effects{Outcome: outcome, resolved: true})
		if !r.decided() {
			p.commit(ctx, r)
		}
	}
	return r.Result
}

// resumeSteps records the result of the pending step, and runs the handler if no other is pending.
func (p *Pipeline) resumeSteps(ctx context.Context, r *progress, expired Record, result []byte) {
	pending := expired.PendingStep()
	history := claimHistory{steps: slices.Clone(expired.Steps), supplied: []string{pending}}
	if i := slices.IndexFunc(history.steps, Step.pending); i >= 0 {
		if len(result) > MaxOutcome || !json.Valid(result) {
			r.decide(CauseInvalidEffects, reason.InvalidEffects, fmt.Sprintf(
				"Give the result of step %q as the outcome: one JSON value of at most %d bytes, or null.",
				pending, MaxOutcome))
			return
		}
		history.steps[i].Result = result
	}

	if !slices.ContainsFunc(history.steps, Step.pending) && p.claims.Lease > 0 {
		r.reset()
		p.beginClaim(r, *expired.Claim, history)
		p.finish(ctx, r)
		return
	}

	p.rewriteClaim(ctx, r, *expired.Claim, history.steps)
	if !r.decided() {
		r.decide(CauseClaimExpired, reason.ClaimExpired, fmt.Sprintf(
			"The result of step %q is recorded. Resolve the remaining steps with claims enabled.", pending))
	}
}

// rewriteClaim replaces the steps of an expired claim, and releases it if there are none.
func (p *Pipeline) rewriteClaim(ctx context.Context, r *progress, expired ClaimRecord, steps []Step) {
	claim := ClaimRecord{Number: expired.Number, ETag: expired.ETag, Released: len(steps) == 0}
	r.lease = p.newLease(r.Commit, claim, claimHistory{steps: steps})
	p.acquire(ctx, r)
	r.dropLease()
}
