package pgapp_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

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
	require.Contains(t, f.Run(f.program, "get", "m1", "--source", "orders"), "request units")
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
