package worker_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/storetest"
)

const (
	quickRun     = 10 * time.Millisecond
	slowRun      = 5 * time.Second
	defaultSlots = 16
)

// timeRuns makes each run take slowRun if its message's ID begins with "slow", and else quickRun.
// The result is true once more handlers have run at once than the default concurrency allows.
func (e *env) timeRuns() (exceeded *atomic.Bool) {
	var running atomic.Int64
	exceeded = new(atomic.Bool)

	e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		defer running.Add(-1)
		if running.Add(1) > defaultSlots {
			exceeded.Store(true)
		}

		if strings.HasPrefix(m.MessageID, "slow") {
			return pausing(slowRun)(ctx, m)
		}
		return pausing(quickRun)(ctx, m)
	})
	return exceeded
}

// unstored returns how many messages the broker has handed out that are not stored yet.
func (e *env) unstored(sent int) int { return sent - e.counts().Active - e.mem.Len() }

// mostUnstored returns the peak of [env.unstored] until n of the sent messages are stored.
func (e *env) mostUnstored(sent, n int) (most int) {
	e.Helper()
	for began := time.Now(); e.mem.Len() < n; time.Sleep(max(3*time.Millisecond, time.Since(began)/100)) {
		require.Less(e, time.Since(began), 2*time.Minute, "%d of %d are stored", e.mem.Len(), n)
		synctest.Wait()
		most = max(most, e.unstored(sent))
	}
	return most
}

func TestReceiveAhead_KeepsEverySlotBusy(t *testing.T) {
	t.Parallel()

	for _, disabled := range []bool{false, true} {
		bubble(t, servicebus.Queue{}, func(e *env) {
			exceeded := e.timeRuns()
			c := retryConfig(false)
			c.DisableReceiveAhead = disabled
			e.enqueue("quick", 1500)
			e.startDistant(c, brokerRoundTrip)

			e.mostUnstored(1500, 600)
			began, before := time.Now(), e.mem.Len()
			most := e.mostUnstored(1500, 1400)
			busy := float64(e.mem.Len()-before) * quickRun.Seconds() / time.Since(began).Seconds() / defaultSlots

			if disabled {
				require.LessOrEqual(e, most, defaultSlots)
			} else {
				require.Greater(e, busy, 0.9)
			}

			e.await(time.Minute, "drained", e.drained)
			require.False(e, exceeded.Load())
			require.Equal(e, 1, e.maxDeliveries())
			require.Equal(e, 1, e.ops(history.Connect), "adapting replaced the connection")
		})
	}
}

func TestReceiveAhead_HoldsNothingThatWouldWait(t *testing.T) {
	t.Parallel()

	for name, tt := range map[string]struct {
		prefix    string
		rateLimit float64
	}{
		"slow handlers": {prefix: "slow"},
		"rate limit":    {prefix: "quick", rateLimit: 100},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, servicebus.Queue{}, func(e *env) {
				e.timeRuns()
				c := retryConfig(false)
				c.RateLimit = tt.rateLimit
				e.enqueue(tt.prefix, 120)
				e.startDistant(c, brokerRoundTrip)

				require.LessOrEqual(e, e.mostUnstored(120, 100), defaultSlots)
			})
		})
	}
}

func TestReceiveAhead_IsBoundedInBytes(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		const size, n = 250 << 10, 300
		e.handler = worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
			time.Sleep(quickRun)
			return worker.Create(worker.Document{Type: "order", Content: []byte(`{}`)}), nil
		})

		body := fmt.Sprintf(`{"text":%q}`, strings.Repeat("x", size))
		for i := range n {
			sendRaw(e, e.broker, fmt.Sprint("large-", i), body)
		}
		e.startDistant(retryConfig(false), brokerRoundTrip)

		most := e.mostUnstored(n, n)
		require.Greater(e, most, defaultSlots)
		require.LessOrEqual(e, (most-defaultSlots)*size, 8<<20)
	})
}

func TestReceiveAhead_EndsWhenMessagesTurnSlow(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	// Locks are shorter than the wait of the messages that were already on their way.
	bubble(t, servicebus.Queue{LockDuration: 20 * time.Second}, func(e *env) {
		e.timeRuns()
		c := retryConfig(false)
		c.LockDuration = 20 * time.Second
		c.StoreTimeout = time.Second
		e.enqueue("quick", 700)
		e.enqueue("slow", 200)
		e.startDistant(c, brokerRoundTrip)

		e.mostUnstored(900, 830)
		require.LessOrEqual(e, e.mostUnstored(900, 900), defaultSlots)
		require.Equal(e, 1, e.maxDeliveries())
	})
}

