package worker_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"

	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
)

func sessionQueue() servicebus.Queue {
	return servicebus.Queue{RequiresSession: true, LockDuration: 30 * time.Second}
}

func sessionConfig() worker.Config {
	return worker.Config{Sessions: true, Concurrency: 4, LockDuration: 30 * time.Second}
}

// sendSessions sends n messages to each session round-robin, with IDs "<session>-<n>".
func (e *env) sendSessions(sessions, n int) {
	var all []*azservicebus.Message
	for i := range n {
		for s := range sessions {
			id, session := fmt.Sprintf("s%d-%d", s, i), fmt.Sprintf("s%d", s)
			all = append(all, &azservicebus.Message{
				MessageID: &id,
				SessionID: &session,
				Body:      fmt.Appendf(nil, `{"orderId":%q}`, id),
			})
		}
	}
	e.sendAll(all...)
}

// requireSessionOrder asserts that each message was stored once and in session order.
func (e *env) requireSessionOrder(sessions, n int) {
	e.Helper()
	created := map[string][]string{}
	for _, ev := range e.history.Events() {
		if ev.Op == history.CreateDocument && ev.Effect {
			session, _, _ := splitLast(ev.Key)
			created[session] = append(created[session], ev.Key)
		}
	}

	require.Len(e, created, sessions)
	for session, keys := range created {
		want := make([]string, n)
		for i := range want {
			want[i] = fmt.Sprintf("%s-%d", session, i)
		}
		require.Equal(e, want, keys)
	}
}

func splitLast(key string) (session, n string, ok bool) {
	for i := len(key) - 1; i >= 0; i-- {
		if key[i] == '-' {
			return key[:i], key[i+1:], true
		}
	}
	return key, "", false
}

func TestSession_SerialWithinConcurrentAcross(t *testing.T) {
	t.Parallel()

	bubble(t, sessionQueue(), func(e *env) {
		var mu sync.Mutex
		busy, peak := map[string]int{}, 0
		e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			session, _, _ := splitLast(m.MessageID)
			mu.Lock()
			busy[session]++

			peak = max(peak, len(busy))
			require.Equal(e, 1, busy[session])
			mu.Unlock()
			time.Sleep(100 * time.Millisecond)
			mu.Lock()
			delete(busy, session)
			mu.Unlock()
			return order(ctx, m)
		})

		e.sendSessions(8, 10)
		w := e.start(sessionConfig())
		e.await(10*time.Minute, "all processed", e.drained)
		e.stop(w)
		e.requireSessionOrder(8, 10)
		require.Equal(e, 4, peak)
	})
}

func TestSession_FailureBlocksUntilDeadLettered(t *testing.T) {
	t.Parallel()

	q := sessionQueue()
	q.MaxDeliveryCount = 3
	bubble(t, q, func(e *env) {
		var seen []string
		e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			seen = append(seen, m.MessageID)
			if m.MessageID == "s0-1" {
				return worker.Effects{}, errors.New("it cannot be processed")
			}
			return order(ctx, m)
		})

		e.sendSessions(1, 3)
		c := sessionConfig()
		c.MaxDeliveryCount = 3
		c.Retry.Attempts = 1
		w := e.start(c)
		e.await(10*time.Minute, "all processed", e.drained)
		e.stop(w)

		require.Equal(e, []string{"s0-0", "s0-1", "s0-1", "s0-1", "s0-2"}, seen)
		require.Len(e, e.deadLetters(), 1)
	})
}

func TestSession_ReleasedWhenEmpty(t *testing.T) {
	t.Parallel()

	bubble(t, sessionQueue(), func(e *env) {
		c := sessionConfig()
		c.Concurrency = 1
		w := e.start(c)
		e.sendSessions(1, 1)
		e.await(time.Minute, "the first", e.drained)
		id, session := "other-0", "other"
		e.sendAll(&azservicebus.Message{MessageID: &id, SessionID: &session, Body: []byte(`{"n":1}`)})
		e.await(10*time.Second, "the next session", e.drained)
		e.stop(w)
	})
}

