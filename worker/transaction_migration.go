package worker

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/orderworker/orderworker/worker/internal/steps"
	"github.com/orderworker/orderworker/worker/reason"
)

// findRecord returns the message's inbox record, and its location if it is stored under replaced
// settings.
func (t *transaction) findRecord(ctx context.Context) (Record, *earlierLocation, error) {
	p := t.pipeline
	for _, l := range t.earlier {
		if l.err != nil {
			return Record{}, nil, &MisconfiguredError{
				Cause: fmt.Errorf("a message may have a record under earlier settings, but %w", l.err),
				Fix:   "Restore the replaced partition function in PreviousPartitions.",
			}
		}

		record, err := p.find(ctx, l.partition, l.key.DocumentID())
		switch {
		case errors.Is(err, ErrNotFound):
		case err != nil:
			return Record{}, nil, err
		case record.outside(cmp.Or(l.partition, record.DocumentID)):
		case !record.ordinary() && !p.manifest.foreign(&record):
			if l.superseded, err = t.supersedes(ctx, l, record); err != nil {
				return Record{}, nil, err
			}
			return record, &l, nil
		}
	}

	record, err := p.find(ctx, t.commit.Partition, t.commit.DocumentID)
	return record, nil, err
}

// supersedes reports whether an unfinished claim at an earlier location has a counterpart at the
// current one, which a copy from after the overlap may have left. Both could otherwise commit.
func (t *transaction) supersedes(ctx context.Context, l earlierLocation, earlier Record) (bool, error) {
	c := t.commit
	if earlier.Claim == nil || l.key == c.Key && l.partition == c.Partition {
		return false, nil
	}

	record, err := t.pipeline.find(ctx, c.Partition, c.DocumentID)
	if errors.Is(err, ErrNotFound) {
		return false, nil
	}
	return err == nil && !record.ordinary() && record.Attempt != earlier.Attempt, err
}

// relocate points the transaction at an earlier location, so that the message is judged, claimed
// and relayed where it began.
func (t *transaction) relocate(l earlierLocation) {
	id := l.key.DocumentID()
	t.message.Key = l.key
	t.message.DocumentID = id
	t.message.Partition = l.partition
	t.commit.Key = l.key
	t.commit.DocumentID = id
	t.commit.Partition = l.partition
}

// relocated reports whether the transaction is at an earlier location.
func (t *transaction) relocated() bool {
	return len(t.earlier) > 0 && (t.commit.Key != t.home.key || t.commit.Partition != t.home.partition)
}

// revisit judges the record at an earlier location before a claim, or returns home if it is gone.
// Copies see a released claim as absent and commit under the current settings, so a claim is never
// begun there: an existing one is only taken over.
func (t *transaction) revisit(ctx context.Context) *result {
	for t.relocated() {
		record, err := t.pipeline.find(ctx, t.commit.Partition, t.commit.DocumentID)
		switch {
		case err == nil && !record.ordinary():
			return t.judge(Outcome{Existing: &record})
		case err != nil && !errors.Is(err, ErrNotFound):
			return t.storeFailed(ctx, err)
		}

		if res := t.lookUp(ctx); res != nil {
			return res
		}
	}
	return nil
}

// strands reports whether a run at an earlier location would miss the documents that the current
// settings give the message, or its record there. A partition that is the message's own has no
// documents, and in a [TxStore] no partition has any.
func (t *transaction) strands(l earlierLocation) bool {
	return l.superseded ||
		t.pipeline.txs == nil && l.partition != t.commit.Partition && t.commit.Partition != t.commit.DocumentID
}

// sibling returns another transaction for the same message and location, ready to write a claim.
func (t *transaction) sibling() *transaction {
	s := &transaction{pipeline: t.pipeline, admitted: true, message: t.message, commit: t.commit}
	s.lookedUp()
	return s
}

// moveClaim carries the completed steps of a claim in an earlier partition over to the current one.
// It writes the new claim before it releases the old, so it can be repeated after any failure.
func (t *transaction) moveClaim(ctx context.Context, record Record, from earlierLocation) *result {
	old := t.sibling()
	old.relocate(from)

	judged := old.judge(Outcome{Existing: &record})
	switch {
	case judged.judgement != ClaimExpired:
		return judged
	case record.InDoubt():
		// In the new partition a repeat or a reconciler would use another idempotency key.
		return judged.as(CauseClaimExpired, reason.ClaimExpired, judged.detail)
	}

	if recorded := record.history().Steps; len(recorded) > 0 {
		moved := t.sibling()
		res := moved.rewriteClaim(ctx, &ClaimRecord{Number: record.Claim.Number}, recorded)
		t.account(moved.cost, nil)

		switch {
		case res == nil, hasSteps(res.outcome.Existing, recorded): // an earlier pass or a copy has moved them
		case res.outcome.Existing == nil, res.cause == CauseInProgress:
			return res
		default:
			return judged.as(CauseConflict, reason.StepSkipped, fmt.Sprintf(
				"Step %q was completed for this message before the migration, but the key has another record under "+
					"the current settings. Nothing was committed. Reverse the call and discard this message.",
				recorded[0].Name))
		}
	}

	res := old.rewriteClaim(ctx, record.Claim, nil)
	t.account(old.cost, nil)
	if res != nil {
		return res
	}
	return t.lookUp(ctx)
}

// hasSteps reports whether a record, which may be nil, holds all the given steps.
func hasSteps(r *Record, want []steps.Step) bool {
	return r != nil && len(r.Steps) >= len(want) && slices.EqualFunc(r.Steps[:len(want)], want,
		func(got Step, want steps.Step) bool {
			return got.Name == want.Name && bytes.Equal(got.Result, want.Result)
		})
}
