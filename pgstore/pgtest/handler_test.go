package pgtest_test

import (
	"context"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
	"github.com/orderworker/orderworker/worker/workertest"
)

// The table has no unique key, so only the inbox prevents a second invoice.
const schema = `CREATE TABLE invoices (order_id text NOT NULL, cents bigint NOT NULL)`

type order struct {
	ID    string `json:"id"`
	Cents int64  `json:"cents"`
}

func invoice(ctx context.Context, tx pgx.Tx, _ worker.Message, o order) (worker.Effects, error) {
	_, err := tx.Exec(ctx, "INSERT INTO invoices (order_id, cents) VALUES ($1, $2)", o.ID, o.Cents)
	return worker.Effects{}, err
}

func invoiced(t *testing.T, store *pgstore.Store) (cents int64) {
	t.Helper()
	require.NoError(t, store.Pool().QueryRow(t.Context(), "SELECT coalesce(sum(cents), 0) FROM invoices").Scan(&cents))
	return cents
}

func TestInvoice_ThroughPipeline(t *testing.T) {
	t.Parallel()
	store := pgtest.Store(t, schema)
	pipeline, err := worker.NewPipeline(worker.Config{}, store, pgstore.Handler(invoice))
	require.NoError(t, err)

	m := &azservicebus.ReceivedMessage{MessageID: "m1", Body: []byte(`{"id":"o1","cents":4200}`)}
	require.Equal(t, worker.Created, pipeline.Process(t.Context(), m).Judgement)
	require.Equal(t, worker.Duplicate, pipeline.Process(t.Context(), m).Judgement)
	require.EqualValues(t, 4200, invoiced(t, store))
}

func TestInvoice_ThroughWorker(t *testing.T) {
	t.Parallel()
	store := pgtest.Store(t, schema)
	env := workertest.Start(t)
	w, err := worker.New(worker.Config{}, env.Broker(), store, pgstore.Handler(invoice))
	require.NoError(t, err)

	ended := make(chan error, 1)
	go func() { ended <- w.Run(t.Context()) }()
	t.Cleanup(func() { require.NoError(t, <-ended) })

	env.Send("m1", `{"id":"o1","cents":4200}`)
	env.Send("m1", `{"id":"o1","cents":4200}`)
	env.WaitUntilSettled(time.Minute)
	env.Send("m1", `{"id":"o1","cents":9900}`)
	env.WaitUntilSettled(time.Minute)

	require.EqualValues(t, 4200, invoiced(t, store))
	dead := env.DeadLetters()
	require.Len(t, dead, 1)
	require.Equal(t, reason.ContentConflict, dead[0].Reason)
}
