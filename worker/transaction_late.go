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

// The race: a late write, which is one that got no response, can still reach the store.
//
//  1. Message debit takes 70 if the balance covers it. The balance is 0, and the connection breaks
//     while the write is on its way.
//  2. The worker repeats the write. The condition is false, so debit is about to be rejected.
//  3. Message deposit adds 100.
//  4. The first write arrives, finds 100, and commits debit.
//
// So a result that gives up on the message, like the rejection in 2, is held back until
// [lateWriteHorizon] has passed. Meanwhile the worker looks up the inbox record, and completes the
// message if the write lands. The message holds no slot, but its session waits. A message that
// commits never waits. The wait depends on who may have made the write:
//
//   - This process, in this delivery, an earlier one, a group, or an earlier request with the same
//     key. Every result for which [transaction.givesUp] is true waits. If the context of a
//     [Committer] ends first, it returns an error that is not a rejection.
//   - Another process, because the message is a redelivery: see [transaction.earlierWriteDeadline].
//     In a [TxStore] nothing waits, because [transaction.stopEarlierWrites] stops such writes.
//   - An attempt under a claim. Nothing waits, because [transaction.renewClaim] stops its writes.
//
// Occupying the inbox record would stop late writes in every store. But not every container has
// room for one, not every role can replace it later, and it would stay behind for a message that
// stores nothing. docs/reference/edge-cases.md lists the writes that the wait does not cover.

// firstLateLookup and maxLateLookup bound the pause between lookups for a late write.
const (
	firstLateLookup = 250 * time.Millisecond
	maxLateLookup   = 10 * time.Second
)

// writeMayLand reports whether a write of this process may still commit the message.
func (t *transaction) writeMayLand() bool { return t.pipeline.lateWrites.mayLand(t.recordKey()) }

// noteLateWrites remembers that a write may land. By the time the result is known, its horizon may
// have passed, and it may have landed unnoticed.
func (t *transaction) noteLateWrites() { t.hadLateWrite = t.hadLateWrite || t.writeMayLand() }

// awaitLateWrites holds back a result that gives up on the message until no write can commit it
// any more. It returns res or the result that overrides it.
func (t *transaction) awaitLateWrites(ctx context.Context, g consumer.Gate, res *result) *result {
	if res.cause == CauseCommitted {
		return res
	}

	t.noteLateWrites()

	// A claim has stopped the writes of earlier deliveries.
	earlierDeliveryMayWrite := t.lease == nil && !t.earlierWriteDeadline(res).IsZero()
	switch {
	case !t.givesUp(res), !t.hadLateWrite && !earlierDeliveryMayWrite:
		return res
	case t.lease != nil:
		return t.unlessOverridden(ctx, g, res, t.renewClaim)
	}

	if final := t.stopEarlierWrites(ctx, g, res); final != nil {
		return final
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
			return notStarted(err).withDetailOf(res)
		}
	}
}

// givesUp reports whether the message may be settled with res although nothing is stored for its
// key: it is rejected, ignored or unstorable, its effects are invalid, or it has failed on its last
// delivery.
func (t *transaction) givesUp(res *result) bool {
	failsRequest := t.isRequest && finalFailure(res, t.pipeline.txs != nil) != nil
	if res.declines() || failsRequest {
		return true
	}

	retried := res.handlerRetries() || res.cause == CauseStateMoved ||
		res.cause == CauseUncertain && res.judgement == notJudged
	lastDelivery := int64(t.message.DeliveryCount) >= int64(t.pipeline.config.MaxDeliveryCount)
	return retried && lastDelivery
}

// earlierWriteDeadline returns the time until which a previous delivery's write may still arrive,
// or zero if there is no need to wait. Suppose that delivery 1 sends its create and crashes, and
// the handler rejects delivery 2. Dead-lettering at once could reject an order that is then stored.
func (t *transaction) earlierWriteDeadline(res *result) time.Time {
	// A failure on the last delivery need not wait, because its retries have taken far longer than
	// the horizon. Neither need a type that has no handler.
	mayContradictWrite := res.declines() && res.reason != reason.UnknownType
	redelivered := !t.lockedAt.IsZero() && t.message.DeliveryCount > 1
	if !redelivered || !mayContradictWrite {
		return time.Time{}
	}
	return t.lockedAt.Add(lateWriteHorizon)
}

// awaitMigrationWrites waits until no write from before a manifest migration can land any more.
// Such a write goes to the earlier location, so the create would not collide with it. Only a
// message that may have run before needs to wait, and a claimed one does not, because its claim is
// at that location already.
func (t *transaction) awaitMigrationWrites(ctx context.Context, g consumer.Gate) *result {
	// Closing a session returns its messages without counting a delivery.
	redelivered := !t.lockedAt.IsZero() && (t.message.DeliveryCount > 1 || t.pipeline.config.Sessions)
	wait := t.locator.earlierWritesLeft()
	if !redelivered || t.need.needed() || wait <= 0 {
		return nil
	}

	if err := g.Sleep(ctx, wait); err != nil {
		return notStarted(err)
	}
	return nil
}

// lookForLateWrite is [transaction.lookUpAfterRun], but also finds the record of
// [incomingMessage.commitToWrite].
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

// renewClaim rewrites the claim, so that its message need not wait: every earlier write depends on
// the claim's old ETag, and now fails. It returns res, or judges the record in the claim's place.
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
