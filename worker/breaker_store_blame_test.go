package worker_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
	"github.com/orderworker/orderworker/worker/storetest"
)

func rejectCommits(keys ...string) func(int, worker.Commit) *storetest.Fault {
	return func(_ int, c worker.Commit) *storetest.Fault {
		for _, key := range keys {
			if c.MessageID == key {
				return &storetest.Fault{
					Err: &worker.UncertainError{Reason: reason.NeverStorable, Refused: true, Cause: errors.New("400")},
				}
			}
		}
		return nil
	}
}

// Probes succeed, and there are too few messages for the failure count to indicate an outage.
func TestStoreBreaker_AllWritesRejectedIsOutage(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	for n := 1; n <= 3; n++ {
		t.Run(fmt.Sprintf("%d keys", n), func(t *testing.T) {
			bubble(t, servicebus.Queue{MaxDeliveryCount: 3, LockDuration: 30 * time.Second}, func(e *env) {
				e.send("before", `{"n":0}`)
				w := e.start(worker.Config{MaxDeliveryCount: 3, LockDuration: 30 * time.Second})
				e.await(time.Minute, "stored", e.drained)
				e.store.OnCommit(rejectCommits("k-1", "k-2", "k-3"))
				for i := range n {
					e.send(fmt.Sprintf("k-%d", i+1), `{"n":1}`)
				}

				for range 12 {
					e.send("before", `{"n":0}`) // a duplicate does not prove that writes work
					time.Sleep(30 * time.Minute)
				}

				require.Empty(e, e.deadLetters())
				require.ErrorContains(e, e.seen(worker.EventBreakerOpened)[0].Err,
					"passes health probes, but rejected a write")
				e.store.Up()
				e.await(time.Hour, "drained", e.drained)
				require.Equal(e, n+1, e.mem.Len())
				e.stop(w)
			})
		})
	}
}

func TestStoreBreaker_LoneRejectionIsPoison(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{MaxDeliveryCount: 3, LockDuration: 30 * time.Second}, func(e *env) {
		e.store.OnCommit(rejectCommits("bad"))
		e.send("bad", `{"n":1}`)
		w := e.start(worker.Config{MaxDeliveryCount: 3, LockDuration: 30 * time.Second})
		for i := range 120 {
			e.send(fmt.Sprintf("good-%d", i), `{"n":1}`)
			time.Sleep(time.Minute)
		}

		e.await(time.Hour, "drained", e.drained)
		require.Len(e, e.deadLetters(), 1)
		require.Equal(e, reason.NeverStorable, e.deadLetters()[0].DeadLetterReason)
		require.Equal(e, 120, e.mem.Len())
		e.stop(w)
	})
}

func TestStoreBreaker_RestartCostsOneDelivery(t *testing.T) {
	t.Parallel()

	for name, probeFails := range map[string]bool{"write probe fails": true, "write probe succeeds": false} {
		t.Run(name, func(t *testing.T) {
			bubble(t, servicebus.Queue{MaxDeliveryCount: 20, LockDuration: 30 * time.Second}, func(e *env) {
				hang := func(ctx context.Context) { <-ctx.Done() }
				e.store.OnCommit(func(int, worker.Commit) *storetest.Fault {
					return &storetest.Fault{Err: context.DeadlineExceeded, Before: hang}
				})

				if probeFails {
					e.store.OnReady(func(int) error {
						return &worker.UnavailableError{Cause: errors.New("no response")}
					})
				}

				e.sendOrders("o-", 10)
				for range 10 {
					w := e.start(worker.Config{MaxDeliveryCount: 20, LockDuration: 30 * time.Second})
					time.Sleep(15 * time.Second)
					e.stop(w)
				}

				total := 0
				for _, n := range e.deliveries() {
					total += n
				}

				if probeFails {
					require.Zero(e, total, "nothing is received until the write probe succeeds")
				}

				require.LessOrEqual(e, total, 10, "one delivery for each process")
				e.store.Up()
				w := e.start(worker.Config{MaxDeliveryCount: 20, LockDuration: 30 * time.Second})
				e.await(time.Hour, "drained", e.drained)
				require.Equal(e, 10, e.mem.Len())
				require.Empty(e, e.deadLetters())
				e.stop(w)
			})
		})
	}
}

func TestStoreBreaker_FirstCommitEndsTrial(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		release := make(chan struct{})
		e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			<-release
			return order(ctx, m)
		})

		e.sendOrders("o-", 40)
		w := e.start(worker.Config{})
		time.Sleep(900 * time.Millisecond) // not yet a slow run

		require.Equal(e, 1, w.Health().InFlight, "one trial message until the first commit")
		require.Equal(e, "trial", w.Health().Breaker)
		require.True(e, w.Health().Ready)

		close(release)
		e.await(time.Minute, "drained", e.drained)
		require.Equal(e, "closed", w.Health().Breaker)
		e.stop(w)
	})
}

// A message that never reaches the store must release its trial permit.
func TestStoreBreaker_WaitingMessageDoesNotBlockTrial(t *testing.T) {
	t.Parallel()

	for name, err := range map[string]error{
		"RetryAfter":     worker.RetryAfter(time.Hour, errors.New("downstream is unavailable")),
		"handler error":  errors.New("poison"),
		"slow rejection": nil,
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, servicebus.Queue{MaxDeliveryCount: 100}, func(e *env) {
				e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
					switch {
					case m.MessageID != "waits":
						return order(ctx, m)
					case err == nil:
						time.Sleep(5 * time.Second)
						return worker.Effects{}, worker.Reject("Never", errors.New("never"))
					}
					return worker.Effects{}, err
				})

				e.send("waits", `{"n":1}`)
				e.sendOrders("o-", 10)
				w := e.start(worker.Config{
					MaxDeliveryCount: 100,
					Retry:            worker.RetryConfig{Base: time.Minute, Max: time.Minute},
				})

				e.await(10*time.Second, "the others to be stored", func() bool { return e.mem.Len() == 10 })
				e.stop(w)
			})
		})
	}
}

