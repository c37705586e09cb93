package worker_test

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
)

const (
	brokerRoundTrip = 20 * time.Millisecond
	storeRoundTrip  = 10 * time.Millisecond
)

// plainSessionLoop consumes sessions of n messages one message at a time. It knows their length, so
// it closes each session immediately.
func (e *env) plainSessionLoop(sessions, n int) {
	ctx := e.Context()
	client, err := e.slowClient(brokerRoundTrip / 2)()
	require.NoError(e, err)
	defer client.Close(ctx)

	for range sessions {
		r, err := client.AcceptNextSessionForQueue(ctx, "orders", nil)
		require.NoError(e, err)
		for range n {
			m, err := r.ReceiveMessages(ctx, 1, nil)
			require.NoError(e, err)
			time.Sleep(storeRoundTrip)
			require.NoError(e, r.CompleteMessage(ctx, m[0], nil))
		}
		require.NoError(e, r.Close(ctx))
	}
}

// In simulated time only round trips count, so the ratio is the same on every machine.
func TestSession_FewerRoundTripsThanAPlainLoop(t *testing.T) {
	t.Parallel()

	for name, tt := range map[string]struct {
		sessions, n int
		ratio       float64
	}{
		"long sessions":        {2, 100, 2.5},
		"short sessions":       {20, 3, 1},
		"one-message sessions": {40, 1, 0.9},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, servicebus.Queue{RequiresSession: true}, func(e *env) {
				e.ignored = func(id string) bool { return id[0] == 'p' }
				e.sendNamedSessions("plain", tt.sessions, tt.n)
				began := time.Now()
				e.plainSessionLoop(tt.sessions, tt.n)
				plain := time.Since(began)

				e.handler = pausing(storeRoundTrip)
				e.sendSessions(tt.sessions, tt.n)
				began = time.Now()
				broker := worker.NewBroker(e.slowClient(brokerRoundTrip/2), "orders")
				e.startWithBroker(worker.Config{Sessions: true, Concurrency: 1}, broker)
				e.await(time.Minute, "drained", e.drained)

				ratio := float64(plain) / float64(time.Since(began))
				e.Logf("%.2f times the plain loop", ratio)
				assert.GreaterOrEqual(e, ratio, tt.ratio)
				e.requireSessionOrder(tt.sessions, tt.n)
			})
		})
	}
}

func TestSession_BatchFailureKeepsOrder(t *testing.T) {
	t.Parallel()

	bubble(t, sessionQueue(), func(e *env) {
		e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			if m.MessageID == "s0-20" && m.DeliveryCount < 3 {
				return worker.Effects{}, errNoTaxRate
			}
			return order(ctx, m)
		})

		e.faults.Add(fault.On(history.Complete).Nth(5).Before(fault.Action{Kind: fault.Silence}))
		e.sendSessions(1, 50)

		e.start(sessionConfig())
		e.await(time.Minute, "drained", e.drained)
		e.requireSessionOrder(1, 50)
		require.Equal(e, 1, e.deliveries()["s0-21"])
	})
}

func TestSession_KeptWhileIdleIfNoOtherIsWaiting(t *testing.T) {
	t.Parallel()

	bubble(t, sessionQueue(), func(e *env) {
		e.startWithBroker(sessionConfig(), worker.NewBroker(e.client, "orders"))
		e.sendNamedSessions("first", 1, 1)
		time.Sleep(10 * time.Second)

		for range 5 {
			e.sendSessions(1, 1)
			time.Sleep(time.Second)
		}
		require.True(e, e.drained())
		require.Equal(e, 2, e.ops(history.AcceptSession))
	})
}

func newUnconnectedClient() (*azservicebus.Client, error) {
	return azservicebus.NewClientFromConnectionString(
		"Endpoint=sb://localhost;SharedAccessKeyName=name;SharedAccessKey=key", nil)
}

func TestOpenSessions_UsesUpToSixteenClients(t *testing.T) {
	t.Parallel()

	clients := 0
	broker := worker.NewBroker(func() (*azservicebus.Client, error) {
		clients++
		return newUnconnectedClient()
	}, "orders").(worker.SessionBroker)

	var last worker.SessionAcceptor
	for i := range 40 {
		acceptor, err := broker.OpenSessions(t.Context())
		require.NoError(t, err)
		require.Equal(t, min(i+1, 16), clients)
		last = acceptor
	}

	require.NoError(t, last.Close(t.Context()))
	_, err := broker.OpenSessions(t.Context())
	require.NoError(t, err)
	require.Equal(t, 17, clients, "a retired client is replaced")
}

// A quotaConn gives up its place in a connection quota when it is closed.
type quotaConn struct {
	net.Conn
	release func()
}

func (c *quotaConn) Close() error {
	c.release()
	return c.Conn.Close()
}

func TestSession_SharesOneConnectionAfterQuotaError(t *testing.T) {
	t.Parallel()

	bubble(t, sessionQueue(), func(e *env) {
		quota := make(chan struct{}, 10)
		dial := func(ctx context.Context, _ azservicebus.NewWebSocketConnArgs) (net.Conn, error) {
			select {
			case quota <- struct{}{}:
			default:
				return nil, &amqp.Error{Condition: amqp.ErrCondResourceLimitExceeded}
			}

			conn, err := e.broker.Dial(ctx)
			return &quotaConn{conn, sync.OnceFunc(func() { <-quota })}, err
		}

		c := sessionConfig()
		c.Concurrency = 16
		e.startWithBroker(c, worker.NewBroker(func() (*azservicebus.Client, error) {
			return azservicebus.NewClientFromConnectionString(e.broker.ConnectionString("localhost"),
				&azservicebus.ClientOptions{NewWebSocketConn: dial})
		}, "orders"))

		time.Sleep(30 * time.Second)
		require.Len(e, quota, 1)

		e.sendSessions(20, 3)
		time.Sleep(time.Minute)
		e.requireSessionOrder(20, 3)
	})
}

func TestOpenSessions_SharesAReusedClient(t *testing.T) {
	t.Parallel()

	client, err := newUnconnectedClient()
	require.NoError(t, err)
	broker := worker.NewBroker(func() (*azservicebus.Client, error) { return client, nil }, "orders")

	for range 2 {
		_, err := broker.(worker.SessionBroker).OpenSessions(t.Context())
		require.NoError(t, err)
	}
}
