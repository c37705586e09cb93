package cosmosstore

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
)

// A commit is one create, and a read if the document exists already:
//
//  1. The create. [Store.write] sends one CreateItem, or one transactional batch for an order with
//     lines. The first document's id is derived from the message's key. By default the inbox
//     record is embedded in that document, as its member "request".
//  2. The 409. If that id exists, Cosmos DB stores nothing and responds with 409 Conflict, which
//     leads to [commitCall.handleAlreadyExists].
//  3. The read. [commitCall.readExisting] reads the inbox record that is in the way. The store does
//     not compare it with the message: [worker.Judge] does.
//
// Suppose that worker A creates an order and crashes before it completes the message. Worker B
// receives the message again and derives the same id. B normally finds A's record, which was stored
// in the same write as the order, with [Store.Find]. If A's write arrives after that read, B's
// create gets 409, and B reads the record then.
//
// A plain order, whose handler reads nothing and only returns new documents, needs nothing else.
// The optional features are detours, each marked with its name where it leaves this path:
//
//   - Changes, if the handler modifies stored documents (change.go).
//   - Validated reads, if the handler has read documents (readset.go).
//   - Fences, if a document that it reads or changes expires (fence.go).
//   - Versions, if it has called SetVersion (version.go).
//   - Preserving embedded records, if a change concerns a document or key that a create may have
//     used (record_keep.go, record_mixed.go).
//   - Receipts, for a change in a container that is partitioned on /id (receipt.go).
//   - Claims, if the message is claimed before its handler runs (claim.go).
//   - The outbox, if the handler sends messages. It is one more create in the batch (outbox.go).

// Commit implements [worker.Store]. A single document is one create; anything else is a
// transactional batch that begins with the inbox record. If the key has an inbox record already,
// Commit stores nothing and returns that record as [worker.Outcome.Existing]. A write that gets no
// response is repeated with the same attempt ID, by which [worker.Judge] recognises its record.
func (s *Store) Commit(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	if len(c.Documents) > 0 && c.Documents[0].TTL > 0 && !s.opts.InboxRecords {
		s.checkLifetime(ctx, c.Documents[0]) // only warns, if the record would expire too early
	}
	return s.execute(ctx, &commitCall{commit: c})
}

// A commitCall holds the state of one call of [Store.Commit] or [Store.Claim]. [Store.execute]
// encodes the commit as a plan, and [commitCall.writeWithRetries] calls [commitCall.tryWrite] until
// there is a result. A method that returns neither an outcome nor an error has no result yet.
type commitCall struct {
	store  *Store
	conn   *connection
	stats  *requestStats
	commit worker.Commit
	// plan holds the operations to send.
	plan plan
	// last is the result of the plan's latest write. It is zero until the plan has been sent.
	last writeResult
	// existsCount counts the writes that have failed with 409.
	existsCount int

	// The other fields serve optional features, and stay zero for a plain order.

	// state is the inbox record's state: empty for a normal commit, stateClaimed or stateStale.
	state string
	// storeReads are documents that the plan depends on and the handler did not read. If one
	// changes, the commit is planned again without running the handler again.
	storeReads []worker.Read
	// lastStoreRead is the latest of them as it is stored.
	lastStoreRead readResult
	// checksDenied is true once a batch with read checks has failed with 403.
	checksDenied bool
	// omitBody is true once a write was too large with the body that [Options.KeepBodies] adds.
	omitBody bool
	// receipt is written with the change, unless it is nil.
	receipt *receipt
}

// tryWrite sends the plan once, and interprets the response.
func (cc *commitCall) tryWrite(ctx context.Context) (*worker.Outcome, error) {
	// For a plain order, this sends no request and changes nothing.
	if o, err := cc.prepareOptionalFeatures(ctx); o != nil || err != nil {
		return o, err
	}

	// The create.
	cc.last = cc.store.write(ctx, cc.conn, cc.plan)
	if cc.last.class == done {
		cc.rememberChecksDenied(ctx) // Validated reads: only if the role has denied their checks.
		return cc.successOutcome(), nil
	}

	cc.stats.noteRollback(cc.last)

	// Versions: if a versioned patch is outdated, the commit is stale, whatever else has failed.
	if err := cc.resolveSkippedVersion(ctx); err != nil || cc.planIsUnsent() {
		return nil, err
	}

	// The 409.
	if cc.last.alreadyExists() {
		return cc.handleAlreadyExists(ctx)
	}
	return cc.handleFailure(ctx)
}

