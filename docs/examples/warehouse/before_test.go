package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/worker/app/apptest"
)

// receive is the loop that the worker has replaced.
func receive(ctx context.Context, receiver *azservicebus.Receiver, stock repository) error {
	for {
		messages, err := receiver.ReceiveMessages(ctx, 10, nil)
		if err != nil {
			return err
		}

		for _, m := range messages {
			var o order
			if json.Unmarshal(m.Body, &o) != nil || stock.reserve(ctx, o) != nil {
				_ = receiver.AbandonMessage(ctx, m, nil)
				continue
			}
			_ = receiver.CompleteMessage(ctx, m, nil) // if this fails, the stock is reserved again
		}
	}
}

func TestWarehouse_TakesOverFromLoop(t *testing.T) {
	t.Parallel()
	setting := pgtest.Setting(t, schema+tenChairs)
	env := apptest.Start(t, nil, setting)

	db, err := sql.Open("pgx", strings.TrimPrefix(setting, "POSTGRES_URL="))
	require.NoError(t, err)
	defer db.Close()

	stock := newRepository(db)
	requireChairs := func(want int) {
		t.Helper()
		env.WaitUntilSettled(time.Minute)
		got, err := stock.available(t.Context(), "chair")
		require.NoError(t, err)
		require.Equal(t, want, got)
	}

	client, err := env.Client()
	require.NoError(t, err)
	receiver, err := client.NewReceiverForQueue(env.Services.Queue.Name, nil)
	require.NoError(t, err)

	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan error, 1)
	go func() { stopped <- receive(ctx, receiver, stock) }()

	env.Send("a", chairs("1", 1))
	env.Send("b", chairs("1", 1))
	requireChairs(8) // the loop applies the sender's retry

	stop()
	require.Error(t, <-stopped)
	require.NoError(t, client.Close(t.Context()))

	program := newService(db).program()
	env.Run(program, "migrate")
	env.Work(program, "--concurrency=1")
	env.Send("c", chairs("1", 1))
	env.Send("d", chairs("2", 3))
	env.Send("e", chairs("2", 3))
	requireChairs(5)
	require.Empty(t, env.DeadLetters())
}
