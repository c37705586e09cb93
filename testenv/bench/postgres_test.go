package bench_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/testenv/postgres"
	"github.com/orderworker/orderworker/worker"
)

const (
	// poolSize is small, so that round trips limit the rate and CPU time does not.
	poolSize = 8

	postgresTables = `
		CREATE TABLE orders (message_id text NOT NULL, note text NOT NULL);
		CREATE TABLE inbox (
			consumer text, message_id text, hash text NOT NULL, received_at timestamptz NOT NULL DEFAULT now(),
			PRIMARY KEY (consumer, message_id))`
)

// A database is a trial's PostgreSQL server, with the tables of both sides.
type database struct {
	server *postgres.Server
	proxy  *postgres.Proxy
	// direct bypasses the proxy, for preparing and verifying.
	direct *pgstore.Store
}

func newDatabase(t *testing.T, l latency) *database {
	t.Helper()

	server, err := postgres.Start(t.Context(), postgres.Options{})
	if errors.Is(err, postgres.ErrUnavailable) {
		fmt.Printf("Skipped %s: %v\n", t.Name(), err) // go test shows a skip only with -v
	}
	postgres.Require(t, err)
	t.Cleanup(func() { _ = server.Close() })

	d := &database{server: server, proxy: postgres.ProxyForTest(t, server.Addr())}
	d.proxy.SetLatency(l.store)

	d.direct, err = pgstore.Open(t.Context(), pgstore.Options{URL: pgstore.URL(server.URL())})
	require.NoError(t, err)
	t.Cleanup(func() { _ = d.direct.Close() })

	_, _, err = d.direct.Migrate(t.Context())
	require.NoError(t, err)
	d.exec(t, postgresTables)
	return d
}

// close stops the server before the next trial, which its background work would slow down.
func (d *database) close(t *testing.T) {
	require.NoError(t, errors.Join(d.direct.Close(), d.proxy.Close(), d.server.Close()))
}

func (d *database) url() string { return postgres.Via(d.server.URL(), d.proxy.Addr()) }

func (d *database) exec(t *testing.T, sql string, args ...any) {
	_, err := d.direct.Pool().Exec(t.Context(), sql, args...)
	require.NoError(t, err)
}

// startOnPostgres starts a worker in this process.
func (r *trial) startOnPostgres(c worker.Config, h worker.Handler) (stop func() usage) {
	store, err := pgstore.Open(r.t.Context(), pgstore.Options{URL: pgstore.URL(r.database.url()), MaxConns: poolSize})
	require.NoError(r.t, err)

	stopWorker := runWorker(r.t, c, worker.NewBroker(r.newClient, source), store, h)
	return func() usage {
		stopWorker()
		require.NoError(r.t, store.Close())
		return usage{}
	}
}

// verify checks that each message has one order and one inbox record.
func (d *database) verify(t *testing.T, messages int) {
	var orders, recorded int
	err := d.direct.Pool().QueryRow(t.Context(), `
		SELECT (SELECT count(*) FROM orders), count(DISTINCT message_id)
		FROM orders JOIN (SELECT message_id FROM inbox UNION ALL SELECT message_id FROM orderworker.inbox) i
		USING (message_id)`).Scan(&orders, &recorded)

	require.NoError(t, err)
	require.Equal(t, messages, orders, "orders")
	require.Equal(t, messages, recorded, "messages with an order and an inbox record")
}

// fillInbox stores the earlier inbox records of w. Their keys lie between those of the backlog, so
// new records are spread over the whole index, as random message IDs would be.
func (d *database) fillInbox(t *testing.T, w workload) {
	if w.inbox == 0 {
		return
	}

	d.exec(t, `
		INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, released, record)
		SELECT '~for.orderworker.' || id, 'orderworker', id, now(), false, json_build_object('padding', repeat('x', 200))
		FROM generate_series(1, $1::int) n, concat(n % $2::int, '-', md5(n::text)) id`,
		w.inbox, w.messages)

	// Otherwise the server would do both during the measurement.
	d.exec(t, `VACUUM ANALYZE orderworker.inbox`)
	d.exec(t, `CHECKPOINT`)
}
