package worker

import (
	"context"
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/worker/internal/consumer"
)

// The race: a document may change between the handler's read and the commit. Suppose that messages
// A and B each read a balance of 10 and add 5. Unless one of them fails, the balance ends at 15.
//
// So the commit validates the reads. That makes the runs of one partition serializable: the
// documents and settlements are those that some one-at-a-time order of the messages would produce.
// In a session, it is the session's order. [Store.Read] never misses a completed commit, and every
// result is checked in one of these ways:
//
//   - A commit carries the run's read set, [Commit.Reads]. The store fails it unless each of those
//     documents is unchanged, or still absent, whether or not the run changes it. The handler then
//     runs again.
//   - If only ETags have changed, the write is repeated without a new run: see [run.refresh].
//   - A rejection, an [Ignore] or a failure has no commit, so [transaction.confirmReads] reads the
//     documents again. If the message has an inbox record by then, the record decides instead.
//
// [Query] and [ReadUnprotected] say how they are exceptions.

// refreshBackoff separates readers that keep changing each other's ETags.
var refreshBackoff = backoff.Policy{Base: 5 * time.Millisecond, Max: 200 * time.Millisecond}

// repeatOrWithdraw follows up on a write that has ended with res. It repeats the write if only
// ETags were outdated. If the commit still fails, it chooses whether the next try repeats the
// commit or the run. The result is not nil.
func (t *transaction) repeatOrWithdraw(ctx context.Context, g consumer.Gate, res *result) *result {
	res = t.repeatWithNewETags(ctx, g, res)

	// A new run may return other changes, but under a claim it would repeat the external call.
	rerunMayDiffer := res.cause == CauseUncertain && len(t.commit.Changes) > 0 && t.run.replayable()
	if t.stage.prepared() && (res.cause == CauseStateMoved || rerunMayDiffer) {
		t.withdrawCommit()
	}
	return res
}

// repeatWithNewETags repeats a write that has failed with res, as long as the documents that the
// run read have new ETags but the same content. The result is not nil.
//
// It repeats only the write, up to [maxETagRefreshes] times, and each repeat costs a failed write
// and one read per document. The store's own loop cannot do that, because [Commit.Reads] obliges it
// to fail on any new ETag: only the run knows whether its handler depends on the ETag itself. A
// rerun by [transaction.tryWithReruns] would take as long as the first run, so a slow handler among
// quick readers would lose every time.
func (t *transaction) repeatWithNewETags(ctx context.Context, g consumer.Gate, res *result) *result {
	for n := 0; n < maxETagRefreshes && t.mayHaveOldETags(res); n++ {
		// The pause comes before the read, so that the write follows the read closely.
		if n > 0 {
			backoff.Sleep(ctx, refreshBackoff.Wait(n-1))
		}
		if final := t.refreshETags(ctx, g, res); final != nil {
			return final
		}

		res = t.withStore(ctx, g, t.writeAndJudge)
	}
	return res
}

// mayHaveOldETags reports whether the failure of a write depends on ETags of the read set.
func (t *transaction) mayHaveOldETags(res *result) bool {
	if len(t.commit.Reads) == 0 || t.run.observed().changed != "" || t.hung() {
		return false
	}

	decidedOnLaterState := res.dependsOnReads() && res.storeDecided()
	return res.cause == CauseStateMoved || decidedOnLaterState
}

// refreshETags checks the reads of a commit that the store has failed with res. It returns nil if
// the commit has their current ETags and should be repeated, and otherwise res or the result that
// overrides it.
func (t *transaction) refreshETags(ctx context.Context, g consumer.Gate, res *result) *result {
	var current []Read
	var newETags bool
	checked := t.unlessOverridden(ctx, g, res, func(ctx context.Context, unchanged *result) *result {
		var err error
		current, newETags, err = t.run.refresh(ctx, t.commit.Reads, &t.cost)
		if err != nil {
			return storeFailed(ctx, err, t.runs)
		}
		return unchanged
	})

	switch {
	case checked != res:
		return checked
	case !newETags && !t.run.failedOnStoreDocument(res, t.commit.Reads): // the same write would fail again
		t.run.validated = true
		return res
	}

	t.commit.Reads = current
	return nil
}

// confirmReads checks a result that depends on reads but that no commit has validated, such as a
// rejection. It returns res or the result that overrides it.
func (t *transaction) confirmReads(ctx context.Context, g consumer.Gate, res *result) *result {
	if t.run == nil || t.hung() || !res.dependsOnReads() {
		return res
	}

	// A handler may also decide by the clock or by another system. That matters for a request,
	// because its client acts on a final failure although a copy of the request may have committed.
	failsRequest := t.isRequest && t.lease == nil && t.givesUp(res)
	if !t.run.observed().stateful && !failsRequest {
		return res
	}

	confirmed := t.withStore(ctx, g, func(ctx context.Context) *result {
		err := t.run.reread(ctx, res, &t.cost)
		if err != nil {
			return storeFailed(ctx, err, t.runs)
		}
		if t.lease != nil { // a held claim rules out that the state includes this message's effects
			return res
		}
		return t.lookUpAfterRun(ctx, res)
	})

	if confirmed.cause == CauseStateMoved && t.stage.prepared() {
		t.withdrawCommit()
	}
	return confirmed.withDetailOf(res)
}
