package pgstore

import (
	"context"
	"crypto/rand"
	"slices"

	"github.com/orderworker/orderworker/internal/inboxwrite"
	"github.com/orderworker/orderworker/worker"
)

// A commit is one insert, and a read if that insert conflicts:
//
//  1. The insert. [Store.insert] sends [writeRecord], any outbox, the handler's queued statements
//     and COMMIT in one round trip. The inbox row's primary key is derived from the message's key.
//  2. The conflict. If that row exists, the insert is a unique violation, so PostgreSQL runs
//     nothing after it. [Store.sendFailed] returns [inboxwrite.ErrKeyTaken].
//  3. The read. [inboxwrite.Replace] reads the existing record with [Store.find]. The store does
//     not compare it with the message: [worker.Judge] does.
//
// The record and the handler's rows are in one transaction, so after a crash a redelivery finds
// both or neither. A handler that calls [Tx] takes the same steps before its first statement
// instead: see [transaction].

// writeRecord replaces the claim with the version $10, or else inserts the row. Any other record
// violates the primary key, which stops the rest of the batch and its COMMIT.
//
// The version is the only condition. A write that the network has delayed can therefore never
// replace a later one, even of its own attempt.
const writeRecord = `WITH replaced AS (
		UPDATE {schema}.inbox SET ` + inboxColumns + ` = (` + inboxValues + `)
		WHERE id = $1 AND version = $10::text RETURNING 1)
	INSERT INTO {schema}.inbox ` + inboxColumns + ` SELECT ` + inboxValues + `
	WHERE NOT EXISTS (SELECT FROM replaced)`

// Commit implements [worker.Store], for a run that has used no SQL.
func (s *Store) Commit(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	return s.commit(ctx, c, nil)
}

// commit commits c and the queued statements of t, which may be nil. [inboxwrite.Replace] repeats
// the insert if its response is lost, or if the existing record is a claim that c may replace.
func (s *Store) commit(ctx context.Context, c worker.Commit, t *transaction) (worker.Outcome, error) {
	if err := checkCommit(c); err != nil {
		return worker.Outcome{}, err
	}

	row := s.committedRow(c)
	return inboxwrite.Replace(ctx, inboxwrite.Commit, c, s.find, func(replaced worker.ClaimRecord) error {
		return s.insert(ctx, c, t, row.args(replaced.ETag))
	})
}

// insert sends one whole transaction. record holds the arguments of [writeRecord].
func (s *Store) insert(ctx context.Context, c worker.Commit, t *transaction, record []any) error {
	why := storeCall
	if t != nil {
		why = programQuery
	}

	conn, err := s.acquire(ctx, why)
	if err != nil {
		return err
	}
	defer conn.release()

	var b commitBatch
	if t == nil {
		b.begin(ctx)
	} else { // the handler's statements need the configured isolation level, and any partition lock
		b.Queue("BEGIN ISOLATION LEVEL " + string(s.opts.Isolation))
		conn.guard.locks.queueListing(&b.Batch)
		t.lockPartition(&b.Batch, func() { b.limit(ctx, selectShared) })
	}

	b.Queue(s.qualify(writeRecord), record...)
	s.queueOutbox(&b.Batch, c) // only if the handler sends messages
	if t != nil {
		t.addQueued(&b)
	}
	return s.send(ctx, conn, &b)
}

// Claim implements [worker.Store].
func (s *Store) Claim(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	var claim worker.ClaimRecord
	o, err := inboxwrite.Replace(ctx, inboxwrite.Claim, c, s.find, func(next worker.ClaimRecord) error {
		claim = next
		claim.ETag = rand.Text()

		var b commitBatch
		b.begin(ctx)
		b.Queue(s.qualify(writeRecord), s.claimedRow(c, claim, claim.ETag).args(next.ETag)...)

		conn, err := s.claimConn.acquire(ctx, c.DocumentID, slices.ContainsFunc(c.Steps, isPending))
		if err != nil {
			return err
		}
		defer conn.release()
		return s.send(ctx, conn, &b)
	})

	if err == nil && o.Existing == nil {
		o.Claim = &claim
	}
	return o, err
}

// isPending reports whether a step has begun and has no result yet.
func isPending(s worker.Step) bool { return s.Name != "" && s.Result == nil }

// checkCommit fails for the effects that only a document store can commit.
func checkCommit(c worker.Commit) error {
	switch {
	case len(c.Documents) > 0, len(c.Changes) > 0:
		return invalidEffects("returned documents or changes, but the store is PostgreSQL: use SQL through pgstore.Tx")
	case c.WithoutRecord, c.ImpliedRecord:
		return invalidEffects("used WithoutRecord, but in PostgreSQL every commit has an inbox record")
	}
	return nil
}
