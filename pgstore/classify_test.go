package pgstore_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/worker"
)

func TestFailure_IsTheMessagesOnlyIfItsDataIsAtFault(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	b.exec(`CREATE TYPE colour AS ENUM ('red');
		CREATE SEQUENCE wide START 2147483648; CREATE TABLE narrow (n integer DEFAULT nextval('wide'))`)

	for _, tt := range []struct {
		sql          string
		open, queued worker.Cause
		detail       string
	}{
		{`SELECT 'secret'::uuid`, worker.CauseUnstorable, worker.CauseUnstorable, "for type uuid"},
		{`SELECT 'secret'::colour`, worker.CauseHandlerError, worker.CauseUncertain, "for enum colour"},
		{`INSERT INTO narrow DEFAULT VALUES`, worker.CauseHandlerError, worker.CauseUncertain, "integer out of range"},
		{`DO $$ BEGIN RAISE SQLSTATE '53400'; END $$`, worker.CauseHandlerError, worker.CauseUncertain, "53400"},
		{`DO $$ BEGIN RAISE SQLSTATE '25P04'; END $$`, worker.CauseHandlerError, worker.CauseUncertain, "25P04"},
	} {
		for i, h := range []worker.Handler{booking(running(tt.sql)), queueing(tt.sql)} {
			r := b.process("m", h)
			require.Equal(t, []worker.Cause{tt.open, tt.queued}[i], r.Cause, "%s: %v", tt.sql, r.Err)
			require.Contains(t, r.Detail, tt.detail)
			require.NotContains(t, fmt.Sprint(r.Detail, r.Err), "secret")
		}
	}
	b.requireStored(0)
}

func TestExhaustedSequence_IsAnOutageThatNamesIt(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	b.exec(`CREATE SEQUENCE numbers MAXVALUE 2; SELECT setval('numbers', 2)`)
	const next = `SELECT nextval('numbers')`

	rejecting := booking(func(ctx context.Context, tx pgx.Tx) error {
		return worker.Reject("No", running(next)(ctx, tx))
	})
	r := b.process("m", rejecting)
	require.ErrorAs(t, r.Err, new(*worker.DependencyError))
	require.Contains(t, r.Detail, `sequence "numbers"`)

	r = b.process("m", queueing(next))
	uncertain, ok := errors.AsType[*worker.UncertainError](r.Err)
	require.True(t, ok && uncertain.Refused, r.Err)
	require.Contains(t, r.Detail, `sequence "numbers"`)

	committer, err := worker.NewCommitter(b.config, b.store)
	require.NoError(t, err)
	for _, h := range []worker.Handler{rejecting, queueing(next)} {
		_, err = committer.Commit(t.Context(), worker.Request{Caller: "web", Key: "k", Body: []byte(`{"cents":1}`)}, h)
		require.ErrorContains(t, err, `sequence "numbers"`)
		require.NotErrorAs(t, err, new(*worker.FailedError), "the client may try again")
	}
}

func TestHandlersOwnLimits_AreNoOutage(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	const readOnly = `SET TRANSACTION READ ONLY`

	for _, h := range []worker.Handler{
		booking(running(readOnly)), booking(running(readOnly, strayEntry)), queueing(readOnly, strayEntry),
	} {
		r := b.process("m", h)
		require.Equal(t, worker.CauseInvalidEffects, r.Cause, r.Err)
		require.Contains(t, r.Detail, "read-only")
	}

	// The server ends the connection, as it does for transaction_timeout from version 17 on.
	idle := booking(func(ctx context.Context, tx pgx.Tx) error {
		require.NoError(t, running(`SET LOCAL idle_in_transaction_session_timeout = 1`)(ctx, tx))
		require.Eventually(t, func() bool {
			return b.number(`SELECT count(*) FROM pg_stat_activity
				WHERE state = 'idle in transaction' AND datname = current_database()`) == 0
		}, patience, poll)
		return running(`SELECT 1`)(ctx, tx)
	})
	require.Equal(t, worker.CauseHandlerError, b.process("m", idle).Cause)
}

