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

// Commit implements [worker.Store]. A single document is one create; anything else is a
// transactional batch that begins with the inbox record. An ambiguous write is repeated with the
// same attempt ID.
func (s *Store) Commit(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	if len(c.Documents) > 0 && c.Documents[0].TTL > 0 && !s.opts.InboxRecords {
		s.checkLifetime(ctx, c.Documents[0])
	}
	return s.execute(ctx, &commitCall{commit: c})
}

// commitCall holds the state of one commit across its writes. A method that returns neither an
// outcome nor an error asks for another write.
type commitCall struct {
	store  *Store
	conn   *connection
	stats  *requestStats
	commit worker.Commit
	// state is the inbox record's state: empty for a normal commit, stateClaimed or stateStale.
	state string
	plan  plan
	// last is the plan's latest write. It is zero before the first.
	last      writeResult
	conflicts int
	// storeReads are documents that the plan depends on and the handler did not read. If one changes,
	// the commit is planned again without a new run.
	storeReads []worker.Read
	// lastStoreRead is the latest of them as it is stored.
	lastStoreRead readResult
	// checksDenied is true once a batch with read checks was forbidden.
	checksDenied bool
	// omitBody is true once a write with the kept body was too large.
	omitBody bool
	// receipt is written with the change, unless it is nil.
	receipt *receipt
}

// try writes the plan once.
func (cc *commitCall) tryWrite(ctx context.Context) (*worker.Outcome, error) {
	if cc.last.failedOnChange() { // the plan depends on an outdated read
		cc.storeReads = nil
		if err := cc.makePlan(ctx); err != nil {
			return nil, err
		}
	}
	if err := cc.resolveVersion(ctx); err != nil {
		return nil, err
	}
	if r, err := cc.findOtherRecord(ctx); r != nil || err != nil {
		return &worker.Outcome{Existing: r}, err
	}
	if err := cc.readOverwrittenRecord(ctx); err != nil {
		return nil, err
	}
	if err := cc.readFences(ctx); err != nil {
		return nil, err
	}
	if o, err := cc.reread(ctx); o != nil || err != nil {
		return o, err
	}

	if len(cc.plan.operations) == 0 {
		return cc.successOutcome(), nil
	}
	if err := cc.saveReplacedReceipt(ctx); err != nil {
		return nil, err
	}

	cc.last = cc.store.write(ctx, cc.conn, cc.plan)
	if cc.last.class != done {
		return cc.handleFailure(ctx)
	}

	cc.rememberChecksDenied(ctx)
	return cc.successOutcome(), nil
}

// write sends a plan once. A single create and an outbox delete are point operations, because a
// batch costs twice the CPU. Other deletes stay in a batch: outside one, a proxy's 404 would look
// like success.
func (s *Store) write(ctx context.Context, conn *connection, p plan) writeResult {
	ctx, cancel := limitOperation(ctx)
	defer cancel()

	if r := s.stopped.Load(); r != nil {
		return writeResult{result: *r}
	}

	var w writeResult
	key, first := conn.layout.partitionKey(p.partition), p.operations[0]
	switch {
	case p.single():
		resp, err := conn.container.CreateItem(withOperation(ctx, opCreate), key, first.body, nil)
		w = writeResult{result: resultOf(opCreate, resp.RawResponse, err), etag: string(resp.ETag)}
	case first.Kind == worker.ChangeDelete && first.name == storable.PartOutbox:
		resp, err := conn.container.DeleteItem(withOperation(ctx, opDelete), key, first.ID, nil)
		w = writeResult{result: resultOf(opDelete, resp.RawResponse, err)}
	default:
		w = writeBatch(ctx, conn, key, p)
	}

	if w.response.failure == notAtomic {
		s.stop(w.result)
		s.markDamaged(ctx, conn)
	}

	w.outOfTime = ctx.Err() != nil
	switch w.class {
	case done, preconditionFailed, absent:
		s.pendingProbe.Store(nil)
	case exists: // proves nothing until the conflicting document is found
	default:
		s.requireProbe(w.op)
	}

	return w
}

