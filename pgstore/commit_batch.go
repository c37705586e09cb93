package pgstore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/orderworker/orderworker/internal/inboxwrite"
	"github.com/orderworker/orderworker/worker"
)

// A commitBatch holds the statements that are sent together with COMMIT.
type commitBatch struct {
	pgx.Batch

	// firstQueued is the index at which the handler's queued statements begin, or zero if the
	// transaction is the store's own.
	firstQueued int
	// open is the handler's transaction, if the batch ends that.
	open *session
	// asStore is true if the batch switches from the handler's role, which SET LOCAL ROLE may have
	// changed, to the connection's role for the store's statements, and then back.
	asStore bool
}

// begin starts a transaction of the store's own, which the batch also ends.
func (b *commitBatch) begin(ctx context.Context) {
	b.Queue("BEGIN ISOLATION LEVEL READ COMMITTED")
	b.limit(ctx, selectLimits)
}

// limit adds a statement that sets the timeouts. They are shorter than the caller's, so that a lock
// or a slow statement is not mistaken for an outage.
func (b *commitBatch) limit(ctx context.Context, statement string) {
	left := remaining(ctx)
	b.Queue(statement, milliseconds(left/3), milliseconds(left*2/3))
}

// send sends a batch and commits. It returns [inboxwrite.ErrKeyTaken] or a store error.
func (s *Store) send(ctx context.Context, c conn, b *commitBatch) error {
	queued := b.firstQueued > 0 && b.firstQueued < b.Len()
	if b.firstQueued > 0 {
		b.Queue(selectSharedDurably)
	} else {
		b.Queue(selectDurably)
	}
	b.Queue("COMMIT")

	// pgx asks the server to describe every statement of a batch before it runs any. That would
	// come before the switch of roles, and the handler's role may have no access to the store's
	// tables. So the store's statements are sent without a description, which only the queued ones
	// need.
	undescribed := 0
	switch {
	case b.asStore && queued:
		undescribed = b.firstQueued
	case b.asStore:
		undescribed = b.Len()
	}

	done, err := s.sendUndescribed(ctx, c, b.QueuedQueries[:undescribed])
	if described := b.QueuedQueries[undescribed:]; err == nil && len(described) > 0 {
		for _, statement := range described {
			countSuccess(statement, &done)
		}
		err = c.sendAll(ctx, described)
	}

	err = c.confirmed(err)
	if err == nil {
		return nil
	}
	return s.sendFailed(ctx, c, b, done, err)
}

// countSuccess makes a statement increment done if it succeeds, after any callback of its own.
func countSuccess(statement *pgx.QueuedQuery, done *int) {
	if statement.Fn == nil {
		statement.Exec(func(pgconn.CommandTag) error { return nil })
	}

	read := statement.Fn
	statement.Fn = func(results pgx.BatchResults) error {
		err := read(results)
		if err == nil {
			*done++
		}
		return err
	}
}

// sendUndescribed sends statements whose parameters need no description, and returns how many have
// succeeded. It bypasses pgx's batch, so it also calls the tracer.
func (s *Store) sendUndescribed(ctx context.Context, c conn, statements []*pgx.QueuedQuery) (done int, err error) {
	if len(statements) == 0 {
		return 0, nil
	}

	client := c.Conn.Conn()
	if s.tracer != nil {
		start := pgx.TraceBatchStartData{Batch: &pgx.Batch{QueuedQueries: statements}}
		ctx = s.tracer.TraceBatchStart(ctx, client, start)
		defer func() { s.tracer.TraceBatchEnd(ctx, client, pgx.TraceBatchEndData{Err: err}) }()
	}

	var batch pgconn.Batch
	var params pgx.ExtendedQueryBuilder
	for _, q := range statements {
		if err := params.Build(client.TypeMap(), nil, q.Arguments); err != nil {
			return 0, err
		}
		batch.ExecParams(q.SQL, params.ParamValues, nil, params.ParamFormats, nil)
	}

	results := c.pg().ExecBatch(ctx, &batch)
	for results.NextResult() {
		tag, err := results.ResultReader().Close()
		if q := statements[done]; s.tracer != nil {
			s.tracer.TraceBatchQuery(ctx, client,
				pgx.TraceBatchQueryData{SQL: q.SQL, Args: q.Arguments, CommandTag: tag, Err: err})
		}
		if err != nil {
			break
		}
		done++
	}
	return done, results.Close()
}

// sendFailed returns the result of a batch that has failed after done statements.
func (s *Store) sendFailed(ctx context.Context, c conn, b *commitBatch, done int, err error) error {
	if cause := s.unsendable(err); cause != nil {
		invalid := invalidEffects("queued a statement that cannot be sent: " + cause.Error())
		invalid.Cause = cause
		return invalid
	}

	err = s.withholdValues(err)
	unprepared, unsent := errors.AsType[pgx.ErrPreprocessingBatch](err)
	if unsent {
		done = slices.IndexFunc(b.QueuedQueries, func(q *pgx.QueuedQuery) bool { return q.SQL == unprepared.SQL() })
	}
	inHandlerSQL := b.firstQueued > 0 && done >= b.firstQueued

	pg, answered := errors.AsType[*pgconn.PgError](err)
	switch {
	case answered && ranTooLong(pg) && (inHandlerSQL || b.open != nil):
		return statementFailed(pg)
	case answered && ranTooLong(pg):
		return s.failed(err)
	case c.pg().IsClosed() || !answered || ctx.Err() != nil:
		// Even an error that ends the connection may follow the commit.
		return &worker.UnavailableError{Ambiguous: !unsent, Cause: fmt.Errorf("pgstore: %w", err)}
	case pg.Code == codeReadOnly && (b.open == nil && inHandlerSQL || b.open != nil && b.open.writable):
		return errMadeReadOnly
	case !inHandlerSQL && pg.Code == codeUniqueViolation && pg.TableName == "inbox":
		// The conflict: the key has an inbox record.
		return inboxwrite.ErrKeyTaken
	case !inHandlerSQL:
		return s.failed(err)
	}
	return s.commitFailed(pg)
}