func TestReceiveAhead_IdleWorkerLeavesWorkToOthers(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		e.timeRuns()
		e.enqueue("quick", 700)
		e.startDistant(retryConfig(false), brokerRoundTrip)
		e.awaitStored(time.Minute, 700)

		time.Sleep(3 * time.Second)
		e.enqueue("slow", 60)
		require.LessOrEqual(e, e.mostUnstored(760, 760), defaultSlots)
		require.Equal(e, 1, e.maxDeliveries())
	})
}

func TestReceiveAhead_StopSpendsNoDelivery(t *testing.T) {
	t.Parallel()

	for _, after := range []int{500, 555} {
		bubble(t, servicebus.Queue{}, func(e *env) {
			e.timeRuns()
			e.enqueue("quick", 900)
			w := e.startDistant(retryConfig(false), brokerRoundTrip)
			require.Greater(e, e.mostUnstored(900, after), 2*defaultSlots)

			e.stop(w)
			require.Zero(e, e.counts().Locked)

			e.start(retryConfig(false))
			e.awaitStored(time.Minute, 900)
			require.Equal(e, 1, e.maxDeliveries())
		})
	}
}

// Limited bandwidth spreads a batch, so that some messages are always in transit.
func TestReceiveAhead_StopAwaitsMessagesInTransit(t *testing.T) {
	t.Parallel()

	for _, after := range []int{300, 311} {
		bubble(t, servicebus.Queue{}, func(e *env) {
			e.timeRuns()
			e.enqueue("quick", 700)
			network := &throttledNetwork{e: e, rate: 400_000, delay: brokerRoundTrip}
			w := e.startWithBroker(retryConfig(false), worker.NewBroker(network.client, "orders"))
			require.Greater(e, e.mostUnstored(700, after), defaultSlots)

			e.stop(w)
			require.Zero(e, e.counts().Locked)
			require.Zero(e, e.ops(history.Abandon))
		})
	}
}

// The client cannot return a message without spending a delivery, so this is the price of a stop
// just after the messages have turned slow or the store has failed.
func TestReceiveAhead_StopReturnsTheRestOnce(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	for _, next := range []string{"slow", "outage"} {
		bubble(t, servicebus.Queue{}, func(e *env) {
			e.timeRuns()
			c := retryConfig(false)
			c.DrainTimeout = slowRun
			e.enqueue("quick", 500)
			e.enqueue(next, 200)
			w := e.startDistant(c, brokerRoundTrip)

			e.mostUnstored(700, 490)
			if next == "outage" {
				e.store.Down(&worker.UnavailableError{Cause: context.DeadlineExceeded})
			}
			time.Sleep(time.Second)
			e.stop(w)
			require.Zero(e, e.counts().Locked)
			require.Positive(e, e.ops(history.Abandon))
			require.LessOrEqual(e, e.ops(history.Abandon), 7*defaultSlots)

			e.store.Up()
			e.start(c)
			e.awaitStored(5*time.Minute, 700)
			require.Equal(e, 2, e.maxDeliveries())
		})
	}
}

// A stop or a crash would dead-letter or discard such messages instead of returning them.
func TestReceiveAhead_SkipsMessagesThatCannotBeReturned(t *testing.T) {
	t.Parallel()

	for name, q := range map[string]servicebus.Queue{
		"short time to live": {MaxDeliveryCount: 10, DefaultMessageTimeToLive: time.Minute},
		"two deliveries":     {MaxDeliveryCount: 2},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, q, func(e *env) {
				e.timeRuns()
				c := retryConfig(false)
				c.MaxDeliveryCount = q.MaxDeliveryCount
				e.enqueue("quick", 200)
				e.startDistant(c, brokerRoundTrip)

				require.LessOrEqual(e, e.mostUnstored(200, 200), defaultSlots)
			})
		})
	}
}

// Taking credits back needs a new connection.
func TestReceiveAhead_BurstsKeepTheConnection(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		const bursts, size = 6, 200
		e.timeRuns()
		e.startDistant(retryConfig(false), brokerRoundTrip)
		for i := range bursts {
			time.Sleep(3 * time.Second)
			e.enqueue(fmt.Sprint("quick-", i), size)
			require.Greater(e, e.mostUnstored((i+1)*size, (i+1)*size), defaultSlots)
		}
		require.LessOrEqual(e, e.ops(history.Connect), 3, "at the start, after one pause, and to scan for deferrals")

		time.Sleep(10 * time.Second)
		e.enqueue("slow", 60)
		require.LessOrEqual(e, e.mostUnstored(bursts*size+60, bursts*size+60), defaultSlots)
	})
}

func TestReceiveAhead_EndsWithAStoreOutage(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		e.timeRuns()
		e.enqueue("quick", 900)
		e.startDistant(retryConfig(false), brokerRoundTrip)
		e.mostUnstored(900, 500)

		e.store.Down(&worker.UnavailableError{Cause: context.DeadlineExceeded})
		time.Sleep(time.Hour)
		require.LessOrEqual(e, e.counts().Locked, defaultSlots)

		e.store.Up()
		e.awaitStored(5*time.Minute, 900)
		require.LessOrEqual(e, e.maxDeliveries(), 2)
	})
}

