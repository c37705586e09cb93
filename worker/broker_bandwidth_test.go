package worker_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
)

// sendLarge sends messages with bodies of about size bytes.
func (e *env) sendLarge(n, size int) {
	e.Helper()
	messages := make([]*azservicebus.Message, n)
	for i := range messages {
		id := fmt.Sprintf("large-%d", i)
		messages[i] = &azservicebus.Message{
			MessageID: &id,
			Body:      fmt.Appendf(nil, `{"orderId":%q,"filler":%q}`, id, strings.Repeat("x", size)),
		}
	}
	e.sendAll(messages...)
}

func TestLowBandwidth_DeadLettersNothing(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	const second, mb = time.Second, 1_000_000
	tests := []struct {
		name                        string
		lock                        time.Duration
		slots, messages, size, rate int
		handle                      worker.HandlerFunc
		within                      time.Duration
	}{
		{
			name:     "transfer takes half the lock",
			lock:     5 * second,
			slots:    16,
			messages: 40,
			size:     mb,
			rate:     400_000,
			within:   5 * time.Minute,
		},
		{
			name:     "transfer takes half the lock, slow handler",
			lock:     5 * second,
			slots:    16,
			messages: 40,
			size:     mb,
			rate:     400_000,
			handle:   pausing(second),
			within:   6 * time.Minute,
		},
		{
			name:     "batch transfer outlasts the lock",
			lock:     30 * second,
			slots:    10,
			messages: 40,
			size:     400_000,
			rate:     100_000,
			within:   6 * time.Minute,
		},
		{
			name:     "a lock of a minute and many slots",
			lock:     60 * second,
			slots:    100,
			messages: 300,
			size:     100_000,
			rate:     200_000,
			within:   6 * time.Minute,
		},
		{
			name:     "small messages, and many slots",
			lock:     30 * second,
			slots:    200,
			messages: 600,
			size:     20_000,
			rate:     100_000,
			within:   5 * time.Minute,
		},
		{
			name:     "sufficient bandwidth",
			lock:     30 * second,
			slots:    10,
			messages: 40,
			size:     400_000,
			rate:     4_000_000,
			within:   15 * second,
		},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			q := servicebus.Queue{LockDuration: tt.lock, MaxDeliveryCount: 10}
			bubbleWith(t, servicebus.Options{
				MaxMessageSize: 2 * mb,
				Config:         servicebus.Config{Queues: []servicebus.Queue{q}},
			}, func(e *env) {
				if tt.handle != nil {
					e.handler = tt.handle
				}

				e.sendLarge(tt.messages, tt.size)
				network := &throttledNetwork{e: e, rate: tt.rate}
				w := e.startWithBroker(worker.Config{LockDuration: tt.lock, Concurrency: tt.slots},
					worker.NewBroker(network.client, "orders"))
				begun := time.Now()
				e.await(time.Hour, "drained", e.drained)

				require.Equal(e, tt.messages, e.mem.Len())
				require.Empty(e, e.deadLetters())
				require.LessOrEqual(e, e.maxDeliveries(), 3)
				require.Less(e, time.Since(begun), tt.within)
				e.stop(w)
			})
		})
	}
}

func TestLowBandwidth_LogsOnceAndRecovers(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	q := servicebus.Queue{LockDuration: 5 * time.Second, MaxDeliveryCount: 10}
	bubbleWith(t, servicebus.Options{
		MaxMessageSize: 2_000_000,
		Config:         servicebus.Config{Queues: []servicebus.Queue{q}},
	}, func(e *env) {
		e.handler = pausing(500 * time.Millisecond)
		e.sendLarge(60, 1_000_000)
		network := &throttledNetwork{e: e, rate: 400_000}
		w := e.startWithBroker(worker.Config{LockDuration: 5 * time.Second}, worker.NewBroker(network.client, "orders"))
		e.await(time.Hour, "20 stored", func() bool { return e.mem.Len() >= 20 })

		lines := e.logs.lines("thin_line")
		require.Len(e, lines, 1, "one line per incident")
		require.Contains(e, lines[0]["detail"], "a lock of 5s arrived with 2.4")
		require.Regexp(e, `messages of 100\d{4} bytes are transferred at (39|40)\d{4} bytes/s`, lines[0]["detail"])

		begun := time.Now()
		network.setRate(100_000_000)
		e.await(time.Minute, "drained", e.drained)
		require.Less(e, time.Since(begun), 15*time.Second)

		most := 0
		for _, ev := range e.seen(worker.EventReceived) {
			most = max(most, ev.InFlight)
		}

		require.Greater(e, most, 4, "concurrency recovers with the bandwidth")
		require.Empty(e, e.deadLetters())
		e.stop(w)
	})
}

// enqueueAsSession enqueues a message in a session of its own, without a client.
func (e *env) enqueueAsSession(id string) {
	_, err := e.broker.Send("orders", servicebus.Message{
		Properties: &servicebus.Properties{MessageID: id, GroupID: &id},
		BodyKind:   servicebus.BodyData,
		Data:       [][]byte{[]byte(`{}`)},
	})
	require.NoError(e, err)
}

// Messages arrive more often than once per round trip, but too slowly to use up the link credit. So
// some are in transit whenever the worker stops receiving.
func TestReceive_EndsWithoutStrandingMessages(t *testing.T) {
	t.Parallel()

	const (
		roundTrip = 100 * time.Millisecond
		messages  = 60
	)
	config := func(sessions bool) worker.Config {
		c := retryConfig(false)
		c.Sessions = sessions
		return c
	}

	interruptions := map[string]func(e *env, w *running, sessions bool){
		"store outage": func(e *env, w *running, _ bool) {
			e.store.Down(&worker.UnavailableError{Cause: errors.New("503")})
			e.await(time.Minute, "open", func() bool { return w.Health().Breaker == "open" })
			time.Sleep(3 * time.Second)
			e.store.Up()
		},
		"graceful stop": func(e *env, w *running, sessions bool) {
			e.stop(w)
			require.Zero(e, e.counts().Locked)
			e.start(config(sessions))
		},
	}

	for name, interrupt := range interruptions {
		for _, sessions := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, sessions %t", name, sessions), func(t *testing.T) {
				bubble(t, servicebus.Queue{RequiresSession: sessions}, func(e *env) {
					w := e.startDistant(config(sessions), roundTrip)
					time.Sleep(10 * time.Second)

					go func() {
						for i := range messages {
							e.enqueueAsSession(fmt.Sprint("m-", i))
							time.Sleep(roundTrip * 2 / 5)
						}
					}()
					e.await(time.Minute, "under way", func() bool { return e.mem.Len() >= messages/4 })
					interrupt(e, w, sessions)

					e.await(5*time.Minute, "drained", func() bool { return e.mem.Len() == messages && e.drained() })
					require.Zero(e, e.ops(history.LockExpired)+e.ops(history.SessionLockExpired))
					require.Equal(e, 1, e.maxDeliveries())
				})
			})
		}
	}
}