// handleConflict handles a write that failed because one of the message's documents exists.
func (cc *commitCall) handleConflict(ctx context.Context) (*worker.Outcome, error) {
	cc.conflicts++
	ids, i := cc.plan.recordIDs(), cc.last.index
	if i < cc.plan.records {
		// Read the conflicting document first. If it has expired, another may carry the record.
		ids = slices.Concat(ids[i:], ids[:i])
	}

	r, err := cc.lookup().record(ctx, ids)
	if r != nil && r.Attempt == "" && cc.embedsRecord() { // a change with this key may have written it
		var implied *worker.Record
		implied, err = cc.impliedRecord(ctx)
		if err != nil {
			return nil, err
		}
		r = cmp.Or(implied, r)
	}

	unconfirmed := isUnconfirmed(err)
	if err != nil && !unconfirmed {
		return nil, err
	}
	if o, err := cc.handleExisting(ctx, r); o != nil || err != nil || cc.planIsUnsent() {
		return o, err
	}
	if i >= cc.plan.records && !unconfirmed {
		// A unique key can reject a document whose id is free, so confirm that the part exists.
		found, err := cc.lookup().get(ctx, cc.failedOperation().ID)
		if err != nil {
			return nil, err
		}
		if found.document != nil {
			cc.store.pendingProbe.Store(nil)
			return &worker.Outcome{Blocking: cc.failedOperation().name}, nil
		}
	}

	if cc.conflicts >= maxConflicts {
		err := cc.unreadConflictError(ctx)
		if !unconfirmed && len(cc.conn.layout.uniqueKeys) > 0 {
			err = cc.conflicting(err)
		}
		return nil, err
	}

	return nil, nil
}

// handleExisting handles the record that a lookup found, which may be nil. If it is this attempt's
// claim or a released one, the plan is revised to replace it.
func (cc *commitCall) handleExisting(ctx context.Context, r *worker.Record) (*worker.Outcome, error) {
	switch {
	case r == nil:
		return nil, nil
	case r.Claim == nil:
		return &worker.Outcome{Existing: r}, nil
	}

	c := cc.commit.Claim
	own := r.Attempt == cc.commit.Attempt
	claims := cc.state == stateClaimed

	switch {
	case c != nil && r.Claim.ETag == c.ETag: // finding the version being replaced proves nothing
		return nil, nil
	case own && claims && cc.isStored(r):
		return &worker.Outcome{Claim: r.Claim}, nil
	case own && c != nil && (claims || !r.Claim.Released):
		return nil, cc.replaceClaim(ctx, r.Claim.ETag, r.Claim.Number)
	case r.Claim.Released && (c == nil || c.ETag == ""):
		return nil, cc.replaceClaim(ctx, r.Claim.ETag, r.Claim.Number+1)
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

// lookup returns a reader that is at least as current as the last response.
func (cc *commitCall) lookup() lookup {
	return lookup{store: cc.store, conn: cc.conn, partition: cc.plan.partition, documentID: cc.commit.DocumentID,
		sessionToken: cc.last.response.sessionToken}
}

// execute runs a commitCall on the store's connection and counts its requests.
func (s *Store) execute(ctx context.Context, cc *commitCall) (worker.Outcome, error) {
	ctx, cc.stats = withRequestStats(ctx)
	conn, err := s.connection(ctx)
	if err != nil {
		return worker.Outcome{}, err
	}

	s.checkTypes(ctx, cc.commit.Documents)

	cc.store = s
	cc.conn = conn
	if err := cc.makePlan(ctx); err != nil {
		return worker.Outcome{}, err
	}

	cc.warnOfContentTTL(ctx)

	run := cc.writeWithRetries
	if cc.needsReceipt() {
		run = cc.commitWithReceipt
	}

	o, err := run(ctx)
	if u, ok := errors.AsType[*worker.UnavailableError](err); ok {
		u.Ambiguous = cc.stats.unconfirmedWrites > 0 // an earlier write may have succeeded
	}
	if o == nil {
		o = &worker.Outcome{}
	}

	o.Unanswered = err != nil && cc.stats.unconfirmedWrites > 0
	o.Calls = cc.stats.count
	o.Charge = cc.stats.charge
	return *o, err
}

// maxTries bounds the writes of one commit. With full jitter the pauses between them take less than
// a second on average.
const maxTries = 6

// conflictDelay is the delay after a create conflicts with a document that cannot be found. An
// expired document may have been purged by then.
const conflictDelay = 400 * time.Millisecond

// writeBackoff returns the jittered backoff between the writes of one commit.
func writeBackoff() backoff.Policy {
	return backoff.Policy{Base: 50 * time.Millisecond, Max: time.Second}
}

// run writes the plan until it has an outcome. A revised plan is written immediately and does not
// count as a retry.
func (cc *commitCall) writeWithRetries(ctx context.Context) (*worker.Outcome, error) {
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
	// outOfTime is true if the operation timed out, which ends the retries.
	outOfTime bool
}

// failedOnChange reports whether the batch failed on a change's precondition.
func (w writeResult) failedOnChange() bool {
	return (w.op == opBatchChange || w.op == opDelete) &&
		(w.class == exists || w.class == preconditionFailed || w.class == absent)
}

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
