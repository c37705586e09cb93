package cosmosstore

import (
	"context"
	"errors"
	"time"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

// makePlan plans the commit from its current state.
func (cc *commitCall) makePlan(ctx context.Context) (err error) {
	cc.last = writeResult{}
	cc.plan, err = cc.conn.layout.compose(cc.commit, cc.state, time.Now())
	if err == nil {
		err = cc.planTombstone()
	}
	if err == nil {
		err = cc.planOverwrittenRecord()
	}
	if err == nil {
		err = cc.planRecordCopy()
	}
	if m, ok := errors.AsType[*worker.MisconfiguredError](err); ok {
		err = cc.incompatibleCommitError(m)
	}

	fits := true
	if err == nil && cc.state != stateClaimed {
		fits = cc.planReadChecks(ctx)
		cc.planReceipt()
	}

	if cc.hasLineage() && (!fits || cc.plan.size() > storable.MaxBytes) {
		cc.dropLineage()
		return cc.makePlan(ctx)
	}

	if err == nil {
		cc.planBody()
	}
	return err
}

// incompatibleCommitError returns the error for a commit that does not fit the container. A message waits for the
// correction, and the store is not ready until then. A request fails alone.
func (cc *commitCall) incompatibleCommitError(m *worker.MisconfiguredError) error {
	if cc.commit.Request {
		return &worker.UnstorableError{Reason: reason.NeverStorable, Detail: m.Error(), Cause: m}
	}

	cc.conn.incompatible.Store(m)
	return m
}
