package cosmosstore

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/orderworker/orderworker/worker"
)

// An inbox record proves a commit only if a failed batch is rolled back. Azure guarantees that, but
// some emulators do not. Suppose that a batch creates the record of a payment, and its patch of the
// order fails. Trusting the record would complete the message and leave the order unpaid.

const fixNotAtomic = "Use an account that rolls back a failed batch, as Azure Cosmos DB and devenv do. Start " +
	"an emulator afresh, because its container may hold part of a commit."

// notAtomicResult returns the result of a batch whose response shows that it was not rolled back.
func notAtomicResult(format string, args ...any) result {
	text := "the account's batches are not atomic: " + fmt.Sprintf(format, args...)
	return result{opBatch, misconfigured, response{failure: notAtomic, text: text}}
}

// checkRollback returns a result if the plan's batch failed and was not rolled back.
func (p plan) checkRollback(results []batchResult) (r result, broken bool) {
	results = results[:min(len(results), len(p.operations))]
	describe := func(i int) string {
		o := p.operations[i]
		return fmt.Sprintf("the %s of document %q (%v)", o.Kind, o.ID, results[i].response(response{}))
	}

	failed := slices.IndexFunc(results, batchResult.failedItself)
	if failed < 0 {
		failed = slices.IndexFunc(results, batchResult.failed)
	}
	if failed < 0 {
		return result{}, false
	}

	if kept := slices.IndexFunc(results, batchResult.succeeded); kept >= 0 {
		return notAtomicResult("it refused %s, but kept %s", describe(failed), describe(kept)), true
	}

	// If the response to a partial batch is lost, the repeat conflicts with its own record and its
	// change fails again, so nothing succeeds. An atomic batch would not have reached the change.
	if failed < p.records && results[failed].Status == http.StatusConflict {
		for i, later := range results {
			isChange := i >= p.records && p.operations[i].Kind != changeCreate
			if isChange && later.failedItself() && later.Status != http.StatusTooManyRequests {
				return notAtomicResult("it refused %s, and went on to refuse %s", describe(failed), describe(i)), true
			}
		}
	}

	return result{}, false
}

// typePartialCommit is the type of the document that marks a container as damaged.
const typePartialCommit = "partialCommit"

// markDamaged makes the stop outlast this process. After a restart, a redelivery would find the inbox
// record like that of any commit. The mark has the ID that every probe reads, so looking for it is free.
func (s *Store) markDamaged(ctx context.Context, conn *connection) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), operationTimeout)
	defer cancel()

	mark := worker.Document{Type: typePartialCommit, Content: []byte("{}"), TTL: neverExpires}
	resp, err := conn.container.CreateItem(withOperation(ctx, opProbe), conn.layout.partitionKey(probeID),
		conn.layout.document(probeID, probeID, mark).encode(), nil)
	if r := resultOf(opCreate, resp.RawResponse, err); r.class != done && r.class != exists {
		s.logUnexpected(ctx, r, probeID)
	}
}

// probeRollback stops the store if a trial batch is not rolled back, before a message is harmed.
func (s *Store) probeRollback(ctx context.Context, conn *connection) error {
	r, executed := tryPermission(ctx, conn, PermissionBatch)
	if r.response.failure == notAtomic {
		s.stop(r)
	}

	s.rollsBack.Store(executed)
	return s.stopError(ctx)
}

// stop makes every later call fail with r. No probe undoes that, because an emulator may break only
// the batches that race.
func (s *Store) stop(r result) { s.stopped.CompareAndSwap(nil, &r) }

// stopError returns the reason for which the store has stopped, or nil.
func (s *Store) stopError(ctx context.Context) error {
	if r := s.stopped.Load(); r != nil {
		return storeError(ctx, *r)
	}
	return nil
}
