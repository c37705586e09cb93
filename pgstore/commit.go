package pgstore

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/orderworker/orderworker/internal/inboxwrite"
	"github.com/orderworker/orderworker/worker"
)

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

// commit commits c and the statements of t, which may be nil, in a transaction of one round trip.
func (s *Store) commit(ctx context.Context, c worker.Commit, t *transaction) (worker.Outcome, error) {
	if err := checkCommit(c); err != nil {
		return worker.Outcome{}, err
	}

	row := s.committedRow(c)
	return inboxwrite.Replace(ctx, inboxwrite.Commit, c, s.find, func(replaced worker.ClaimRecord) error {
		var b commitBatch
		if t == nil {
			b.begin(ctx, pgx.ReadCommitted)
		} else {
			b.begin(ctx, s.opts.Isolation)
			t.lockPartition(&b.Batch)
		}

		b.Queue(s.qualify(writeRecord), row.args(replaced.ETag)...)
		s.queueOutbox(&b.Batch, c)
		if t != nil {
			t.queueWork(&b)
		}
		return s.sendAlone(ctx, &b)
	})
}

// Claim implements [worker.Store].
func (s *Store) Claim(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	var claim worker.ClaimRecord
	o, err := inboxwrite.Replace(ctx, inboxwrite.Claim, c, s.find, func(next worker.ClaimRecord) error {
		claim = next
		claim.ETag = rand.Text()

		var b commitBatch
		b.begin(ctx, pgx.ReadCommitted)
		b.Queue(s.qualify(writeRecord), s.claimedRow(c, claim, claim.ETag).args(next.ETag)...)
		return s.sendAlone(ctx, &b)
	})

	if err == nil && o.Existing == nil {
		o.Claim = &claim
	}
	return o, err
}

// checkCommit rejects the effects that only a document store can commit.
func checkCommit(c worker.Commit) error {
	switch {
	case len(c.Documents) > 0, len(c.Changes) > 0:
		return invalidEffects("returned documents or changes, but the store is PostgreSQL: use SQL through pgstore.Tx")
	case c.WithoutRecord, c.ImpliedRecord:
		return invalidEffects("used WithoutRecord, but in PostgreSQL every commit has an inbox record")
	}
	return nil
}

// A commitBatch holds the statements that are sent together with COMMIT.
type commitBatch struct {
	pgx.Batch

	// work is the index of the first statement that is the handler's, or zero if it has none.
	work int
}

// begin starts a transaction that the batch also ends. Its timeouts are shorter than the caller's,
// so that a lock or a slow statement is not mistaken for an outage.
func (b *commitBatch) begin(ctx context.Context, level pgx.TxIsoLevel) {
	b.Queue("BEGIN ISOLATION LEVEL " + string(level))
	b.limit(ctx)
}

func (b *commitBatch) limit(ctx context.Context) {
	left := remaining(ctx)
	b.Queue(`SELECT set_config('lock_timeout', $1, true), set_config('statement_timeout', $2, true)`,
		milliseconds(left/3), milliseconds(left*2/3))
}

// sendAlone is [Store.send] on a connection of its own.
func (s *Store) sendAlone(ctx context.Context, b *commitBatch) error {
	c, err := s.acquire(ctx)
	if err != nil {
		return err
	}
	defer c.release()

	return s.send(ctx, c, b)
}

// send sends a batch and commits. It returns [inboxwrite.ErrKeyTaken] or a store error.
func (s *Store) send(ctx context.Context, c conn, b *commitBatch) error {
	b.Queue("COMMIT")

	done := 0
	for _, statement := range b.QueuedQueries {
		statement.Exec(func(pgconn.CommandTag) error {
			done++
			return nil
		})
	}

	err := c.confirmed(c.SendBatch(ctx, &b.Batch).Close())
	if err == nil {
		return nil
	}

	if cause := unsendable(err); cause != nil {
		invalid := invalidEffects("queued a statement that cannot be sent: " + cause.Error())
		invalid.Cause = cause
		return invalid
	}

	err = withholdValues(err)
	unprepared, early := errors.AsType[pgx.ErrPreprocessingBatch](err)
	if early {
		done = slices.IndexFunc(b.QueuedQueries, func(q *pgx.QueuedQuery) bool { return q.SQL == unprepared.SQL() })
	}
	handlers := b.work > 0 && done >= b.work
	closed := c.Conn.Conn().IsClosed()

	pg, answered := errors.AsType[*pgconn.PgError](err)
	switch {
	case closed || !answered || ctx.Err() != nil:
		// Even an error that ends the connection may follow the commit.
		return &worker.UnavailableError{Ambiguous: !early, Cause: fmt.Errorf("pgstore: %w", err)}
	case !handlers && pg.Code == codeUniqueViolation && pg.TableName == "inbox":
		return inboxwrite.ErrKeyTaken
	case !handlers:
		return s.failed(err)
	}
	return s.commitFailed(pg)
}
