package cosmosstore

import (
	"context"
	"errors"
	"time"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

// makePlan encodes the commit as the operations of one write. It sends no request, and is called
// again whenever a read or a failed write changes what has to be sent.
func (cc *commitCall) makePlan(ctx context.Context) (err error) {
	cc.last = writeResult{}

	// compose plans the documents, and any changes, claim and outbox. A plain order needs no more.
	cc.plan, err = cc.conn.layout.compose(cc.commit, cc.state, time.Now())

	// Versions: a versioned delete leaves a tombstone, and a versioned upsert removes one.
	if err == nil {
		err = cc.planTombstone()
	}

	// Preserving embedded records: a change must keep a create's record, and collide with a create
	// that has the same key.
	if err == nil {
		err = cc.planOverwrittenRecord()
	}
	if err == nil {
		err = cc.planRecordCopy()
	}

	if m, ok := errors.AsType[*worker.MisconfiguredError](err); ok {
		err = cc.incompatibleCommitError(m)
	}

	checksFit := true
	if err == nil && cc.state != stateClaimed {
		checksFit = cc.planReadChecks(ctx) // Validated reads and fences: only with reads or changes.
		cc.planReceipt()                   // Receipts: only if the commit has one.
	}

	// A plan that is too large, even one that has failed for that reason, may fit without its
	// lineage.
	if cc.hasLineage() && (!checksFit || cc.plan.size() > storable.MaxBytes) {
		cc.dropLineage()
		return cc.makePlan(ctx)
	}

	if err == nil {
		cc.planBody() // only with Options.KeepBodies
	}
	return err
}

// prepareOptionalFeatures makes the requests that must precede a write, and revises the plan with
// their results. It returns an outcome if there is no need to write. None of its steps applies to a
// plain order.
func (cc *commitCall) prepareOptionalFeatures(ctx context.Context) (*worker.Outcome, error) {
	// Changes: if the last write has failed on one, the store's own reads are outdated.
	if cc.last.failedOnChange() {
		cc.storeReads = nil
		if err := cc.makePlan(ctx); err != nil {
			return nil, err
		}
	}

	// Versions: a versioned upsert or delete reads the stored version.
	if err := cc.resolveVersion(ctx); err != nil {
		return nil, err
	}

	// Preserving embedded records: a commit with changes or reads looks for a record that its write
	// would miss or overwrite.
	if r, err := cc.findOtherRecord(ctx); r != nil || err != nil {
		return &worker.Outcome{Existing: r}, err
	}
	if err := cc.readOverwrittenRecord(ctx); err != nil {
		return nil, err
	}

	// Fences: if the handler has only read an expiring document, the commit reads its fence.
	if err := cc.readFences(ctx); err != nil {
		return nil, err
	}

	// Validated reads: the handler's reads that the batch cannot check are read again.
	if o, err := cc.reread(ctx); o != nil || err != nil {
		return o, err
	}

	// Without an inbox record, a stale change or the delete of an absent document writes nothing.
	if len(cc.plan.operations) == 0 {
		return cc.successOutcome(), nil
	}

	// Receipts: if the write replaces a document that holds one, that is saved first.
	return nil, cc.saveReplacedReceipt(ctx)
}

// incompatibleCommitError returns the error for a commit that this container cannot hold. A message
// waits until an operator has corrected the container, and the store is not ready until then. An
// HTTP request just fails, and leaves the store ready.
func (cc *commitCall) incompatibleCommitError(m *worker.MisconfiguredError) error {
	if cc.commit.Request {
		return &worker.UnstorableError{Reason: reason.NeverStorable, Detail: m.Error(), Cause: m}
	}

	cc.conn.incompatible.Store(m)
	return m
}
