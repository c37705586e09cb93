package postgres_test

import (
	"context"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/postgres"
)

// commits are the ways in which a client can send an insert and its commit.
var commits = map[string]func(context.Context, *pgx.Conn) error{
	"Query": func(ctx context.Context, conn *pgx.Conn) error {
		return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
			_, err := tx.Exec(ctx, "INSERT INTO numbers VALUES ($1)", 1)
			return err
		})
	},
	"Pipeline": func(ctx context.Context, conn *pgx.Conn) error {
		var b pgx.Batch
		b.Queue("BEGIN")
		b.Queue("INSERT INTO numbers VALUES (length($1))", "x")
		b.Queue("SELECT length($1)", strings.Repeat("x", 1<<20))
		b.Queue("COMMIT")
		return conn.SendBatch(ctx, &b).Close()
	},
}

func TestProxy_FailsCommits(t *testing.T) {
	t.Parallel()
	s := postgres.StartForTest(t, postgres.Options{})
	database := withTable(t, s)
	direct := connect(t, database)

	for name, commit := range commits {
		for _, mode := range []string{"cache_statement", "cache_describe", "exec", "simple_protocol"} {
			t.Run(name+"/"+mode, func(t *testing.T) {
				p := postgres.ProxyForTest(t, s.Addr())
				url := postgres.Via(database, p.Addr()) + "&default_query_exec_mode=" + mode
				fail := func(fault postgres.CommitFault) *postgres.Trap {
					run(t, direct, "TRUNCATE numbers")
					trap := p.FailNextCommit(fault)
					require.Error(t, commit(t.Context(), connect(t, url)))
					<-trap.Sprung()
					return trap
				}

				require.Error(t, fail(postgres.DropCommit).Deliver(t.Context()))
				run(t, direct, "BEGIN; LOCK numbers; END") // waits for the rollback
				require.Empty(t, value[string](t, direct, numbers))

				fail(postgres.LoseResponse)
				require.Equal(t, "1", value[string](t, direct, numbers))

				run(t, direct, "TRUNCATE numbers")
				require.NoError(t, commit(t.Context(), connect(t, url)), "a trap takes one commit")
			})
		}
	}
}

func TestProxy_DelaysCommit(t *testing.T) {
	t.Parallel()
	s := postgres.StartForTest(t, postgres.Options{})
	database := withTable(t, s)
	direct := connect(t, database)
	p := postgres.ProxyForTest(t, s.Addr())

	hold := func() *postgres.Trap {
		conn := connect(t, postgres.Via(database, p.Addr()))
		run(t, conn, "BEGIN; INSERT INTO numbers VALUES (1)")
		trap := p.FailNextCommit(postgres.DelayCommit)
		_, err := conn.Exec(t.Context(), "COMMIT")
		require.Error(t, err)

		// pgx sends a cancel request after the cut, which must not meet the delivery.
		<-conn.PgConn().CleanupDone()
		return trap
	}

	trap := hold()
	require.Empty(t, value[string](t, direct, numbers))
	require.Equal(t, 1, value[int](t, direct, "SELECT count(*) FROM pg_locks WHERE relation = 'numbers'::regclass"))
	require.NoError(t, trap.Deliver(t.Context()))
	require.Equal(t, "1", value[string](t, direct, numbers))

	trap = hold()
	run(t, direct, "SELECT pg_terminate_backend(pid, 60000) FROM pg_locks WHERE relation = 'numbers'::regclass")
	require.ErrorContains(t, trap.Deliver(t.Context()), "the connection ended")
	require.Equal(t, "1", value[string](t, direct, numbers))
}

func TestProxy_CountsRoundTripsAndSwitchesTarget(t *testing.T) {
	t.Parallel()
	first, second := postgres.StartForTest(t, postgres.Options{}), postgres.StartForTest(t, postgres.Options{})
	p := postgres.ProxyForTest(t, first.Addr())
	url := strings.Replace(postgres.Via(withTable(t, first), p.Addr()), "sslmode=disable", "sslmode=prefer", 1)

	conn := connect(t, url)
	require.Equal(t, 3, p.RoundTrips())

	for name, want := range map[string]int{"Query": 3, "Pipeline": 1} {
		require.NoError(t, commits[name](t.Context(), conn)) // prepares the statements
		before := p.RoundTrips()
		require.NoError(t, commits[name](t.Context(), conn))
		require.Equal(t, want, p.RoundTrips()-before, name)
	}

	rows := make([][]any, 50_000)
	for i := range rows {
		rows[i] = []any{i}
	}
	copied, err := conn.CopyFrom(t.Context(), pgx.Identifier{"numbers"}, []string{"n"}, pgx.CopyFromRows(rows))
	require.NoError(t, err)
	require.EqualValues(t, len(rows), copied)
	run(t, conn, "SELECT * FROM numbers")

	const addr = "SELECT host(inet_server_addr()) || ':' || inet_server_port()"
	p.SetTarget(second.Addr())
	require.Equal(t, first.Addr(), value[string](t, conn, addr))

	p.Cut()
	require.Error(t, conn.Ping(t.Context()))
	require.Equal(t, second.Addr(), value[string](t, connect(t, postgres.Via(second.URL(), p.Addr())), addr))
}
