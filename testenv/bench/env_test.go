package bench_test

import (
	"context"
	"encoding/json"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/internal/fixture/bench/handlers"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/internal/amqp"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
)

const (
	source      = "orders"
	destination = handlers.Destination

	queues = `{"UserConfig":{"Namespaces":[{"Name":"sbemulatorns","Queues":[{"Name":"orders"},{"Name":"stock"}]}]}}`
)

// A network describes how clients reach the emulators.
type network struct {
	latency
	// programs is the directory of the consumers, which then run as processes and connect over
	// loopback TCP. Without it they run in this process and connect in memory, as simulated time
	// requires.
	programs string
}

func (n network) sockets() bool { return n.programs != "" }

// An env is a pair of emulators. The caller must close it.
type env struct {
	*testenv.Env
	t       *testing.T
	network network
	addr    testenv.Addresses
	// crashed is set when a consumer's process fails.
	crashed atomic.Bool
}

func newEnv(t *testing.T, n network, sessions bool) *env {
	t.Helper()

	faults := fault.Script()
	if n.store > 0 {
		faults.Add(fault.On("cosmosdb.*").Always().Before(fault.Wait(n.store)))
	}
	if n.broker > 0 && !n.sockets() {
		faults.Add(fault.On(history.Send).Always().Before(fault.Wait(n.broker)))
	}

	emulators, err := testenv.New(testenv.Options{
		Config: strings.NewReader(queues),
		Faults: faults,
		Adjust: func(q *servicebus.Queue) {
			q.RequiresDuplicateDetection = false
			q.RequiresSession = sessions && q.Name == source
		},
	})
	require.NoError(t, err)

	e := &env{Env: emulators, t: t, network: n}
	if n.sockets() {
		e.serve()
	}
	return e
}

// serve listens on loopback until the emulators are closed.
func (e *env) serve() {
	addr, err := e.Serve(e.t.Context(), testenv.Addresses{})
	require.NoError(e.t, err)

	l, err := new(net.ListenConfig).Listen(e.t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(e.t, err)
	delayed := delayedListener{l, e.network.broker}
	go func() { _ = e.Broker.Serve(e.t.Context(), delayed) }() // a failure times the trial out

	e.addr = testenv.Addresses{AMQP: l.Addr().String(), Cosmos: addr.Cosmos}
}

// simulate runs f in simulated time.
func simulate(t *testing.T, f func(*testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(10 * time.Minute) // lets the SDK's goroutines exit
		f(t)
	})
}

// simulateEnv runs f in simulated time on a queue without sessions.
func simulateEnv(t *testing.T, l latency, f func(*testing.T, *env)) {
	t.Helper()
	simulate(t, func(t *testing.T) {
		e := newEnv(t, network{latency: l}, false)
		defer e.close()
		f(t, e)
	})
}

func (e *env) close() { require.NoError(e.t, e.Close()) }

func encode(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return data
}

func newMessage(id, body string) amqp.Message {
	return amqp.Message{
		Properties: &amqp.Properties{MessageID: id},
		BodyKind:   amqp.BodyData,
		Data:       [][]byte{[]byte(body)},
	}
}

func (e *env) send(m amqp.Message) {
	_, err := e.Broker.Send(source, m)
	require.NoError(e.t, err)
}

func (e *env) counts(queue string) servicebus.Counts {
	c, err := e.Broker.Counts(queue)
	require.NoError(e.t, err)
	return c
}

// backlog returns the number of unsettled messages in the source queue.
func (e *env) backlog() int {
	c := e.counts(source)
	return c.Active + c.Locked
}

// await polls until done returns true.
func (e *env) await(done func() bool) {
	e.t.Helper()

	deadline := time.Now().Add(2 * time.Minute)
	for !done() {
		if e.crashed.Load() || time.Now().After(deadline) {
			e.t.Fatalf("the consumer did not finish; source queue: %+v", e.counts(source))
		}
		time.Sleep(time.Millisecond)
	}
}

func (e *env) awaitEmpty() { e.await(func() bool { return e.backlog() == 0 }) }

// newClient returns a Service Bus client for receiving, with a separate connection.
func (e *env) newClient() (*azservicebus.Client, error) { return e.newDelayedClient(e.network.broker) }

// newSendClient returns a client whose latency comes from the fault plan. Concurrent sends wait on
// a mutex while their link attaches, so delaying the attach would stop simulated time.
func (e *env) newSendClient() (*azservicebus.Client, error) { return e.newDelayedClient(0) }

func (e *env) newDelayedClient(delay time.Duration) (*azservicebus.Client, error) {
	connectionString := e.Broker.ConnectionString("localhost")
	return azservicebus.NewClientFromConnectionString(connectionString, &azservicebus.ClientOptions{
		NewWebSocketConn: func(ctx context.Context, _ azservicebus.NewWebSocketConnArgs) (net.Conn, error) {
			return e.dial(ctx, delay)
		},
	})
}

func (e *env) dial(ctx context.Context, delay time.Duration) (net.Conn, error) {
	conn, err := e.Dial(ctx)
	if err != nil {
		return nil, err
	}
	return withDelay(conn, delay), nil
}

func (e *env) storeOptions() cosmosstore.Options {
	return cosmosstore.Options{
		Endpoint:  "http://localhost:8081/",
		Transport: e.Account.Transport(),
		Key:       cosmosstore.Key(e.Account.Key()),
		Database:  e.Database,
		Container: e.Container,
	}
}

func (e *env) newCosmosClient() *azcosmos.Client {
	credential, err := azcosmos.NewKeyCredential(e.Account.Key())
	require.NoError(e.t, err)

	store := e.storeOptions()
	options := &azcosmos.ClientOptions{}
	options.Transport = store.Transport

	client, err := azcosmos.NewClientWithKey(store.Endpoint, credential, options)
	require.NoError(e.t, err)
	return client
}

// startWorker starts a worker on the source queue, with a sender if c lists destinations.
func (e *env) startWorker(c worker.Config, inboxRecords bool, h worker.HandlerFunc) (stop func()) {
	if len(c.Outbox.Destinations) > 0 {
		c.Outbox.Sender = worker.NewSender(e.newSendClient)
	}

	options := e.storeOptions()
	options.InboxRecords = inboxRecords
	return startWorker(e.t, c, worker.NewBroker(e.newClient, source), options, h)
}

// startWorker starts a worker. Stopping it also closes its store.
func startWorker(
	t *testing.T, c worker.Config, b worker.Broker, o cosmosstore.Options, h worker.HandlerFunc,
) (stop func()) {
	t.Helper()

	store, err := cosmosstore.Open(t.Context(), o)
	require.NoError(t, err)

	stopWorker := runWorker(t, c, b, store, h)
	return func() {
		stopWorker()
		require.NoError(t, store.Close())
	}
}

func runWorker(t *testing.T, c worker.Config, b worker.Broker, store worker.Store, h worker.Handler) (stop func()) {
	t.Helper()

	w, err := worker.New(c, b, store, h)
	require.NoError(t, err)

	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- w.Run(ctx) }()

	return func() {
		cancel()
		require.NoError(t, <-done)
	}
}
