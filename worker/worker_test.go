package worker_test

import (
	"context"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/storetest"
	"github.com/orderworker/orderworker/worker/workertest"
)

func TestWorker_StoresAndCompletes(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		e.sendOrders("o-", 100)
		w := e.start(worker.Config{})
		e.await(time.Minute, "drained", e.drained)

		require.Equal(e, 100, e.mem.Len())
		require.Equal(e, 1, e.maxDeliveries())
		require.Equal(e, 100, e.count(worker.EventCreated))
		require.LessOrEqual(e, e.ops(history.Release), 5,
			"only messages that arrive between receive calls are released")
		require.True(e, w.Health().Ready)

		e.stop(w)
		require.Equal(e, 100, e.count(worker.EventFinished))
		require.Zero(e, e.broker.Connections())
	})
}

func noClient() (*azservicebus.Client, error) { return nil, nil }

func noDocuments(context.Context, worker.Message) (worker.Effects, error) {
	return worker.Effects{}, nil
}

func TestNew_ValidatesArguments(t *testing.T) {
	t.Parallel()

	broker, store, handler := worker.NewBroker(noClient, "orders"), storetest.NewMem(), worker.HandlerFunc(noDocuments)
	for _, tt := range []struct {
		name    string
		broker  worker.Broker
		store   worker.Store
		handler worker.Handler
		want    string
	}{
		{"no broker", nil, store, handler, "broker is nil"},
		{"no store", broker, nil, handler, "store and handler must not be nil"},
		{"typed nil store", broker, (*storetest.Mem)(nil), handler, "store and handler must not be nil"},
		{"no handler", broker, store, nil, "store and handler must not be nil"},
		{"nil HandlerFunc", broker, store, worker.HandlerFunc(nil), "store and handler must not be nil"},
		{"no queue", worker.NewBroker(noClient, ""), store, handler, "queue name is empty"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			_, err := worker.New(worker.Config{}, tt.broker, tt.store, tt.handler)
			require.ErrorContains(t, err, tt.want)
		})
	}

	_, err := worker.New(worker.Config{Observer: worker.ObserverFunc(nil)}, broker, store, handler)
	require.NoError(t, err, "the observer is optional")
}

func TestBroker_ValidatesClientFactory(t *testing.T) {
	t.Parallel()

	shared, err := workertest.Start(t).Client()
	require.NoError(t, err)
	for _, tt := range []struct {
		name   string
		client func() (*azservicebus.Client, error)
		want   string
	}{
		{"no function", nil, "client factory is nil"},
		{"no client and no error", noClient, "neither a client nor an error"},
		{
			"one client for all receivers",
			func() (*azservicebus.Client, error) { return shared, nil },
			"a new client each time",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b := worker.NewBroker(tt.client, "orders")
			r, err := b.Open(t.Context())
			if err == nil {
				require.NoError(t, r.Close(t.Context()))
				_, err = b.Open(t.Context())
			}
			require.ErrorContains(t, err, tt.want)
		})
	}
}

func TestObserver_PanicIsContained(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		e.sendOrders("o-", 20)
		w := e.start(worker.Config{
			Observer: worker.ObserverFunc(func(event worker.Event) { panic("no metrics of " + string(event.Kind)) }),
		})

		e.await(time.Minute, "drained", e.drained)
		require.Equal(e, 20, e.mem.Len())
		require.Equal(e, 1, e.maxDeliveries())

		e.stop(w)
		lines := e.logs.lines("panicked")
		require.Len(e, lines, 1, "logged once")
		require.Contains(e, lines[0]["detail"], "Config.Observer panicked")
		require.Contains(e, lines[0]["error"], "no metrics of")
		require.Contains(e, lines[0]["stack"], "worker_test.go")
	})
}