// write sends a plan once: as one CreateItem if it is a single new document, and otherwise as one
// transactional batch, which stores all of its operations or none. A batch of one would cost twice
// the CPU, so the delete of a sent outbox is also a single request.
func (s *Store) write(ctx context.Context, conn *connection, p plan) writeResult {
	ctx, cancel := limitOperation(ctx)
	defer cancel()

	if r := s.stopped.Load(); r != nil { // the account does not roll back batches; see rollback.go
		return writeResult{result: *r}
	}

	var w writeResult
	key, first := conn.layout.partitionKey(p.partition), p.operations[0]
	switch {
	case p.single():
		resp, err := conn.container.CreateItem(withOperation(ctx, opCreate), key, first.body, nil)
		w = writeResult{result: resultOf(opCreate, resp.RawResponse, err), etag: string(resp.ETag)}
	case first.Kind == worker.ChangeDelete && first.name == storable.PartOutbox:
		// Outbox: its messages have been sent. Other deletes stay in a batch, because outside one a
		// proxy's 404 would look like success.
		resp, err := conn.container.DeleteItem(withOperation(ctx, opDelete), key, first.ID, nil)
		w = writeResult{result: resultOf(opDelete, resp.RawResponse, err)}
	default:
		w = writeBatch(ctx, conn, key, p)
	}

	s.updateHealth(ctx, conn, w.result)
	w.outOfTime = ctx.Err() != nil
	return w
}

// handleAlreadyExists handles the 409 of a create: one of the message's documents exists.
func (cc *commitCall) handleAlreadyExists(ctx context.Context) (*worker.Outcome, error) {
	cc.existsCount++

	existing, unconfirmed, err := cc.readExisting(ctx)
	if err != nil {
		return nil, err
	}

	// A duplicate and a message with other content both end here.
	if o, err := cc.outcomeForRecord(ctx, existing); o != nil || err != nil || cc.planIsUnsent() {
		return o, err
	}
	return cc.handleExistsWithoutRecord(ctx, unconfirmed)
}

// readExisting reads the inbox record that was in the way of the last write, or returns nil if
// it finds none. unconfirmed is true if a replica lacks a document, and the primary could not
// confirm that it is absent.
func (cc *commitCall) readExisting(ctx context.Context) (r *worker.Record, unconfirmed bool, err error) {
	ids := cc.plan.recordIDs() // for a plain order, only the id of its first document
	if i := cc.last.index; i < cc.plan.records {
		// Begin with the document that caused the 409. If it has expired, another may have the record.
		ids = slices.Concat(ids[i:], ids[:i])
	}

	r, err = cc.lookup().record(ctx, ids)
	if r != nil { // the 409 was right, so writes work even if every message is a duplicate
		cc.store.pendingProbe.Store(nil)
	}

	// Preserving embedded records: a document without a record may be the work of a change with the
	// same key, whose record is elsewhere.
	if r != nil && r.Attempt == "" && cc.embedsRecord() {
		implied, err := cc.impliedRecord(ctx)
		return cmp.Or(implied, r), false, err
	}

	if isUnconfirmed(err) {
		return r, true, nil
	}
	return r, false, err
}

// outcomeForRecord returns the outcome for the inbox record that a read has found, which may be nil.
func (cc *commitCall) outcomeForRecord(ctx context.Context, r *worker.Record) (*worker.Outcome, error) {
	switch {
	case r == nil:
		return nil, nil
	case r.Claim != nil: // Claims: nothing is committed yet, and this commit may replace the record.
		return cc.handleExistingClaim(ctx, r)
	}
	return &worker.Outcome{Existing: r}, nil
}

// successOutcome returns the outcome of a successful write.
func (cc *commitCall) successOutcome() *worker.Outcome {
	if cc.state == stateClaimed {
		claim := *cc.commit.Claim
		claim.ETag = cc.last.etag
		return &worker.Outcome{Claim: &claim}
	}
	return &worker.Outcome{Created: cc.state == "", Stale: cc.state == stateStale, Written: cc.snapshot()}
}

// lookup returns a reader for the message's documents. It has the session token of the last write,
// so at Session consistency a replica that has not yet seen the cause of a 409 cannot answer.
func (cc *commitCall) lookup() lookup {
	return lookup{store: cc.store, conn: cc.conn, partition: cc.plan.partition, documentID: cc.commit.DocumentID,
		sessionToken: cc.last.response.sessionToken}
}

// execute plans a commit, writes it, and adds the cost of its requests to the outcome.
func (s *Store) execute(ctx context.Context, cc *commitCall) (worker.Outcome, error) {
	ctx, cc.stats = withRequestStats(ctx)
	conn, err := s.connection(ctx)
	if err != nil {
		return worker.Outcome{}, err
	}

	s.checkTypes(ctx, cc.commit.Documents) // only warns

	cc.store = s
	cc.conn = conn
	if err := cc.makePlan(ctx); err != nil {
		return worker.Outcome{}, err
	}

	cc.warnOfContentTTL(ctx)

	write := cc.writeWithRetries
	if cc.needsReceipt() { // Receipts: the partition has no room for an inbox record.
		write = cc.commitWithReceipt
	}

	o, err := write(ctx)
	if o == nil {
		o = &worker.Outcome{}
	}

	// A write that got no response may have succeeded, even if the call fails.
	mayBeStored := cc.stats.unconfirmedWrites > 0
	if u, ok := errors.AsType[*worker.UnavailableError](err); ok {
		u.Ambiguous = mayBeStored
	}

	o.Unanswered = err != nil && mayBeStored
	o.Calls = cc.stats.count
	o.Charge = cc.stats.charge
	return *o, err
}

