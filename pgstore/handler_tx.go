package pgstore

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// A handlerTx is the [pgx.Tx] that a handler gets, or one of its savepoints. Each call borrows the
// connection from the session, so none can reach it after the run.
type handlerTx struct {
	session   *session
	tx        pgx.Tx
	savepoint bool
	// noteStep is [transaction.noteStep].
	noteStep func(context.Context)
}

func (t *handlerTx) borrow(ctx context.Context) (done func(), err error) {
	t.noteStep(ctx)
	return t.session.borrow()
}

// borrowing makes a call that is over when it returns.
func borrowing[T any](ctx context.Context, t *handlerTx, call func() (T, error)) (value T, err error) {
	done, err := t.borrow(ctx)
	if err != nil {
		return value, err
	}
	defer done()

	value, err = call()
	return value, t.session.store.withholdValues(err)
}

func (t *handlerTx) Begin(ctx context.Context) (pgx.Tx, error) {
	return borrowing(ctx, t, func() (pgx.Tx, error) {
		tx, err := t.tx.Begin(ctx)
		if err != nil {
			return nil, err
		}
		return &handlerTx{session: t.session, tx: tx, savepoint: true, noteStep: t.noteStep}, nil
	})
}

func (t *handlerTx) Commit(ctx context.Context) error   { return t.endSavepoint(ctx, t.tx.Commit) }
func (t *handlerTx) Rollback(ctx context.Context) error { return t.endSavepoint(ctx, t.tx.Rollback) }

func (t *handlerTx) endSavepoint(ctx context.Context, end func(context.Context) error) error {
	if !t.savepoint {
		return errEndsTransaction
	}

	_, err := borrowing(ctx, t, func() (struct{}, error) { return struct{}{}, end(ctx) })
	return err
}

func (t *handlerTx) Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error) {
	return borrowing(ctx, t, func() (pgconn.CommandTag, error) { return t.tx.Exec(ctx, sql, args...) })
}

func (t *handlerTx) Prepare(ctx context.Context, name, sql string) (*pgconn.StatementDescription, error) {
	return borrowing(ctx, t, func() (*pgconn.StatementDescription, error) { return t.tx.Prepare(ctx, name, sql) })
}

func (t *handlerTx) CopyFrom(
	ctx context.Context,
	table pgx.Identifier,
	columns []string,
	source pgx.CopyFromSource,
) (int64, error) {
	return borrowing(ctx, t, func() (int64, error) { return t.tx.CopyFrom(ctx, table, columns, source) })
}

func (t *handlerTx) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	done, err := t.borrow(ctx)
	if err != nil {
		rows, _ := failedBatch(err).Query() //nolint:sqlclosecheck // they are closed, and report err
		return rows, err
	}

	rows, err := t.tx.Query(ctx, sql, args...) //nolint:sqlclosecheck // the caller closes them
	borrowed := &borrowedRows{Rows: rows, session: t.session, done: done}
	if err != nil {
		borrowed.Close()
	}
	return borrowed, t.session.store.withholdValues(err)
}

func (t *handlerTx) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	done, err := t.borrow(ctx)
	if err != nil {
		return failedBatch(err).QueryRow()
	}
	return borrowedRow{row: t.tx.QueryRow(ctx, sql, args...), session: t.session, done: done}
}

func (t *handlerTx) SendBatch(ctx context.Context, b *pgx.Batch) pgx.BatchResults {
	done, err := t.borrow(ctx)
	if err != nil {
		return failedBatch(err)
	}
	return borrowedBatch{BatchResults: t.tx.SendBatch(ctx, b), session: t.session, done: done}
}

// Conn returns nil after the run. As with any pool, the handler must not keep the result.
func (t *handlerTx) Conn() *pgx.Conn {
	if !t.session.expose(false) {
		return nil
	}
	return t.tx.Conn()
}

// LargeObjects returns an unusable value after the run.
func (t *handlerTx) LargeObjects() pgx.LargeObjects {
	if !t.session.expose(true) {
		return pgx.LargeObjects{}
	}
	return t.tx.LargeObjects()
}

func failedBatch(err error) pgx.BatchResults { return pgx.FailedBatchResults(&pgx.Batch{}, err) }

// borrowedRows hold the connection until they are closed.
type borrowedRows struct {
	pgx.Rows

	session *session
	done    func()
}

// Conn is like [handlerTx.Conn].
func (r *borrowedRows) Conn() *pgx.Conn {
	if !r.session.expose(false) {
		return nil
	}
	return r.Rows.Conn()
}

func (r *borrowedRows) Close() {
	r.Rows.Close()
	r.done()
}

func (r *borrowedRows) Next() bool {
	if r.Rows.Next() {
		return true
	}

	r.done()
	return false
}

// Scan gives up the connection after an error, which closes the rows.
func (r *borrowedRows) Scan(dest ...any) error {
	err := r.Rows.Scan(dest...)
	if r.Rows.Err() != nil {
		r.Close()
	}
	return err
}

func (r *borrowedRows) Err() error { return r.session.store.withholdValues(r.Rows.Err()) }

// A borrowedRow holds the connection until it is scanned.
type borrowedRow struct {
	row     pgx.Row
	session *session
	done    func()
}

func (r borrowedRow) Scan(dest ...any) error {
	defer r.done()
	return r.session.store.withholdValues(r.row.Scan(dest...))
}

// A borrowedBatch holds the connection until it is closed.
type borrowedBatch struct {
	pgx.BatchResults

	session *session
	done    func()
}

func (b borrowedBatch) Exec() (pgconn.CommandTag, error) {
	tag, err := b.BatchResults.Exec()
	return tag, b.session.store.withholdValues(err)
}

func (b borrowedBatch) Query() (pgx.Rows, error) {
	rows, err := b.BatchResults.Query() //nolint:sqlclosecheck // the caller closes them
	return &borrowedRows{Rows: rows, session: b.session, done: func() {}}, b.session.store.withholdValues(err)
}

func (b borrowedBatch) QueryRow() pgx.Row {
	return borrowedRow{row: b.BatchResults.QueryRow(), session: b.session, done: func() {}}
}

func (b borrowedBatch) Close() error {
	defer b.done()

	err := b.BatchResults.Close()
	if cause := b.session.store.unsendable(err); cause != nil {
		b.session.noteMisuse(cause)
	}
	return b.session.store.withholdValues(err)
}