func TestStoreBreaker_TrialBacksOff(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		var at []time.Time
		e.store.OnCommit(func(int, worker.Commit) *storetest.Fault {
			at = append(at, time.Now())
			return &storetest.Fault{Err: &worker.UnavailableError{Cause: errors.New("503")}}
		})

		e.send("m", `{"n":1}`)
		w := e.start(worker.Config{})
		e.await(time.Minute, "open", func() bool { return w.Health().Breaker == "open" })
		e.stop(w)

		for i := range at[1:] {
			require.NotEqual(e, at[i], at[i+1], "retried without backoff")
		}
	})
}

func TestStoreBreaker_ClosesWhileIdle(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		e.send("m", `{"n":1}`)
		w := e.start(worker.Config{})
		e.await(time.Minute, "stored", e.drained)
		e.store.Down(&worker.UnavailableError{Cause: errors.New("down")})
		e.await(5*time.Minute, "open", func() bool { return w.Health().Breaker == "open" })
		e.store.Up()
		e.await(5*time.Minute, "closed without traffic", func() bool { return w.Health().Breaker == "closed" })
		e.stop(w)
	})
}

func TestStoreBreaker_SlowRunStallsNoOther(t *testing.T) {
	t.Parallel()

	for name, tt := range map[string]struct{ sessions, outage, failedRead bool }{
		"after a start":           {},
		"in sessions":             {sessions: true},
		"after an outage":         {outage: true},
		"a rerun after a start":   {failedRead: true},
		"a rerun in sessions":     {failedRead: true, sessions: true},
		"a rerun after an outage": {failedRead: true, outage: true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, servicebus.Queue{RequiresSession: tt.sessions}, func(e *env) {
				var failed atomic.Bool
				e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
					if m.MessageID == "s0-0" && tt.failedRead && failed.CompareAndSwap(false, true) {
						return worker.Effects{}, &worker.UnavailableError{Cause: errors.New("read: 503")}
					}
					if m.MessageID == "s0-0" {
						return pausing(110*time.Second)(ctx, m)
					}
					return pausing(time.Second)(ctx, m)
				})

				c := worker.Config{Sessions: tt.sessions}
				if tt.outage {
					w := e.startWarm(c)
					e.store.Down(&worker.UnavailableError{Cause: errors.New("503")})
					e.await(5*time.Minute, "open", func() bool { return w.Health().Breaker == "open" })
					e.sendSessions(32, 1)
					e.store.Up()
					e.await(time.Minute, "probed", func() bool { return w.Health().Breaker != "open" })
				} else {
					e.sendSessions(32, 1)
					e.start(c)
				}

				e.awaitStored(15*time.Second, 31)
			})
		})
	}
}

func TestStoreBreaker_FewRejectedWritesAreNoLastingOutage(t *testing.T) {
	t.Parallel()

	for name, keys := range map[string][]string{"one": {"bad-0"}, "three": {"bad-0", "bad-1", "bad-2"}} {
		t.Run(name, func(t *testing.T) {
			bubble(t, servicebus.Queue{}, func(e *env) {
				e.store.OnCommit(rejectCommits(keys...))
				e.enqueue("bad", len(keys))
				w := e.start(worker.Config{})
				e.await(time.Minute, "an incident", func() bool { return e.count(worker.EventBreakerOpened) > 0 })
				require.Contains(e, w.Health().Problems[0].Detail, "sequence number 1")
				require.NotContains(e, w.Health().Problems[0].Detail, "paused")

				time.Sleep(15 * time.Minute)
				writes, incidents := e.store.Commits(), e.count(worker.EventBreakerOpened)
				time.Sleep(time.Hour)
				require.True(e, w.Health().Ready)
				require.Equal(e, incidents, e.count(worker.EventBreakerOpened))
				require.LessOrEqual(e, e.store.Commits()-writes, 15*len(keys))
				require.Len(e, w.Retries(), len(keys))
				require.Empty(e, e.deadLetters(), "the store may still be at fault")

				e.enqueue("good", 1)
				e.awaitStored(time.Second, 1)
				e.await(30*time.Minute, "drained", e.drained)
				require.Equal(e, reason.NeverStorable, e.deadLetters()[0].DeadLetterReason)
			})
		})
	}
}

func TestStoreBreaker_ManyRejectedWritesStayAnOutage(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		e.store.OnCommit(rejectCommits("bad-0", "bad-1", "bad-2", "bad-3", "bad-4", "bad-5"))
		e.enqueue("bad", 6)
		w := e.start(worker.Config{})

		time.Sleep(45 * time.Minute)
		require.Contains(e, unreadyParts(w.Health()), "store")
		require.Equal(e, 1, e.count(worker.EventBreakerOpened))
	})
}

func TestStoreBreaker_RejectedWriteOnQuietQueueIsPoisonAfterADay(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		c := retryConfig(false)
		e.store.OnCommit(rejectCommits("bad-0"))
		e.enqueue("bad", 1)
		w := e.start(c)
		time.Sleep(12 * time.Hour)
		e.stop(w)
		w = e.start(c)

		time.Sleep(12*time.Hour - time.Minute)
		require.Empty(e, e.deadLetters())

		time.Sleep(3 * time.Hour)
		require.Len(e, e.deadLetters(), 1)
		require.Equal(e, reason.NeverStorable, e.deadLetters()[0].DeadLetterReason)
		require.True(e, w.Health().Ready)
	})
}