// maxTries bounds the tries of one commit. With full jitter the pauses between them take less than
// a second on average.
const maxTries = 6

// conflictDelay is the delay after a create conflicts with a document that cannot be found. An
// expired document may have been purged by then.
const conflictDelay = 400 * time.Millisecond

// writeBackoff returns the jittered backoff between the writes of one commit.
func writeBackoff() backoff.Policy {
	return backoff.Policy{Base: 50 * time.Millisecond, Max: time.Second}
}

// writeWithRetries calls [commitCall.tryWrite] until the commit has a result.
//
// It repeats the write, with the same attempt ID, if the response is lost, a 5xx or unexpected,
// after a 449 (Retry With), and after a 409 whose document cannot be found. It stops after
// [maxTries] tries, after a write that has used up [operationTimeout], or when ctx ends. A revised
// plan is written at once and does not count as a try.
//
// The loops below it, in [Store.newClient] and [throttlePolicy], cannot do this, because they
// resend a request only if it has had no effect. A write without a response may be stored, or may
// still arrive, which only this loop can find out by reading, or else report as
// [worker.Outcome.Unanswered].
func (cc *commitCall) writeWithRetries(ctx context.Context) (*worker.Outcome, error) {
	// Only with Options.ReadMarkers: an old release may have recorded the key under another id.
	marked, err := cc.marker(ctx)
	if err != nil {
		return nil, err
	}
	if marked != nil {
		return &worker.Outcome{Existing: marked}, nil
	}

	for tries := 0; tries < maxTries && !cc.last.outOfTime; {
		if tries > 0 && !cc.planIsUnsent() && !backoff.Sleep(ctx, cc.retryDelay(tries)) {
			break
		}
		if o, err := cc.tryWrite(ctx); o != nil || err != nil {
			return o, err
		}
		if !cc.planIsUnsent() {
			tries++
		}
	}

	return nil, cc.exhaustedError(ctx)
}

// planIsUnsent reports whether the plan has not been written yet. After a failed write, that means
// that the plan has been revised.
func (cc *commitCall) planIsUnsent() bool { return cc.last.class == 0 }

// retryDelay returns how long to wait before repeating the last write.
func (cc *commitCall) retryDelay(tries int) time.Duration {
	if cc.last.class == exists && cc.last.op != opBatchChange {
		return conflictDelay
	}
	return writeBackoff().Wait(tries - 1)
}

// writeResult is the result of one write.
type writeResult struct {
	result
	// index is the position of the operation that determined the result.
	index int
	// etag is the ETag that the first operation returned.
	etag string
	// results has one entry per batch operation.
	results []batchResult
	// outOfTime is true if the write has used up its time, which ends the retries.
	outOfTime bool
}

// alreadyExists reports whether the write failed with 409 on one of the message's own documents.
// The 409 of a change, such as an Insert, is a failed precondition instead.
func (w writeResult) alreadyExists() bool { return w.class == exists && !w.failedOnChange() }

// failedOnChange reports whether the batch failed on a change's precondition.
func (w writeResult) failedOnChange() bool {
	return (w.op == opBatchChange || w.op == opDelete) &&
		(w.class == exists || w.class == preconditionFailed || w.class == absent)
}

// writeBatch sends a plan as one transactional batch. If an operation fails, the result is that of
// the operation, such as the 409 of the first create.
func writeBatch(ctx context.Context, conn *connection, key azcosmos.PartitionKey, p plan) writeResult {
	b := conn.container.NewTransactionalBatch(key)
	for _, o := range p.operations {
		o.addTo(&b)
	}

	overall, results := sendBatch(withOperation(ctx, opBatch), conn, b, "")
	w := writeResult{result: overall, results: results}
	if overall.class != done && overall.class != unexpected {
		return w
	}

	if r, broken := p.checkRollback(results); broken {
		return writeResult{result: r}
	}

	w.class, w.index = classifyBatch(overall.response.status, results, p.operations, p.records)
	if len(results) > 0 {
		w.etag = results[0].ETag
	}
	if w.index < len(results) && w.class != done && w.class != unexpected {
		w.op = p.operations[w.index].op()
		w.response = results[w.index].response(overall.response)
	}

	return w
}
