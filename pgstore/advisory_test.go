package pgstore_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/worker"
)

// lockFunction takes every kind of session lock, and one of them twice.
const lockFunction = `CREATE FUNCTION take() RETURNS void LANGUAGE sql AS $$
	SELECT pg_advisory_lock(7); SELECT pg_advisory_lock(7); SELECT pg_advisory_lock_shared(-7);
	SELECT pg_advisory_lock(-1, 7); SELECT pg_advisory_lock_shared(7, -1) $$`

// failingWithLocks has handlers that fail before they can free their locks.
var failingWithLocks = map[string]worker.Handler{
	"open": booking(func(ctx context.Context, tx pgx.Tx) error {
		return errors.Join(running(`SELECT take()`)(ctx, tx), running(duplicate)(ctx, tx))
	}),
	"queued": queueing(`SELECT take()`, duplicate),
	"sql": sqlBooking(func(ctx context.Context, db *sql.DB) error {
		_, lockErr := db.ExecContext(ctx, `SELECT pg_advisory_lock(7)`)
		defer db.ExecContext(ctx, `SELECT pg_advisory_unlock(7)`)

		_, err := db.ExecContext(ctx, duplicate)
		return errors.Join(lockErr, err)
	}),
}

// requireLocksAfterFailures checks how many advisory locks outlast each failed run on store.
func (b *bank) requireLocksAfterFailures(store *pgstore.Store, want int) {
	b.Helper()

	for name, h := range failingWithLocks {
		r := b.pipelineOn(store, h).Process(b.Context(), message("failing", `{"cents":10}`))
		require.Contains(b, r.Detail, "accounts_pkey", name)
		require.Equal(b, want, b.number(`SELECT count(*) FROM pg_locks JOIN pg_database d ON d.oid = database
			WHERE locktype = 'advisory' AND datname = current_database()`), name)
	}
}

// lockingOnConnect is [oneConnection] for a program whose connection takes two locks.
func lockingOnConnect(o *pgstore.Options) {
	oneConnection(o)
	configure := o.Configure

	o.Configure = func(c *pgxpool.Config) {
		configure(c)
		c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
			_, err := conn.Exec(ctx, `SELECT pg_advisory_lock_shared(-1), pg_advisory_lock_shared(0, 7)`)
			return err
		}
	}
}

func TestAdvisoryLocks_OfFailedRunAreFreed(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	b.exec(lockFunction)

	b.requireLocksAfterFailures(b.store, 0)
}

func TestAdvisoryLocks_FromBeforeTheRunAreKept(t *testing.T) {
	t.Parallel()

	for _, level := range []pgx.TxIsoLevel{pgx.ReadCommitted, pgx.Serializable} {
		t.Run(string(level), func(t *testing.T) {
			t.Parallel()
			b := newBank(t)
			b.exec(lockFunction)
			b.partitionByAccount()

			store := b.open(b.url, lockingOnConnect, isolation(level))
			b.requireLocksAfterFailures(store, 2)

			_, err := store.Pool().Exec(t.Context(), `SELECT pg_advisory_lock(2)`)
			require.NoError(t, err)
			b.requireLocksAfterFailures(store, 3)

			keeping := b.pipelineOn(store, booking(running(`SELECT pg_try_advisory_lock(3)`)))
			require.True(t, keeping.Process(t.Context(), message("m", `{"cents":10}`)).Committed())
			b.requireLocksAfterFailures(store, 4)
		})
	}
}

func TestAdvisoryLocks_AreFreedBehindPgBouncer(t *testing.T) {
	t.Parallel()
	b, server := bankOnOwnServer(t)
	b.exec(lockFunction)
	url := throughPgBouncer(t, server, b.url, "default_pool_size = 1")

	b.requireLocksAfterFailures(b.open(url), 0)
	b.requireLocksAfterFailures(b.open(url, lockingOnConnect), 2)
}

func TestAdvisoryLocks_CostNoRoundTrip(t *testing.T) {
	t.Parallel()
	b, proxy := bankBehindProxy(t)
	p := b.pipelineOn(b.open(b.url, lockingOnConnect), booking(func(ctx context.Context, tx pgx.Tx) error {
		return errors.Join(running(`SELECT pg_advisory_lock(7)`)(ctx, tx), errors.New("no"))
	}))

	var before int
	for i := range 2 { // the first connects, and describes the statements
		before = proxy.RoundTrips()
		require.Equal(t, worker.CauseHandlerError, p.Process(t.Context(), message(fmt.Sprint(i), `{"cents":10}`)).Cause)
	}
	require.Equal(t, 4, proxy.RoundTrips()-before, "the opening, two statements and the rollback")
}