func TestTransactionTimeout_IsNoOutage(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	if b.number(`SELECT current_setting('server_version_num')::integer`) < 170000 {
		t.Skip("transaction_timeout needs PostgreSQL 17")
	}

	const slow = `SELECT pg_sleep(60)`
	b.partitionByAccount()
	store := b.open(b.url + "&transaction_timeout=1s")
	cause := func(h worker.Handler) worker.Cause {
		return b.pipelineOn(store, h).Process(t.Context(), message("m", `{"cents":10}`)).Cause
	}

	require.Equal(t, worker.CauseHandlerError, cause(booking(running(slow))))
	require.Equal(t, worker.CauseUncertain, cause(queueing(slow)))

	defer b.holdPartition()()
	require.Equal(t, worker.CauseInProgress, cause(booking(nil)))
	require.Equal(t, worker.CauseInProgress, cause(queueing()))
}

func TestViolation_NamesItsConstraint(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	const raise = `DO $$ BEGIN RAISE check_violation USING CONSTRAINT = 'accounts_pkey'; END $$`

	for _, sql := range []string{`INSERT INTO accounts VALUES ('a', 0)`, raise} {
		hiding := booking(func(ctx context.Context, tx pgx.Tx) error {
			require.Error(t, running(sql)(ctx, tx))
			return errors.New("not stored")
		})
		for _, h := range []worker.Handler{booking(running(sql)), hiding, queueing(sql)} {
			require.Contains(t, b.process("m", h).Detail, "accounts_pkey", sql)
		}
	}
}

func TestUnregisteredType_IsNamed(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	b.exec(`CREATE TYPE colour AS ENUM ('red'); CREATE TABLE flags (colours colour[])`)

	type colour string
	const insert = `INSERT INTO flags VALUES ($1)`
	handlers := []worker.Handler{
		booking(func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.Exec(ctx, insert, []colour{"red"})
			return err
		}),
		booking(func(ctx context.Context, tx pgx.Tx) error {
			return tx.QueryRow(ctx, `SELECT '{red}'::colour[]`).Scan(new([]colour))
		}),
		worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			return worker.Effects{}, pgstore.Queue(ctx, m, insert, []colour{"red"})
		}),
	}

	registering := b.open(b.url, func(o *pgstore.Options) {
		o.Configure = func(c *pgxpool.Config) {
			c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
				types, err := conn.LoadTypes(ctx, []string{"colour", "_colour"})
				conn.TypeMap().RegisterTypes(types)
				return err
			}
		}
	})

	for i, h := range handlers {
		detail := b.process("m", h).Detail
		require.Contains(t, detail, "Register the unknown type colour[]")
		require.NotContains(t, detail, `"red"`)

		r := b.pipelineOn(registering, h).Process(t.Context(), message(fmt.Sprint(i), `{"cents":1}`))
		require.Equal(t, worker.Created, r.Judgement, r.Err)
	}
}

func TestCommitter_DeclaredOutageOverridesAViolation(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	committer, err := worker.NewCommitter(b.config, b.store)
	require.NoError(t, err)

	for _, declared := range []bool{false, true} {
		h := pgstore.Handler(func(ctx context.Context, tx pgx.Tx, _ worker.Message, _ deposit) (worker.Effects, error) {
			_, err := tx.Exec(ctx, insertEntry, "request", -1)
			if declared {
				err = worker.Unavailable("ledger", err)
			}
			return worker.Effects{}, err
		})

		request := worker.Request{Caller: "web", Key: "k", Operation: "POST /deposits", Body: []byte(`{"cents":1}`)}
		_, err := committer.Commit(t.Context(), request, h)
		require.Error(t, err)

		_, final := errors.AsType[*worker.FailedError](err)
		require.Equal(t, !declared, final, err)
	}
}
