package pgapp_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
	"github.com/orderworker/orderworker/worker/app/pgapp"
	"github.com/orderworker/orderworker/worker/workertest"
)

func TestRun_CommitsEachKeyOnce(t *testing.T) {
	t.Parallel()
	f := migrated(t)

	counts := f.deliver("m1", `{"id":"a","cents":5}`, "m1", `{"cents":5,"id":"a"}`, "m1", `{"id":"a","cents":6}`)

	require.Equal(t, 1, counts["created"], counts)
	require.Equal(t, 5, f.count("SELECT sum(cents) FROM invoices"))
	require.Equal(t, 1, f.count("SELECT count(*) FROM orderworker.inbox WHERE consumer = 'billing'"))
	require.Len(t, f.DeadLetters(), 1)
}

func TestRun_KeepsSessionsInOrderThroughFailures(t *testing.T) {
	t.Parallel()
	f := migrated(t, "SERVICEBUS_SESSIONS=true", "WORKER_RETRY_BASE=10ms")
	f.exec("ALTER TABLE invoices ADD position serial")

	// The second order of each session fails once, after its insert.
	var failed sync.Map
	f.program.Handler = pgstore.Handler(
		func(ctx context.Context, tx pgx.Tx, m worker.Message, o order) (worker.Effects, error) {
			effects, err := f.invoice(ctx, tx, m, o)
			if _, again := failed.LoadOrStore(m.MessageID, true); o.Cents == 2 && !again {
				err = errors.New("not yet")
			}
			return effects, err
		})

	for _, cents := range []int{1, 2, 1, 3, 2, 4} {
		for _, session := range []string{"a", "b"} {
			f.SendMessages(&azservicebus.Message{
				MessageID: new(fmt.Sprint(session, cents)),
				SessionID: &session,
				Body:      fmt.Appendf(nil, `{"id":%q,"cents":%d}`, session, cents),
			})
		}
	}

	require.Equal(t, 8, f.deliver()["created"])
	require.Empty(t, f.DeadLetters())
	require.Equal(t, 2, f.count(`SELECT count(*) FROM (
		SELECT FROM invoices GROUP BY order_id HAVING array_agg(cents ORDER BY position) = '{1,2,3,4}') AS ordered`))
}

func TestRetries_NowCommitsDeferredMessageOnce(t *testing.T) {
	if testing.Short() {
		t.Skip("waits ten seconds for a worker to adopt the message")
	}
	t.Parallel()
	f := migrated(t, "WORKER_RETRY_DEFER=true", "WORKER_RETRY_SPREAD=2h")
	f.program.Handler = pgstore.Handler(
		func(ctx context.Context, tx pgx.Tx, m worker.Message, o order) (worker.Effects, error) {
			effects, err := f.invoice(ctx, tx, m, o)
			if !f.lenient.Load() {
				err = worker.RetryAfter(20*time.Minute, errors.New("quota exceeded"))
			}
			return effects, err
		})

	w := f.Work(f.program)
	f.Send("m1", `{"id":"a","cents":5}`)
	require.Eventually(t, func() bool {
		c, err := f.Services.Broker.Counts(f.Services.Queue.Name)
		return err == nil && c.Deferred == 1
	}, patience, 10*time.Millisecond)

	require.Contains(t, f.ok("retries", "list"), "quota exceeded")
	require.Zero(t, f.count(`SELECT count(*) FROM pg_locks WHERE relation = 'orderworker.inbox'::regclass
		AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`), "it holds no transaction")

	// A worker that starts finds it sooner than the next scan of a running one.
	w.Stop()
	f.lenient.Store(true)
	f.ok("retries", "now", "--all")
	f.deliver()

	require.Equal(t, 5, f.count("SELECT sum(cents) FROM invoices"))
	require.Empty(t, f.DeadLetters())
}

func TestRun_DoesNotMigrate(t *testing.T) {
	t.Parallel()
	f := start(t)

	require.Contains(t, f.run(1, "run"), "migrate command")
	require.Zero(t, f.count("SELECT count(*) FROM pg_namespace WHERE nspname = 'orderworker'"))
}

