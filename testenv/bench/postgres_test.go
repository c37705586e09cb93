package bench_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/testenv/postgres"
	"github.com/orderworker/orderworker/worker"
)

const (
	// poolSize is small, so that round trips limit the rate and CPU time does not.
	poolSize = 8
	// poolConcurrency keeps either side's connections busy, whatever the broker's latency costs it.
	poolConcurrency = 64

	postgresTables = `
		CREATE TABLE orders (message_id text NOT NULL, note text NOT NULL);
		CREATE TABLE inbox (
			consumer text, message_id text, received_at timestamptz NOT NULL DEFAULT now(),
			PRIMARY KEY (consumer, message_id))`

	insertOrder = `INSERT INTO orders VALUES ($1, $2)`
)

func postgresWorkloads() []workload {
	open := postgresWorker(pgstore.Handler(insertInTx))
	queued := postgresWorker(worker.Typed(insertQueued))
	loop := []consumer{postgresLoop(poolSize)}

	return []workload{
		{name: "pg-tx", postgres: true, messages: 640, worker: open, baselines: loop},
		{name: "pg-queue", postgres: true, messages: 960, worker: queued, baselines: loop},
		{
			name: "pg-million", postgres: true, extra: true, messages: 2400,
			worker:    withInbox("worker", queued, 1_000_000),
			baselines: []consumer{withInbox("1000 records", queued, 1000)},
		},
	}
}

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

// verify checks that each message has one order and one inbox record.
func (d *database) verify(t *testing.T, messages int) {
	var orders, recorded int
	err := d.direct.Pool().QueryRow(t.Context(), `
		SELECT count(*), count(DISTINCT message_id) FILTER (WHERE
			EXISTS (SELECT FROM inbox i WHERE i.message_id = o.message_id) OR
			EXISTS (SELECT FROM orderworker.inbox i WHERE i.id = o.message_id))
		FROM orders o`).Scan(&orders, &recorded)

	require.NoError(t, err)
	require.Equal(t, messages, orders, "orders")
	require.Equal(t, messages, recorded, "messages with an order and an inbox record")
}

func insertInTx(ctx context.Context, tx pgx.Tx, m worker.Message, e entity) (worker.Effects, error) {
	_, err := tx.Exec(ctx, insertOrder, m.MessageID, e.Note)
	return worker.Effects{}, err
}

func insertQueued(ctx context.Context, m worker.Message, e entity) (worker.Effects, error) {
	return worker.Effects{}, pgstore.Queue(ctx, m, insertOrder, m.MessageID, e.Note)
}

// loopInsert is the hand-written equivalent of both handlers.
func loopInsert(ctx context.Context, pool *pgxpool.Pool, m *azservicebus.ReceivedMessage) error {
	e, err := decode(m.Body)
	if err != nil {
		return err
	}

	tx, err := pool.Begin(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback(ctx) }() // sends nothing after a commit

	tag, err := tx.Exec(ctx, `INSERT INTO inbox VALUES ($1, $2) ON CONFLICT DO NOTHING`, source, m.MessageID)
	if err != nil || tag.RowsAffected() == 0 {
		return err
	}
	if _, err := tx.Exec(ctx, insertOrder, m.MessageID, e.Note); err != nil {
		return err
	}
	return tx.Commit(ctx)
}

func postgresWorker(h worker.Handler) consumer {
	start := func(r *trial) func() {
		store, err := pgstore.Open(r.t.Context(), pgstore.Options{URL: pgstore.URL(r.database.url()), MaxConns: poolSize})
		require.NoError(r.t, err)

		counted := func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			r.handlerRuns.Add(1)
			return h.Handle(ctx, m)
		}
		c := worker.Config{Concurrency: poolConcurrency}
		return runWorker(r.t, c, worker.NewBroker(r.newClient, source), store, counted)
	}
	return consumer{name: "worker", concurrency: poolConcurrency, start: start}
}

// postgresLoop returns a loop whose goroutines share a pool with pgx's defaults. They hold no
// connection while they wait for the broker.
func postgresLoop(connections int32) consumer {
	name := fmt.Sprintf("loop, pool %d", connections)

	start := func(r *trial) func() {
		config, err := pgxpool.ParseConfig(r.database.url())
		require.NoError(r.t, err)
		config.MaxConns = connections
		pool, err := pgxpool.NewWithConfig(r.t.Context(), config)
		require.NoError(r.t, err)

		insert := func(ctx context.Context, _ *loop, m *azservicebus.ReceivedMessage) error {
			return loopInsert(ctx, pool, m)
		}
		stop := queueLoop(name, poolConcurrency, insert).start(r)

		return func() {
			stop()
			pool.Close()
		}
	}
	return consumer{name: name, concurrency: poolConcurrency, start: start}
}

// withInbox returns c on an inbox that already has records. Their keys lie between those of the
// backlog, so new records are spread over the whole index, as random message IDs would be.
func withInbox(name string, c consumer, records int) consumer {
	c.name = name
	c.prepare = func(r *trial) {
		r.database.exec(r.t, `
			INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, released, record)
			SELECT id, '', id, now(), false, json_build_object('padding', repeat('x', 200))
			FROM generate_series(1, $1::int) n, concat(n % $2::int, '-', md5(n::text)) id`,
			records, r.workload.messages)

		// Otherwise the server would do both during the measurement.
		r.database.exec(r.t, `VACUUM ANALYZE orderworker.inbox`)
		r.database.exec(r.t, `CHECKPOINT`)
	}
	return c
}