func TestCrashIsolation_MessageThatKillsTheProcessIsDeadLetteredAlone(t *testing.T) {
	t.Parallel()

	for name, tt := range map[string]struct {
		deliveries int
		neighbours string
	}{
		"quick neighbours": {deliveries: 10, neighbours: "quick"},
		"slow neighbours":  {deliveries: 10, neighbours: "slow"},
		"three deliveries": {deliveries: 3, neighbours: "slow"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, servicebus.Queue{MaxDeliveryCount: tt.deliveries}, func(e *env) {
				e.timeRuns()
				timed, died := e.handler, make(chan struct{})
				e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
					if m.MessageID != "killer-0" {
						return timed.Handle(ctx, m)
					}

					died <- struct{}{}
					<-ctx.Done()
					return worker.Effects{}, ctx.Err()
				})

				e.enqueue("quick-first", 400)
				e.enqueue(tt.neighbours+"-before", 5)
				e.enqueue("killer", 1)
				e.enqueue(tt.neighbours+"-after", 40)

				c := retryConfig(false)
				c.MaxDeliveryCount = tt.deliveries
				for i := range tt.deliveries {
					e.enqueue(fmt.Sprint("quick-", i), 30) // a worker without commits would run one at a time
					w := e.startDistant(c, brokerRoundTrip)
					<-died
					e.kill(w)
				}

				e.startDistant(c, brokerRoundTrip)
				e.await(time.Hour, "drained", e.drained)
				require.Len(e, e.deadLetters(), 1)
				require.Equal(e, 445+30*tt.deliveries, e.mem.Len())
			})
		})
	}
}

// startIsolating starts a worker, and returns as soon as it has n messages that are on their last
// delivery after a crash. setUp runs before they arrive.
func (e *env) startIsolating(prefix string, n int, setUp func()) *running {
	e.Helper()
	e.enqueue(prefix, n)

	client, err := e.client()
	require.NoError(e, err)
	crashing, err := client.NewReceiverForQueue("orders", nil)
	require.NoError(e, err)
	received, err := crashing.ReceiveMessages(e.Context(), n, nil)
	require.NoError(e, err)
	require.Len(e, received, n)
	require.NoError(e, client.Close(e.Context()))

	c := retryConfig(false)
	c.MaxDeliveryCount = 2
	w := e.start(c)
	e.enqueue("warm", 2*defaultSlots)
	e.awaitStored(10*time.Second, 2*defaultSlots)
	setUp()

	for e.ops(history.LockExpired) < n {
		time.Sleep(200 * time.Millisecond)
	}
	time.Sleep(100 * time.Millisecond)
	return w
}

func TestCrashIsolation_StopFinishesItsMessages(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{MaxDeliveryCount: 2}, func(e *env) {
		e.timeRuns()
		e.stop(e.startIsolating("quick", 40, func() {}))

		require.Empty(e, e.deadLetters())
		require.True(e, e.drained())
	})
}

// An unreadableStore fails the lookup with which a redelivery begins, while it is down.
type unreadableStore struct {
	storetest.Store

	down atomic.Bool
}

func (s *unreadableStore) Find(ctx context.Context, partition, documentID string) (worker.Record, error) {
	if s.down.Load() {
		return worker.Record{}, &worker.UnavailableError{Cause: context.DeadlineExceeded}
	}
	return s.Store.Find(ctx, partition, documentID)
}

func TestCrashIsolation_OutlastsAStoreOutage(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{MaxDeliveryCount: 2}, func(e *env) {
		e.timeRuns()
		store := &unreadableStore{Store: e.store.Store}
		e.store.Store = store
		e.startIsolating("slow", 4, func() { store.down.Store(true) })
		time.Sleep(2 * time.Second)
		store.down.Store(false)

		e.awaitStored(time.Minute, 2*defaultSlots+1)
		time.Sleep(3*slowRun - time.Second)
		require.False(e, e.drained(), "they ran together")
		e.await(time.Minute, "drained", e.drained)
	})
}

// The credit of a transfer that never arrives stays outstanding, so a call for one message asks the
// broker for nothing.
func TestReceive_LostTransferDoesNotStallABacklog(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		var runs atomic.Int64
		e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			return pausing(time.Duration(runs.Add(1))*quickRun)(ctx, m) // no two end together
		})
		e.startWarm(worker.Config{Concurrency: 4})
		e.faults.Add(fault.On(history.Lock).Times(1).After(fault.Action{Kind: fault.Silence}))
		e.enqueue("quick", 20)

		e.awaitStored(14*time.Second, 19)
	})
}