func TestSession_ReadyOnEmptyQueue(t *testing.T) {
	t.Parallel()

	bubble(t, sessionQueue(), func(e *env) {
		w := e.start(sessionConfig())
		e.await(6*time.Second, "ready", func() bool { return w.Health().Ready })
		e.stop(w)
	})
}

// The SDK asks the broker to respond up to 100 ms before the deadline of an accept. With a longer
// round trip, every "no session" arrives after that deadline. At 300 ms, connecting outlasts it.
func TestSession_LateResponseIsNoOutage(t *testing.T) {
	t.Parallel()

	for _, roundTrip := range []time.Duration{150 * time.Millisecond, 300 * time.Millisecond} {
		bubble(t, sessionQueue(), func(e *env) {
			w := e.startDistant(sessionConfig(), roundTrip)
			time.Sleep(3 * time.Minute)
			require.Empty(e, e.seen(worker.EventNotReady), roundTrip)
			require.True(e, w.Health().Ready, roundTrip)

			e.sendSessions(2, 2)
			e.await(time.Minute, "all processed", e.drained)
		})
	}
}

func TestSession_BusySessionYields(t *testing.T) {
	t.Parallel()

	bubble(t, sessionQueue(), func(e *env) {
		e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			time.Sleep(time.Second)
			return order(ctx, m)
		})

		e.sendSessions(1, 300)
		id, session := "quiet-0", "quiet"
		e.sendAll(&azservicebus.Message{MessageID: &id, SessionID: &session, Body: []byte(`{}`)})
		c := sessionConfig()
		c.Concurrency = 1
		w := e.start(c)
		e.await(3*time.Minute, "the other session is processed", func() bool { return e.deliveries()[id] > 0 })
		e.await(10*time.Minute, "drained", e.drained)
		require.Equal(e, 1, e.maxDeliveries())
		e.stop(w)
	})
}

func TestSession_LockRenewedDuringHandler(t *testing.T) {
	t.Parallel()

	bubble(t, sessionQueue(), func(e *env) {
		e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			time.Sleep(100 * time.Second)
			return order(ctx, m)
		})

		e.sendSessions(1, 2)
		a, b := e.start(sessionConfig()), e.start(sessionConfig())
		e.await(10*time.Minute, "all processed", e.drained)
		e.stop(a)
		e.stop(b)
		require.Equal(e, 1, e.maxDeliveries())
		e.requireSessionOrder(1, 2)
	})
}

func TestSession_LockLossKeepsOrder(t *testing.T) {
	t.Parallel()

	bubble(t, sessionQueue(), func(e *env) {
		e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			time.Sleep(time.Second)
			return order(ctx, m)
		})

		e.sendSessions(1, 5)
		w := e.start(sessionConfig())
		e.await(time.Minute, "the second message is in flight", func() bool {
			return e.count(worker.EventReceived) == 2
		})

		require.NoError(e, e.broker.EndSessionLock("orders", "s0"))
		e.await(10*time.Minute, "all processed", e.drained)
		e.stop(w)
		require.Equal(e, 2, e.maxDeliveries())
		e.requireSessionOrder(1, 5)
	})
}

func TestSession_ShutdownDrainsAndReleases(t *testing.T) {
	t.Parallel()

	bubble(t, sessionQueue(), func(e *env) {
		e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			time.Sleep(time.Second)
			return order(ctx, m)
		})

		e.sendSessions(4, 10)
		a := e.start(sessionConfig())
		e.await(time.Minute, "work under way", func() bool { return e.count(worker.EventReceived) >= 8 })
		begun := time.Now()
		e.stop(a)
		require.Less(e, time.Since(begun), 10*time.Second)

		b := e.start(sessionConfig())
		e.await(30*time.Second, "all processed by the other", e.drained)
		e.stop(b)
		require.Equal(e, 1, e.maxDeliveries())
		e.requireSessionOrder(4, 10)
	})
}

