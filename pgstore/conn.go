package pgstore

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/orderworker/orderworker/worker"
)

// rollbackTimeout bounds a rollback. After it the connection is closed, which has the same effect.
const rollbackTimeout = time.Second

var errUnreplicated = errors.New("the commit may not have reached the synchronous standby")

// A conn is a connection while it is out of the pool.
type conn struct {
	*pgxpool.Conn

	guard  *guard
	events *serverEvents
}

// serverEvents holds what the server has reported on a connection since it was acquired. A handler
// may swallow or rewrite the errors that it gets.
type serverEvents struct {
	// failure is the latest error that does not merely follow from an earlier one.
	failure atomic.Pointer[pgconn.PgError]
	// unreplicated is true if a commit has stopped waiting for the synchronous standby.
	unreplicated atomic.Bool
}

const eventsKey = "orderworker"

// observe makes the connections of c record their [serverEvents].
func observe(c *pgconn.Config) {
	keepOpen := c.OnPgError
	c.OnPgError = func(conn *pgconn.PgConn, err *pgconn.PgError) bool {
		withholdMessage(err)
		if events, ok := conn.CustomData()[eventsKey].(*serverEvents); ok && err.Code != codeInFailedTransaction {
			events.failure.Store(err)
		}
		return keepOpen(conn, err)
	}

	c.OnNotice = func(conn *pgconn.PgConn, n *pgconn.Notice) {
		if events, ok := conn.CustomData()[eventsKey].(*serverEvents); ok && n.Routine == "SyncRepWaitForLSN" {
			events.unreplicated.Store(true)
		}
	}
}

func (s *Store) acquire(ctx context.Context) (conn, error) {
	c, err := s.pool.Acquire(ctx)
	if err != nil {
		return conn{}, s.failed(err)
	}

	guard, ok := c.Conn().PgConn().Conn().(*guard)
	if !ok {
		c.Release()
		return conn{}, &worker.MisconfiguredError{
			Cause: errors.New("pgstore: a BeforeConnect hook has replaced the store's AfterConnect hook"),
			Fix:   "Make the new hook call the one that it finds.",
		}
	}

	events := &serverEvents{}
	c.Conn().PgConn().CustomData()[eventsKey] = events
	return conn{Conn: c, guard: guard, events: events}, nil
}

// release rolls back any transaction, and returns the connection to the pool.
func (c conn) release() {
	if pg := c.Conn.Conn().PgConn(); !pg.IsClosed() && !pg.IsBusy() && pg.TxStatus() != statusIdle {
		ctx, cancel := context.WithTimeout(context.Background(), rollbackTimeout)
		defer cancel()
		_ = pg.Exec(ctx, "ROLLBACK").Close() // otherwise the pool closes the connection
	}
	c.Release()
}

// The transaction states of the protocol.
const (
	statusIdle   = 'I'
	statusFailed = 'E'
)

// confirmed returns the error of a call that has ended with a commit. A commit that is cancelled
// while it waits for the standby reports success, although a failover would lose it.
func (c conn) confirmed(err error) error {
	if err == nil && c.events.unreplicated.Load() {
		return errUnreplicated
	}
	return err
}

// call runs the store's own statements on one connection, and returns a store error or
// [pgx.ErrNoRows].
func (s *Store) call(ctx context.Context, f func(c conn) error) error {
	c, err := s.acquire(ctx)
	if err != nil {
		return err
	}
	defer c.release()

	err = c.confirmed(f(c))
	if err == nil || errors.Is(err, pgx.ErrNoRows) {
		return err
	}
	return s.failed(err)
}

// exec runs one of the store's own statements, and returns the number of rows that it affected.
func (s *Store) exec(ctx context.Context, statement string, args ...any) (rows int64, err error) {
	err = s.call(ctx, func(c conn) error {
		tag, err := c.Exec(ctx, s.qualify(statement), args...)
		rows = tag.RowsAffected()
		return err
	})
	return rows, err
}

// milliseconds formats a timeout for the server, where zero would mean none.
func milliseconds(d time.Duration) string {
	const longest = 1<<31 - 1
	return fmt.Sprint(min(max(d.Milliseconds(), 1), longest))
}

// remaining returns the time until the deadline of ctx, or a minute if it has none.
func remaining(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return time.Until(deadline)
	}
	return time.Minute
}
