package pgstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"sync/atomic"

	"github.com/orderworker/orderworker/internal/oncestep"
	"github.com/orderworker/orderworker/pgstore/internal/sqltx"
	"github.com/orderworker/orderworker/worker"
)

// SQLHandler is [Handler] for code that uses database/sql, directly or through sqlc, sqlx or GORM.
// Every statement on db runs in the message's transaction, and a duplicate never reaches handle.
//
// db lasts for one run, so build the repositories from it inside handle. It is closed afterwards,
// and its connections, statements, transactions and rows then fail too. Closing it earlier does not
// affect the transaction. Goroutines may share it if handle waits for them. Their statements take
// turns, and end with ctx even if they were given another context or none.
//
// To make a slow call before the transaction opens, make it in an ordinary handler, and then call
// the Handle method of a SQLHandler. db must not be used while a [worker.Once] step is running,
// whatever the context, because a rerun skips the step.
//
// # Transactions
//
// db.Begin makes a savepoint, and Commit only releases it. Nothing is stored until the worker
// commits, and locks, SET LOCAL and deferred constraints last until then. A statement that fails
// outside such a transaction fails the run, even if handle tolerates the error.
//
// A lock that handle releases itself, such as a [sync.Mutex], is therefore released before the
// commit, and its next holder reads the old row. Use SELECT ... FOR UPDATE or pg_advisory_xact_lock.
//
// These mistakes store nothing, and dead-letter the message as InvalidEffects even if handle drops
// the error:
//
//   - Leaving a transaction open, or ending one before another that began later. Goroutines must
//     therefore not run transactions in parallel.
//   - Sending BEGIN, COMMIT or ROLLBACK as text.
//   - Asking for a higher isolation level than [Options.Isolation]. Read-only transactions work.
//   - Asking for a commit after a rollback has also undone a write from outside its transaction.
//     A write that a SELECT makes, through a function or a WITH clause, is undone unnoticed.
//
// If a transaction loses its writes because the context of BeginTx has ended, the message is
// retried. If handle gives up after a transaction has met an outage or a deadlock, that decides
// what happens, however the error was wrapped, translated or replaced.
//
// # Values and errors
//
// Arguments, results, column types and errors are those of [github.com/jackc/pgx/v5/stdlib], except
// that:
//
//   - The text of an error does not quote an invalid value.
//   - Prepare sends nothing, so an invalid statement fails only when it runs.
//   - [sql.Conn.Raw] gives no pgx connection. For COPY and batches, call [Tx].
//   - An array needs an [sql.Scanner], such as that of pgtype.Map.SQLScanner, with any version of Go.
//
// A large result is streamed. If another statement runs while its rows are open, the rest of it is
// read into memory first.
func SQLHandler[T any](
	handle func(ctx context.Context, db *sql.DB, m worker.Message, body T) (worker.Effects, error),
) worker.Handler {
	var settled atomic.Bool // a run has used db, or the warning is logged

	return worker.Typed(func(ctx context.Context, m worker.Message, body T) (worker.Effects, error) {
		t, err := transactionOf(ctx, m)
		if err != nil {
			return worker.Effects{}, err
		}

		ctx, stepRunning := oncestep.Watch(ctx)
		run, err := t.openSQL(ctx, stepRunning, &settled)
		if err != nil {
			return worker.Effects{}, err
		}
		defer func() { t.session.noteSQL(run.End()) }() // middleware may recover from a panic

		effects, err := handle(ctx, run.DB, m, body)
		if err == nil && effects.Ignored() == "" && !settled.Swap(true) {
			t.store.opts.Logger.LogAttrs(ctx, slog.LevelWarn, "a handler has succeeded without using its transaction",
				slog.String("message_id", m.MessageID),
				slog.String("fix", "Writes through another pool can be repeated. Build the repositories on the "+
					"handler's db; see docs/guides/sql.md."))
		}
		return effects, explain(t.session, err)
	})
}

const errTransactionAsText sqltx.Misuse = "sent a statement such as BEGIN, COMMIT or ROLLBACK as text. Call BeginTx " +
	"on its *sql.DB instead, and Commit or Rollback on the result"

var errWroteReadOnly = invalidEffects(string(sqltx.ErrReadOnly))

// openSQL opens the transaction for database/sql. Each statement sets used.
func (t *transaction) openSQL(ctx context.Context, stepRunning func() bool, used *atomic.Bool) (*sqltx.Run, error) {
	tx, err := t.open(ctx)
	if err != nil {
		return nil, err
	}

	return sqltx.Start(ctx, tx, sqltx.Options{
		Isolation: t.store.opts.Isolation,
		Check: func(query string) error {
			used.Store(true)
			if stepRunning() { // as in noteStep, but a repository seldom gets the step's context
				t.inStep.Store(true)
			}
			if beginsTransaction(query, t.session.escapes) || endsTransaction(query, t.session.escapes) {
				return errTransactionAsText
			}
			return nil
		},
	}), nil
}

// A sqlUse is what the calls of [SQLHandler] have done with a session.
type sqlUse struct {
	used bool
	sqltx.Verdict
}

func (s *session) noteSQL(v sqltx.Verdict) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.sql.used = true
	s.sql.Refused = cmp.Or(s.sql.Refused, v.Refused)
	s.sql.Incomplete = cmp.Or(s.sql.Incomplete, v.Incomplete)
}

// fault returns the error that replaces the handler's answer, or nil.
func (u sqlUse) fault(wantsCommit bool) error {
	err := u.Refused
	if err == nil && wantsCommit {
		err = u.Incomplete
	}

	if misuse, ok := errors.AsType[sqltx.Misuse](err); ok {
		return invalidEffects(string(misuse))
	}
	return err
}
