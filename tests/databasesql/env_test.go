package databasesql

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
)

// enqueued is the same for every delivery, or a redelivery in the next second would be a resend.
var enqueued = time.Now()

// process handles a message. All messages have one partition.
func process(t *testing.T, store *pgstore.Store, h worker.Handler, id, body string) worker.Result {
	var c worker.Config
	c.Admission.Partition = admission.MustParsePartitionSource("property:shop")
	return processWith(t, c, store, h, id, body)
}

func processWith(t *testing.T, c worker.Config, store *pgstore.Store, h worker.Handler, id, body string) worker.Result {
	p, err := worker.NewPipeline(c, store, h)
	require.NoError(t, err)

	return p.Process(t.Context(), &azservicebus.ReceivedMessage{
		MessageID:             id,
		Body:                  []byte(body),
		SequenceNumber:        new(int64(1)),
		EnqueuedTime:          new(enqueued),
		ApplicationProperties: map[string]any{"shop": "a"},
	})
}

func number(t *testing.T, store *pgstore.Store, query string) (n int) {
	t.Helper()
	require.NoError(t, store.Pool().QueryRow(t.Context(), query).Scan(&n))
	return n
}

// onDB returns a handler that calls f with the message's transaction.
func onDB(f func(*sql.DB) error) worker.Handler {
	return pgstore.SQLHandler(func(_ context.Context, db *sql.DB, _ worker.Message, _ struct{}) (worker.Effects, error) {
		return worker.Effects{}, f(db)
	})
}

// commit handles a message with f, which must succeed.
func commit(t *testing.T, store *pgstore.Store, id string, f func(*sql.DB) error) {
	t.Helper()
	r := process(t, store, onDB(f), id, `{}`)
	require.True(t, r.Committed(), r.Detail)
}