func TestSession_KeepsOrderUnderFaults(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	const sessions, perSession = 500, 20
	q := sessionQueue()
	q.MaxDeliveryCount = 100
	bubble(t, q, func(e *env) {
		e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			time.Sleep(20 * time.Millisecond)
			return order(ctx, m)
		})

		e.sendSessions(sessions, perSession)
		c := sessionConfig()
		c.Concurrency = 8
		c.MaxDeliveryCount = 100
		replicas := []*running{e.start(c), e.start(c)}
		for round := 0; !e.drained(); round++ {
			require.Less(e, round, 2000)
			time.Sleep(500 * time.Millisecond)
			switch round % 10 {
			case 3:
				e.expireSessionLocks(3)
			case 6:
				e.broker.DropConnections()
			case 9:
				e.kill(replicas[round/10%2])
				replicas[round/10%2] = e.start(c)
			}
		}

		e.requireSessionOrder(sessions, perSession)
		require.Empty(e, e.deadLetters())
	})
}

// expireSessionLocks expires the locks of up to n sessions.
func (e *env) expireSessionLocks(n int) {
	e.Helper()
	sessions, err := e.broker.Sessions("orders")
	require.NoError(e, err)

	for _, s := range sessions {
		if s.Locked && n > 0 {
			require.NoError(e, e.broker.EndSessionLock("orders", s.ID))
			n--
		}
	}
}

func TestSession_UnconfirmedSettlementKeepsOrder(t *testing.T) {
	t.Parallel()

	for name, action := range map[string]fault.Action{
		"rejected":    fault.Reject("com.microsoft:server-busy"),
		"no response": {Kind: fault.Silence},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, sessionQueue(), func(e *env) {
				failed := false
				e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
					if m.MessageID == "s0-0" && !failed {
						failed = true
						return worker.Effects{}, errors.New("once")
					}
					return order(ctx, m)
				})

				e.faults.Add(fault.On(history.Abandon).Nth(1).Before(action))
				e.sendSessions(1, 4)
				c := sessionConfig()
				c.Retry.Attempts = 1
				w := e.start(c)
				e.await(10*time.Minute, "all processed", e.drained)
				e.stop(w)
				e.requireSessionOrder(1, 4)
			})
		})
	}
}

func TestSubscription_TelemetryUsesEntityPath(t *testing.T) {
	t.Parallel()

	const path = "events/Subscriptions/billing"
	topic := servicebus.Topic{
		Name: "events",
		Subscriptions: []servicebus.Subscription{
			{
				Queue: servicebus.Queue{
					Name:                     "billing",
					RequiresSession:          true,
					DefaultMessageTimeToLive: servicebus.Forever,
				},
			},
		},
	}

	bubbleWith(t, servicebus.Options{
		Config: servicebus.Config{Queues: []servicebus.Queue{{}}, Topics: []servicebus.Topic{topic}},
	}, func(e *env) {
		reader := sdkmetric.NewManualReader()
		c := sessionConfig()
		c.MeterProvider = sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))
		w := e.startWithBroker(c, worker.NewSubscriptionBroker(e.client, "events", "billing"))
		client, err := e.client()
		require.NoError(e, err)

		s, err := client.NewSender("events", nil)
		require.NoError(e, err)
		id, session := "s0-0", "s0"
		require.NoError(e, s.SendMessage(context.Background(),
			&azservicebus.Message{MessageID: &id, SessionID: &session, Body: []byte(`{"n":1}`)}, nil))
		require.NoError(e, client.Close(context.Background()))

		e.await(time.Minute, "processed", func() bool { return e.count(worker.EventFinished) == 1 })
		require.True(e, w.Health().Ready)
		e.stop(w)

		require.InDelta(e, 1,
			sums(e, reader)["orderworker.outcomes {messaging.destination.name="+path+" orderworker.outcome=created}"],
			0)
		require.Equal(e, path, e.logs.lines("worker_started")[0]["queue"])
	})
}
