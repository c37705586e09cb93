package pgtest_test

import (
	"fmt"
	"runtime"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/testenv/postgres"
)

func TestStore_HasDatabaseOfItsOwn(t *testing.T) {
	t.Parallel()
	filled := pgtest.Store(t, schema+"; INSERT INTO invoices VALUES ('o1', 7); SET search_path = ''")
	empty := pgtest.Store(t, schema, func(o *pgstore.Options) { o.Schema = "inbox" })

	require.EqualValues(t, 7, invoiced(t, filled))
	require.Zero(t, invoiced(t, empty))
	require.NoError(t, empty.Ready(t.Context()))

	_, err := empty.Pool().Exec(t.Context(), "SELECT FROM inbox.inbox")
	require.NoError(t, err)
}

func TestURL_UsesGivenServerAndDropsDatabase(t *testing.T) {
	server := postgres.StartForTest(t, postgres.Options{})
	admin, err := pgx.Connect(t.Context(), server.URL())
	require.NoError(t, err)
	defer admin.Close(t.Context())

	databases := func() (n int) {
		const query = "SELECT count(*) FROM pg_database WHERE datname LIKE 'orderworker%'"
		require.NoError(t, admin.QueryRow(t.Context(), query).Scan(&n))
		return n
	}

	c := admin.Config()
	keywords := fmt.Sprintf("host=%s port=%d user=%s password=%s dbname=postgres", c.Host, c.Port, c.User, c.Password)
	for name, url := range map[string]string{
		"URL":       server.URL(),
		"Parameter": server.URL() + "&dbname=postgres",
		"Keywords":  keywords,
	} {
		var leftOpen *pgx.Conn
		t.Run(name, func(t *testing.T) {
			t.Setenv("POSTGRES_TEST_URL", url)
			leftOpen, err = pgx.Connect(t.Context(), pgtest.URL(t))
			require.NoError(t, err)
			require.Contains(t, leftOpen.Config().Database, "orderworker")
			require.Equal(t, 1, databases())
		})

		require.Zero(t, databases())
		require.Error(t, leftOpen.Ping(t.Context()))
	}
}

// failing records the message of Fatalf.
type failing struct {
	pgtest.TB
	message string
}

func (f *failing) Fatalf(format string, args ...any) {
	f.message = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func failureOf(t *testing.T, test func(pgtest.TB)) string {
	f := &failing{TB: t}
	var running sync.WaitGroup
	running.Go(func() { test(f) })
	running.Wait()
	return f.message
}

func TestURL_FailsForBadGivenURL(t *testing.T) {
	t.Setenv("POSTGRES_TEST_URL", "postgres://user:secret%@127.0.0.1:port/db")
	message := failureOf(t, func(t pgtest.TB) { pgtest.URL(t) })
	require.Contains(t, message, "POSTGRES_TEST_URL")
	require.NotContains(t, message, "secret")
}

func TestStore_FailsForBadSchema(t *testing.T) {
	t.Parallel()
	pgtest.Store(t, "") // skips on the test's own goroutine

	message := failureOf(t, func(t pgtest.TB) { pgtest.Store(t, "CREATE TABEL invoices") })
	require.Contains(t, message, `apply the schema: ERROR: syntax error at or near "TABEL"`)
}