func TestPool_ReachesTheDatabaseFromSetup(t *testing.T) {
	t.Parallel()
	f := migrated(t)

	var name string
	f.program.Setup = func(ctx context.Context, env *app.Env) (worker.Handler, error) {
		require.Nil(t, env.Credential, "none is needed")
		require.EqualValues(t, 4+4, pgapp.Pool(env).Config().MaxConns)
		return nil, pgapp.Pool(env).QueryRow(ctx, "SHOW application_name").Scan(&name)
	}
	f.ok("check")
	require.Equal(t, "billing", name)

	require.Nil(t, pgapp.Pool(&app.Env{}))
}

func TestConfigure_ReachesThePoolButNotTheMigration(t *testing.T) {
	t.Parallel()
	f := start(t)
	f.program.Store = pgapp.Driver{}.Configure(func(c *pgxpool.Config) {
		c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
			_, err := conn.Exec(ctx, `SELECT 'red'::colour; SET orderworker_test.cents = 7`)
			return err
		}
	})
	require.NotContains(t, map[app.Store]bool{f.program.Store: true}, pgapp.Driver{}, "a driver stays comparable")

	f.ok("migrate")
	f.exec(`CREATE TYPE colour AS ENUM ('red');
		CREATE TABLE invoices (order_id text, cents bigint,
			fee integer DEFAULT current_setting('orderworker_test.cents')::integer)`)
	f.deliver("m1", `{"id":"a"}`)
	require.Equal(t, 7, f.count(`SELECT fee FROM invoices`))
}

func TestRun_ServesBothStores(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	f := &fixture{t: t, url: url, program: mixed()}
	f.Env = apptest.Start(t, func(o *testenv.Options) {
		o.Queue = "orders"
		o.Config = strings.NewReader(
			`{"UserConfig":{"Namespaces":[{"Name":"sbemulatorns","Queues":[{"Name":"orders"},{"Name":"bills"}]}]}}`)
	}, "POSTGRES_URL="+url, "WORKER_ALLOW_KEYS=true", "BILLING_SERVICEBUS_QUEUE=bills")

	f.exec("CREATE TABLE invoices (order_id text, cents bigint)")
	f.Run(f.program, "migrate")

	w := f.Work(f.program)
	for _, source := range []string{"orders", "billing"} {
		code, _, stderr := f.Command(f.program, `{"message_id":"m1","body":{"cents":5}}`, "send", "--source", source)
		require.Zero(t, code, stderr)
		require.Eventually(t, func() bool {
			code, _, _ := f.Command(f.program, "", "get", "m1", "--source", source)
			return code == 0
		}, patience, 20*time.Millisecond)
	}
	w.Stop()

	require.Equal(t, 5, f.count("SELECT sum(cents) FROM invoices"))
	require.Contains(t, f.Run(f.program, "get", "m1", "--source", "orders", "-o=json"), `"documents"`)
	f.ok("get", "m1", "--source", "billing")
}

func TestWorker_ReportsNoRequestUnits(t *testing.T) {
	t.Parallel()
	env, reader := workertest.Start(t), metric.NewManualReader()

	idle := func(context.Context, worker.Message) (worker.Effects, error) { return worker.Effects{}, nil }
	w, err := worker.New(worker.Config{MeterProvider: metric.NewMeterProvider(metric.WithReader(reader))},
		env.Broker(), pgtest.Store(t, ""), worker.HandlerFunc(idle))
	require.NoError(t, err)

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	done := make(chan error, 1)
	go func() { done <- w.Run(ctx) }()

	env.Send("m1", "{}")
	env.WaitUntilSettled(patience)
	stop()
	require.NoError(t, <-done)

	require.Contains(t, env.DeadLetters()[0].Description, "Run a statement in the transaction")

	var collected metricdata.ResourceMetrics
	require.NoError(t, reader.Collect(t.Context(), &collected))

	var names []string
	for _, m := range collected.ScopeMetrics[0].Metrics {
		names = append(names, m.Name)
		requireOwnWords(t, m.Description+" "+m.Unit)
	}
	require.Contains(t, names, "orderworker.store.calls")
	require.NotContains(t, names, "orderworker.store.charge")
}
