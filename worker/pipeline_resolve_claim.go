package worker

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/orderworker/orderworker/internal/keytext"
	"github.com/orderworker/orderworker/worker/reason"
)

var errClaimChanged = errors.New("a retry or another operator has changed the claim since it was read")

// ResolveClaim is [Pipeline.ResolveStep] for a claim whose message is not at hand, such as that of a
// [Request]. claim is the record from [Store.Find], with its Partition set.
//
// The handler does not run. If done is true, outcome becomes the result of the pending [Once] step,
// and the next attempt resumes the handler. Without such a step, the record is committed with the
// outcome under the claim's fingerprint, so that the next attempt is a duplicate.
//
// The error is a [*reason.Refusal] if the claim is live or not in doubt, or the finding does not fit
// it, and a [*StateMovedError] if the claim has changed since it was read. Nothing is stored then.
func (p *Pipeline) ResolveClaim(ctx context.Context, claim Record, step string, done bool, outcome []byte) error {
	if err := p.manifest.verify(ctx); err != nil {
		return err
	}

	t, refusal := p.transactionOf(claim)
	if refusal != nil {
		return refusal
	}

	preview := t.export(&result{judgement: ClaimExpired, outcome: Outcome{Existing: &claim}})
	switch r := t.resolve(ctx, nil, preview, step, done, outcome); {
	case r.Cause == CauseInvalidEffects:
		return &reason.Refusal{Reason: r.Reason, Detail: r.Detail}
	case r.Cause == 0, r.Judgement == Created, r.Judgement == Own:
		return nil
	case r.Outcome.Existing != nil:
		return &StateMovedError{Document: claim.DocumentID, Cause: errClaimChanged}
	case r.Err != nil:
		return r.Err
	default:
		return fmt.Errorf("worker: resolve the claim: %s", r.Detail)
	}
}

// transactionOf returns a transaction that writes what the attempt of a claim in doubt would have.
func (p *Pipeline) transactionOf(claim Record) (*transaction, *reason.Refusal) {
	key, readable := keytext.Parse(claim.Key)
	switch {
	case claim.Unknown != "", !readable, claim.Fingerprint == nil, key.DocumentID() != claim.DocumentID:
		return nil, reason.Refuse(reason.StoredRecordUnknown,
			"The record was edited, or written by a later release. Nothing was changed.")
	case p.manifest.foreign(&claim):
		return nil, reason.Refuse(reason.KeyCollision,
			"The record belongs to the program %s. Resolve it with that program.", claim.Program)
	case claim.Claim == nil:
		return nil, reason.Refuse(reason.InvalidEffects, "The key is committed. Nothing was changed.")
	case !claim.Claim.Over:
		return nil, reason.Refuse(reason.InvalidEffects,
			"Attempt %d is in progress. Wait until it has ended or its lease has expired.", claim.Claim.Number)
	case !claim.InDoubt():
		return nil, reason.Refuse(reason.InvalidEffects,
			"No call is in doubt, so the next attempt continues by itself. Nothing was changed.")
	}

	return &transaction{
		pipeline: p,
		admitted: true,
		message:  Message{Key: key, DocumentID: claim.DocumentID, MessageID: claim.MessageID, Partition: claim.Partition},
		commit: Commit{
			Key:             key,
			DocumentID:      claim.DocumentID,
			Attempt:         rand.Text(),
			Fingerprint:     *claim.Fingerprint,
			MessageID:       claim.MessageID,
			SequenceNumber:  claim.SequenceNumber,
			EnqueuedAt:      claim.EnqueuedAt,
			SessionID:       claim.SessionID,
			Lineage:         claim.Lineage,
			Partition:       claim.Partition,
			Body:            claim.Body,
			Program:         claim.Program,
			ProgramVersion:  claim.ProgramVersion,
			Route:           claim.Route,
			EmbeddedRecords: p.manifest.view.Load().embeddedRecords,
		},
	}, nil
}
