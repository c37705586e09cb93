package worker

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/internal/steps"
	"github.com/orderworker/orderworker/worker/reason"
)

// A claimEditor rewrites an expired claim at one location, for an operator or a migration. Its
// claims have no lease, because no run will hold them, so it needs no transaction.
type claimEditor struct {
	incomingMessage // with the attempt of the latest write

	leases leaseConfig
	spent  *cost
}

// store writes a claim as a new attempt. It returns nil, or why the claim was not stored.
func (e *claimEditor) store(ctx context.Context, claim ClaimRecord, history steps.History) *result {
	e.incomingMessage = e.withNewAttempt()
	o, err := newLease(e.leases, e.commit, claim, history).save(ctx)
	e.spent.add(o.Calls, o.Charge)

	switch {
	case err != nil:
		return storeFailed(ctx, err, 0)
	case o.Claim == nil:
		return e.judge(o)
	}
	return nil
}

// rewrite replaces the steps of an expired claim, and releases it if there are none.
func (e *claimEditor) rewrite(ctx context.Context, expired *ClaimRecord, recorded []steps.Step) *result {
	claim := ClaimRecord{
		Number:   expired.Number,
		Origin:   expired.Origin,
		ETag:     expired.ETag,
		Released: len(recorded) == 0,
		Awaiting: expired.Awaiting,
	}

	// Once an operator has resolved a request's doubt, its caller's retry can go on.
	if claim.Awaiting != AwaitingQueue && claim.Awaiting != AwaitingClosure {
		claim.Awaiting = AwaitingCaller
	}
	return e.store(ctx, claim, steps.History{Steps: recorded})
}

// A claimMove carries a claim in an earlier partition over to the current one. It writes the new
// claim before it releases the old, so it can be repeated after any failure.
type claimMove struct {
	from, to claimEditor
	record   Record // as it was found at the earlier location
}

// newClaimMove returns the move of a record's claim to the location of home.
func newClaimMove(home *incomingMessage, from location, record Record, spent *cost) *claimMove {
	editor := claimEditor{incomingMessage: *home, leases: home.pipeline.leases, spent: spent}
	m := &claimMove{from: editor, to: editor, record: record}
	m.from.relocate(from)
	return m
}

// run moves the claim if it has expired. A nil result means that the claim has left the earlier
// location.
func (m *claimMove) run(ctx context.Context) *result {
	judged := m.from.judge(Outcome{Existing: &m.record})
	if judged.judgement != ClaimExpired {
		return judged
	}

	copied, res := m.copy(ctx)
	switch {
	case res != nil:
		return res
	case !copied:
		return m.leave(ctx, judged)
	}
	return m.from.rewrite(ctx, m.record.Claim, nil)
}

// copy reports whether the record at the current location remembers every call of the expired
// claim, after writing a copy there if the key has no record yet.
func (m *claimMove) copy(ctx context.Context) (bool, *result) {
	expired, old := m.record, &m.from.commit
	if !expired.InDoubt() && len(expired.Steps) == 0 {
		return true, nil
	}

	origin := admission.Origin{DocumentID: old.DocumentID, Partition: old.Partition}
	claim := ClaimRecord{
		Number:       expired.Claim.Number,
		DeadLettered: expired.Claim.DeadLettered,
		Origin:       cmp.Or(expired.Claim.Origin, origin),
		Awaiting:     expired.Claim.Awaiting,
		WaitingSince: expired.Claim.WaitingSince,
	}
	isCopy := func(r Record) bool { return r.Claim != nil && r.Claim.Origin == claim.Origin }

	// The old claim may have been resolved since an interrupted move, which left an outdated copy.
	current, err := m.to.find(ctx)
	outdated := err == nil && isCopy(current) && current.Claim.Over && !hasSteps(current, expired.Steps)
	if outdated {
		claim.ETag = current.Claim.ETag
	}

	if outdated || errors.Is(err, ErrNotFound) {
		res := m.to.store(ctx, claim, expired.history())
		if res != nil && res.outcome.Existing == nil {
			return false, res
		}
		current, err = m.to.find(ctx)
	}

	switch {
	case err != nil:
		return false, storeFailed(ctx, err, 0)
	case isCopy(current), !expired.InDoubt():
		return hasSteps(current, expired.Steps), nil
	case current.Claim != nil && current.Attempt == m.to.commit.Attempt:
		// The store has dropped the origin, so the call would be repeated under another key.
		return false, m.to.rewrite(ctx, current.Claim, nil)
	}
	return false, nil
}

// leave is [claimMove.run] for an expired claim that could not be copied.
func (m *claimMove) leave(ctx context.Context, judged *result) *result {
	_, err := m.from.find(ctx)
	switch {
	case errors.Is(err, ErrNotFound): // a copy of the message has moved it and gone on
		return nil
	case err != nil:
		return storeFailed(ctx, err, 0)
	case m.record.InDoubt():
		return judged.as(CauseClaimExpired, reason.ClaimExpired, judged.detail)
	default:
		return judged.as(CauseConflict, reason.StepSkipped, fmt.Sprintf(
			"Step %q was completed for this message before the migration, but the key has another record under "+
				"the current settings. Nothing was committed. Reverse the call and discard this message.",
			m.record.Steps[0].Name))
	}
}

// hasSteps reports whether a record holds all the given steps, with those results that are known.
func hasSteps(r Record, want []Step) bool {
	return len(r.Steps) >= len(want) && slices.EqualFunc(r.Steps[:len(want)], want, func(got, want Step) bool {
		return got.Name == want.Name && (want.Result == nil || bytes.Equal(got.Result, want.Result))
	})
}
