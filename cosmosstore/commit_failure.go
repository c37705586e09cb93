package cosmosstore

import (
	"context"
	"errors"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

// maxExistsCount limits the creates that conflict with a document that cannot be found.
const maxExistsCount = 2

// failedOperation returns the operation on which the last write failed.
func (cc *commitCall) failedOperation() planned { return cc.plan.operations[cc.last.index] }

// handleExistsWithoutRecord handles a 409 that no inbox record accounts for. Either a later
// document of the batch exists without the first, or the conflicting document has just expired, or
// the 409 is about a unique key. unconfirmed is as for [commitCall.readExisting].
func (cc *commitCall) handleExistsWithoutRecord(ctx context.Context, unconfirmed bool) (*worker.Outcome, error) {
	if failedOnPart := cc.last.index >= cc.plan.records; failedOnPart && !unconfirmed {
		// A unique key can fail a document whose id is free, so confirm that the part exists.
		found, err := cc.lookup().get(ctx, cc.failedOperation().ID)
		if err != nil {
			return nil, err
		}
		if found.document != nil {
			cc.store.pendingProbe.Store(nil)
			return &worker.Outcome{Blocking: cc.failedOperation().name}, nil
		}
	}

	if cc.existsCount < maxExistsCount {
		return nil, nil
	}

	err := cc.unreadConflictError(ctx)
	if !unconfirmed && len(cc.conn.layout.uniqueKeys) > 0 {
		err = cc.conflicting(err)
	}
	return nil, err
}

// handleFailure handles a write that is not known to have succeeded, other than a create's 409.
func (cc *commitCall) handleFailure(ctx context.Context) (*worker.Outcome, error) {
	w := cc.last
	switch {
	case cc.checksForbidden(): // Validated reads: try again without their checks.
		cc.checksDenied = true
		return nil, cc.makePlan(ctx)
	case cc.bodyMayBeAtFault(): // Options.KeepBodies: try again without the body.
		cc.omitBody = true
		return nil, cc.makePlan(ctx)
	case w.failedOnChange(): // Changes: a stored document is not as the handler expects.
		return cc.handleFailedChange(ctx)
	case w.class == ambiguous, w.class == contended: // the same write is sent again
		return nil, nil
	case w.class != unavailable && w.response.failure != notAtomic:
		cc.store.logUnexpected(ctx, w.result, cc.commit.DocumentID)
	}

	// Suppose that the first write is stored and its response is lost, and a proxy answers the
	// second with 400. That could dead-letter a committed message, so look for its record first.
	specificToMessage := w.class == clientError || w.class == tooLarge || w.class == partitionFull
	rejectedAfterLostResponse := specificToMessage && cc.stats.unconfirmedWrites > 0
	mayBeStored := w.class == unexpected || rejectedAfterLostResponse
	if !mayBeStored {
		return nil, cc.permanentError(ctx)
	}

	r, err := cc.lookup().record(ctx, cc.plan.recordIDs())
	if w.class == unexpected && isUnconfirmed(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	o, err := cc.outcomeForRecord(ctx, r)
	writeAgain := w.class == unexpected || cc.planIsUnsent()
	if o != nil || err != nil || writeAgain {
		return o, err
	}
	return nil, cc.permanentError(ctx)
}

// handleFailedChange handles a batch that failed on a change or a read check. The inbox record
// comes first in the batch, so the message is not committed yet. An earlier write that got no
// response may still commit it, which [worker.Outcome.Unanswered] reports.
func (cc *commitCall) handleFailedChange(ctx context.Context) (*worker.Outcome, error) {
	c := cc.failedOperation()
	if c.ID == inboxRecordID(cc.commit.DocumentID) {
		return cc.handleLostClaim(ctx)
	}
	if mayViolate, err := cc.violatesUniqueKey(ctx); mayViolate || err != nil {
		return nil, err
	}

	own, storeRead := findRead(cc.storeReads, c.ID)
	_, handlerRead := findRead(cc.commit.Reads, c.ID)
	gone := cc.last.class == absent
	storeReadOutdated := storeRead && (own.ETag != "" || !gone)
	nothingToDelete := gone && c.Kind == worker.ChangeDelete && c.ETag == "" && !handlerRead

	switch {
	case storeReadOutdated: // the next try reads it again
		return nil, nil
	case nothingToDelete: // the new plan checks that the document is absent instead
		cc.storeReads = append(cc.storeReads, worker.Read{ID: c.ID})
		return nil, cc.makePlan(ctx)
	case c.Kind == worker.ChangeInsert && !c.expectsAbsent:
		return nil, conditionFailed(c.ID)
	case c.Kind != worker.ChangePatch, gone && handlerRead && c.ETag != "":
		return nil, cc.movedError()
	}

	return nil, cc.handleFailedPatch(ctx, c, gone)
}

// handleFailedPatch finds out why a patch failed. The service returns the same status for its ETag,
// its version and its condition.
func (cc *commitCall) handleFailedPatch(ctx context.Context, c planned, gone bool) error {
	var found readResult
	hasETagAndCondition := c.ETag != "" && c.Condition != ""
	if !gone && (c.version != nil || hasETagAndCondition) {
		var err error
		found, err = cc.lookup().current(ctx, c.ID)
		if err != nil {
			return err
		}
	}
	if !gone && c.ETag != "" && found.etag() != c.ETag {
		return cc.movedError()
	}

	if c.version != nil {
		stale, err := cc.reached(ctx, found.body)
		if err != nil {
			return err
		}
		if stale {
			cc.state = stateStale
			return cc.makePlan(ctx)
		}
		gone = found.document == nil
	}

	switch {
	case gone:
		return storable.TargetMissing(c.ID)
	case c.Condition != "":
		return conditionFailed(c.ID)
	}

	return cc.movedError()
}

// violatesUniqueKey reports whether the last write may have conflicted on a unique key, not on an
// id. Once that is established it also returns an error, since running the handler would not help.
func (cc *commitCall) violatesUniqueKey(ctx context.Context) (bool, error) {
	if cc.last.class != exists || len(cc.conn.layout.uniqueKeys) == 0 {
		return false, nil
	}

	c := cc.failedOperation()
	if c.Kind == worker.ChangeInsert {
		found, err := cc.lookup().current(ctx, c.ID)
		if err != nil || found.document != nil {
			return false, err
		}

		// The document may have been deleted since the conflict, so the insert is tried again.
		cc.existsCount++
		if cc.existsCount < maxExistsCount {
			return true, nil
		}
	}

	cc.store.pendingProbe.Store(nil)
	return true, cc.conflicting(uncertain(reason.DocumentConflict, &resultError{result: cc.last.result},
		"Document %q would violate a unique key of the container (%s). Nothing was stored. "+
			"Correct the other document and try again, or discard any dead letter.",
		c.ID, cc.conn.layout.describeUniqueKeys()))
}

// conflicting adds to err that the failed operation's document violates a unique key.
func (cc *commitCall) conflicting(err error) error {
	if e, ok := errors.AsType[*worker.UncertainError](err); ok {
		e.Conflicting = cc.failedOperation().ID
	}
	return err
}

// movedError reports that the failed operation's document has changed since it was read.
func (cc *commitCall) movedError() error {
	return &worker.StateMovedError{Document: cc.failedOperation().ID, Cause: &resultError{result: cc.last.result}}
}

func conditionFailed(id string) error {
	return &worker.StateMovedError{Document: id, Cause: worker.ErrConditionFailed}
}
