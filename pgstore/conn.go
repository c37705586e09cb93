package pgstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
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
	// pinned is true for the [claimConn], which is always in a transaction.
	pinned bool
	// done is called once the connection is given up.
	done func()
}

func (c conn) pg() *pgconn.PgConn { return c.Conn.Conn().PgConn() }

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

func (s *Store) acquire(ctx context.Context, why purpose) (conn, error) {
	// Unclaimed transactions count too: they may be waiting for the partition of a claimed one.
	needsSecond := why == openTransaction && s.claims.Load()

	c, done, err := s.pool.acquire(ctx, why, needsSecond)
	if err != nil {
		return conn{}, s.failed(err)
	}

	guarded, err := s.newConn(c, done)
	if err != nil {
		c.Release()
	}
	return guarded, err
}

// newConn calls done if it fails.
func (s *Store) newConn(pooled *pgxpool.Conn, done func()) (conn, error) {
	c := conn{Conn: pooled, guard: guardOf(pooled.Conn()), events: &serverEvents{}, done: done}
	if c.guard == nil {
		done()
		return conn{}, &worker.MisconfiguredError{
			Cause: errors.New("pgstore: a BeforeConnect hook has replaced the store's AfterConnect hook"),
			Fix:   "Make the new hook call the one that it finds.",
		}
	}

	c.guard.locks.acquired()
	c.pg().CustomData()[eventsKey] = c.events
	return c, nil
}

// release rolls back any transaction, and returns the connection to the pool.
func (c conn) release() {
	defer c.done()

	if !c.pinned {
		rollBack(c.pg(), c.guard.locks.rollback())
		c.Release()
	}
}

// rollBack ends any transaction of pg. If that fails, the pool closes the connection.
func rollBack(pg *pgconn.PgConn, statement string) {
	if pg.IsClosed() || pg.IsBusy() || pg.TxStatus() == statusIdle {
		return
	}

	ctx, cancel := context.WithTimeout(context.Background(), rollbackTimeout)
	defer cancel()
	_ = pg.Exec(ctx, statement).Close()
}

// The transaction states of the protocol.
const (
	statusIdle   = 'I'
	statusOpen   = 'T'
	statusFailed = 'E'
)

// sendAll sends statements in one round trip, and runs their callbacks.
func (c conn) sendAll(ctx context.Context, statements []*pgx.QueuedQuery) error {
	if c.pinned { // PgBouncer looks at the state only after the whole batch
		statements = slices.Concat([]*pgx.QueuedQuery{{SQL: "END"}}, statements,
			[]*pgx.QueuedQuery{{SQL: pin}, {SQL: pinTimeout}})
	}
	return c.SendBatch(ctx, &pgx.Batch{QueuedQueries: statements}).Close()
}

// transact runs one statement in a durable transaction of its own, in one round trip.
func (c conn) transact(ctx context.Context, statement *pgx.QueuedQuery) error {
	var b commitBatch
	b.begin(ctx)
	b.QueuedQueries = append(b.QueuedQueries, statement)
	b.Queue(selectDurably)
	b.Queue("END")
	return c.sendAll(ctx, b.QueuedQueries)
}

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
	c, err := s.acquire(ctx, storeCall)
	if err != nil {
		return err
	}
	return s.callOn(c, f)
}

// callOn is [Store.call] on a connection, which it releases.
func (s *Store) callOn(c conn, f func(c conn) error) error {
	defer c.release()

	err := c.confirmed(f(c))
	if err == nil || errors.Is(err, pgx.ErrNoRows) {
		return err
	}
	return s.failed(err)
}

// exec runs one of the store's own writes, and returns the number of rows that it affected.
func (s *Store) exec(ctx context.Context, statement string, args ...any) (rows int64, err error) {
	write := &pgx.QueuedQuery{SQL: s.qualify(statement), Arguments: args}
	write.Exec(func(tag pgconn.CommandTag) error {
		rows = tag.RowsAffected()
		return nil
	})

	err = s.call(ctx, func(c conn) error { return c.transact(ctx, write) })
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
