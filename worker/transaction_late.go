package worker

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/orderworker/orderworker/worker/internal/consumer"
	"github.com/orderworker/orderworker/worker/internal/supervise"
	"github.com/orderworker/orderworker/worker/reason"
)

// The race: a write without a response may land after a later one has failed, or after another run
// has rejected the message. A result that gives up on the message therefore waits for such writes.
//
// Occupying the inbox record would stop them sooner, but not every container has room for one, not
// every role can replace it later, and it would stay behind for a message that stores nothing. Only
// a TxStore does that: see [transaction.stopEarlierWrites].

// firstLateLookup and maxLateLookup bound the pause between lookups for a late write.
const (
	firstLateLookup = 250 * time.Millisecond
	maxLateLookup   = 10 * time.Second
)

// writeMayLand reports whether a write of this process may still commit the message.
func (t *transaction) writeMayLand() bool { return t.pipeline.lateWrites.mayLand(t.recordKey()) }

// noteLateWrites remembers a write that may land, because it may also have done so by the time the
// result is known.
func (t *transaction) noteLateWrites() { t.raced = t.raced || t.writeMayLand() }

// awaitLateWrites holds back a result that gives up on the message until no write can commit it
// any more. It returns res or what overrides it.
func (t *transaction) awaitLateWrites(ctx context.Context, g consumer.Gate, res *result) *result {
	if res.cause == CauseCommitted {
		return res
	}

	t.noteLateWrites()
	switch {
	case !t.givesUp(res), !t.raced && (t.lease != nil || t.earlierWriteDeadline(res).IsZero()):
		return res
	case t.lease != nil:
		return t.unlessOverridden(ctx, g, res, t.renewClaim)
	}

	if settled := t.stopEarlierWrites(ctx, g, res); settled != nil {
		return settled
	}

	for pause := firstLateLookup; ; pause = min(2*pause, maxLateLookup) {
		// The lookup comes second, or it could miss a write that lands just in time.
		mayLand := t.writeMayLand() || time.Now().Before(t.earlierWriteDeadline(res))
		found := t.unlessOverridden(ctx, g, res, t.lookForLateWrite)
		if found.failedInStore() && res.failedInStore() {
			found = res // the write's failure explains more than the lookup's
		}
		if !mayLand || !t.givesUp(found) {
			return found
		}

		t.endTurn(res)
		if err := g.Sleep(ctx, pause); err != nil {
			return denied(err).withDetailOf(res)
		}
	}
}

// givesUp reports whether the message may be settled with res although nothing is stored for its
// key.
func (t *transaction) givesUp(res *result) bool {
	if res.declines() || t.request && finalFailure(res, t.pipeline.txs != nil) != nil {
		return true
	}

	retried := res.handlerRetries() || res.cause == CauseStateMoved || res.cause == CauseUncertain && res.judgement == 0
	return retried && int64(t.message.DeliveryCount) >= int64(t.pipeline.config.MaxDeliveryCount)
}

// earlierWriteDeadline returns when a write of an earlier delivery, of which nothing is known, can
// no longer contradict res. It is zero if there can be none.
func (t *transaction) earlierWriteDeadline(res *result) time.Time {
	// A message that fails on its last delivery has had its retries for far longer than the
	// horizon.
	if t.lockedAt.IsZero() || t.message.DeliveryCount <= 1 || !res.declines() || res.reason == reason.UnknownType {
		return time.Time{}
	}
	return t.lockedAt.Add(lateWriteHorizon)
}

// awaitMigrationWrites waits until no write under replaced settings can land any more. The commit
// would not collide with it. Only a message that may have run before needs to wait, and claims have
// a record in the way already.
func (t *transaction) awaitMigrationWrites(ctx context.Context, g consumer.Gate) *result {
	// The end of a session counts no delivery.
	redelivered := !t.lockedAt.IsZero() && (t.message.DeliveryCount > 1 || t.pipeline.config.Sessions)
	wait := t.locator.earlierWritesLeft()
	if !redelivered || t.need.needed() || wait <= 0 {
		return nil
	}

	if err := g.Sleep(ctx, wait); err != nil {
		return denied(err)
	}
	return nil
}

// lookForLateWrite is [transaction.lookUpAfterRun], but also finds the record of
// [arrival.commitToWrite].
func (t *transaction) lookForLateWrite(ctx context.Context, res *result) *result {
	if c := t.commitToWrite(); c.DocumentID != t.commit.DocumentID {
		record, err := t.pipeline.find(ctx, c.Partition, c.DocumentID)
		switch {
		case err == nil:
			return t.judge(Outcome{Existing: &record})
		case !errors.Is(err, ErrNotFound):
			return storeFailed(ctx, err, t.runs)
		}
	}
	return t.lookUpAfterRun(ctx, res)
}

// renewClaim spares a claimed message the wait: every earlier write depends on the claim's ETag. It
// returns res, or judges the record in the claim's place.
func (t *transaction) renewClaim(ctx context.Context, res *result) *result {
	o, err := t.lease.save(ctx)
	t.recordLeaseUsage()

	switch {
	case err != nil:
		return storeFailed(ctx, err, t.runs)
	case o.Claim == nil:
		t.dropClaim()
		return t.judge(o)
	}
	return res
}

// lateWriteHorizon is how long a write without a response is assumed to be able to land.
// Microsoft's SDKs allow a request through the gateway that long.
const lateWriteHorizon = time.Minute

// lateWrites knows for which keys a write of this process may still land: one that is in flight, or
// that ended without a response within the horizon. It outlives transactions, so it also covers a
// redelivery and a repeated request. The zero value is ready to use. It is safe for concurrent use.
type lateWrites struct {
	mu   sync.Mutex
	open map[recordKey]int
}

// A recordKey locates an inbox record.
type recordKey struct{ partition, documentID string }

// begin records a write that would commit key.
func (w *lateWrites) begin(key recordKey) { w.add(key, 1) }

// end records that the call for a write has returned o and err.
func (w *lateWrites) end(key recordKey, o Outcome, err error) {
	if !unanswered(o, err) {
		w.add(key, -1)
		return
	}

	expire := func() { time.AfterFunc(lateWriteHorizon, func() { w.add(key, -1) }) }
	returned := supervise.Stuck(err)
	if returned == nil {
		expire()
		return
	}

	go func() { // the call may go on writing
		<-returned
		expire()
	}()
}

func (w *lateWrites) add(key recordKey, n int) {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.open == nil {
		w.open = map[recordKey]int{}
	}

	w.open[key] += n
	if w.open[key] == 0 {
		delete(w.open, key)
	}
}

// mayLand reports whether a write may still commit key.
func (w *lateWrites) mayLand(key recordKey) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.open[key] > 0
}

// unanswered reports whether a commit that returned o and err may have left a write on its way.
func unanswered(o Outcome, err error) bool {
	if err == nil || o.Unanswered {
		return o.Unanswered
	}
	if e, ok := errors.AsType[*UnavailableError](err); ok {
		return e.Ambiguous
	}

	// An error of another type, such as a panic or a context's, says nothing about the write.
	_, panicked := errors.AsType[*supervise.PanicError](err)
	return panicked || classify(err).cause == CauseUnavailable
}
