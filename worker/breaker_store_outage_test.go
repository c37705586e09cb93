package worker_test

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/storetest"
)

func TestStoreOutage_LosesNoMessage(t *testing.T) {
	unavailable := func(after time.Duration) error {
		return &worker.UnavailableError{Cause: errors.New("service unavailable"), RetryAfter: after}
	}

	const probesSucceed = "writes fail but probes succeed"
	tests := []struct {
		name    string
		outage  func(e *env)
		kind    worker.Cause
		backlog int
	}{
		{
			"Retry-After of one second",
			func(e *env) { e.store.Down(unavailable(time.Second)) },
			worker.CauseUnavailable,
			1000,
		},
		{
			"Retry-After of one minute",
			func(e *env) { e.store.Down(unavailable(time.Minute)) },
			worker.CauseUnavailable,
			100,
		},
		{"no Retry-After", func(e *env) { e.store.Down(unavailable(0)) }, worker.CauseUnavailable, 100},
		{probesSucceed, func(e *env) {
			e.store.OnCommit(func(int, worker.Commit) *storetest.Fault { return &storetest.Fault{Err: unavailable(0)} })
		}, worker.CauseUnavailable, 100},
		{"calls hang until their context ends", func(e *env) {
			e.store.OnCommit(func(int, worker.Commit) *storetest.Fault {
				return &storetest.Fault{
					Err:    context.DeadlineExceeded,
					Before: func(ctx context.Context) { <-ctx.Done() },
				}
			})
			e.store.OnReady(func(int) error { return unavailable(0) })
		}, worker.CauseUnavailable, 100},
		{"unclassified error", func(e *env) { e.store.Down(errors.New("surprise")) }, worker.CauseUnavailable, 100},
		{"missing permission", func(e *env) {
			e.store.Down(&worker.MisconfiguredError{Cause: errors.New("forbidden"), Fix: "Give the identity its role."})
		}, worker.CauseMisconfigured, 100},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, servicebus.Queue{MaxDeliveryCount: 10, LockDuration: 30 * time.Second}, func(e *env) {
				w := e.start(worker.Config{
					LockDuration: 30 * time.Second,
					Breaker:      worker.BreakerConfig{ProbeMax: 30 * time.Second},
				})

				e.await(time.Minute, "ready", func() bool { return w.Health().Ready })
				tt.outage(e)
				e.sendOrders("o-", tt.backlog)
				time.Sleep(2 * time.Minute)

				require.Equal(e, 503, probeStatus(w, "/readyz"), "readiness reports the outage")
				require.Equal(e, 200, probeStatus(w, "/livez"), "a restart would not help")
				require.Equal(e, []string{"store"}, unreadyParts(w.Health()))

				// Each successful probe starts a trial, and their jitter decides how many there have been.
				before, held := runtime.NumGoroutine(), w.Health().InFlight
				if tt.name != probesSucceed {
					require.LessOrEqual(e, held, 16)
				}
				time.Sleep(28 * time.Minute)
				require.Equal(e, 503, probeStatus(w, "/readyz"))

				// Trial messages add at most one held message per slot.
				require.LessOrEqual(e, w.Health().InFlight, 2*16)
				require.LessOrEqual(e, runtime.NumGoroutine(), before+4*16, "goroutine leak")
				require.Equal(e, tt.kind, e.seen(worker.EventBreakerOpened)[0].Cause)
				probes := e.store.Probes() + e.store.Commits()
				require.Less(e, probes, 400, "store requests must back off")

				e.store.Up()
				e.await(3*time.Minute, "drained", e.drained)
				require.Equal(e, 200, probeStatus(w, "/readyz"))
				require.Equal(e, tt.backlog, e.mem.Len())
				require.Empty(e, e.deadLetters())
				require.LessOrEqual(e, e.maxDeliveries(), 3)
				require.Len(e, e.logs.lines("breaker_opened"), 1, "one log line per incident")
				require.Len(e, e.logs.lines("breaker_closed"), 1)
				require.Len(e, e.logs.lines("not_ready"), 1)
				e.stop(w)
			})
		})
	}
}

func TestStoreOutage_HoldsLastDelivery(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{MaxDeliveryCount: 1, LockDuration: 30 * time.Second}, func(e *env) {
		e.store.Down(&worker.UnavailableError{Cause: errors.New("down")})
		e.store.OnReady(func(n int) error {
			if n == 1 {
				return nil // let the worker start receiving
			}
			return &worker.UnavailableError{Cause: errors.New("down")}
		})

		e.sendOrders("o-", 20)
		w := e.start(worker.Config{MaxDeliveryCount: 1, LockDuration: 30 * time.Second})
		time.Sleep(time.Hour)

		require.Empty(e, e.deadLetters())
		require.Positive(e, w.Health().Held)
		e.store.Up()
		e.await(3*time.Minute, "drained", e.drained)

		require.Equal(e, 20, e.mem.Len())
		require.Equal(e, 1, e.maxDeliveries())
		e.stop(w)
	})
}

func TestStoreBreaker_IgnoresPoisonMessages(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{MaxDeliveryCount: 2}, func(e *env) {
		e.store.OnCommit(func(n int, c worker.Commit) *storetest.Fault {
			switch n % 3 {
			case 0:
				return &storetest.Fault{Err: &worker.UnstorableError{Reason: "NeverStorable", Detail: "too deep"}}
			case 1:
				return &storetest.Fault{Err: &worker.UncertainError{Reason: "ConflictUnread", Detail: "nothing there"}}
			}
			return &storetest.Fault{Panic: "nil map"}
		})

		e.sendOrders("bad-", 100)
		for range 20 {
			e.send("unreadable", "not json")
		}

		w := e.start(worker.Config{MaxDeliveryCount: 2})
		e.await(time.Hour, "drained", e.drained)
		require.Len(e, e.deadLetters(), 120)
		require.Zero(e, e.count(worker.EventBreakerOpened))
		require.True(e, w.Health().Ready)
		e.stop(w)
	})
}

func TestStoreOutage_AtStartup(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		e.store.OnReady(func(n int) error {
			if n <= 4 {
				return &worker.MisconfiguredError{Cause: errors.New("forbidden"), Fix: "Give the identity its role."}
			}
			return nil
		})

		e.sendOrders("o-", 10)
		w := e.start(worker.Config{})
		time.Sleep(time.Second)

		require.Zero(e, e.ops(history.Lock), "nothing is received until the store is ready")
		require.False(e, w.Health().Ready)
		e.await(5*time.Minute, "drained", e.drained)

		require.True(e, w.Health().Ready)
		require.Equal(e, 1, e.maxDeliveries())
		require.Len(e, e.logs.lines("breaker_opened"), 1)
		e.stop(w)
	})
}

func TestStoreOutage_AbandonsOnceAfterHoldFor(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		w := e.startWarm(worker.Config{Retry: worker.RetryConfig{HoldFor: 5 * time.Minute}})
		e.await(time.Minute, "ready", func() bool { return w.Health().Ready })
		e.store.Down(&worker.UnavailableError{Cause: errors.New("down")})
		e.sendOrders("o-", 5)
		time.Sleep(time.Hour)

		require.Equal(e, 5, e.counts().Active, "available to other workers")
		require.Equal(e, 5, e.ops(history.Abandon))
		require.Equal(e, 1, e.maxDeliveries())
		require.Zero(e, w.Health().InFlight)

		e.store.Up()
		e.await(time.Minute, "drained", e.drained)
		require.Equal(e, 2, e.maxDeliveries())
		e.stop(w)
	})
}

func TestStoreOutage_WithdrawsLinkCredit(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		down := &worker.UnavailableError{Cause: errors.New("down")}
		w := e.startWarm(worker.Config{})
		e.await(time.Minute, "ready", func() bool { return w.Health().Ready })
		e.store.Down(down)
		e.sendOrders("a-", 5) // leaves eleven of sixteen credits outstanding
		e.await(10*time.Minute, "open", func() bool { return w.Health().Breaker == "open" })
		time.Sleep(time.Minute)

		before := e.history.Count(func(ev history.Event) bool {
			return ev.Op == history.Lock || ev.Op == history.Release
		})

		e.sendOrders("b-", 100)
		time.Sleep(5 * time.Minute)
		after := e.history.Count(func(ev history.Event) bool {
			return ev.Op == history.Lock || ev.Op == history.Release
		})
		require.Equal(e, before, after, "a paused worker gets no deliveries")
		require.Equal(e, 100, e.counts().Active)

		e.store.Up()
		e.await(5*time.Minute, "drained", e.drained)
		e.stop(w)
	})
}

func TestStoreOutage_KeepsLocksAcrossReconnect(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{LockDuration: 30 * time.Second}, func(e *env) {
		w := e.start(worker.Config{LockDuration: 30 * time.Second})
		e.await(time.Minute, "ready", func() bool { return w.Health().Ready })
		e.store.Down(&worker.UnavailableError{Cause: errors.New("down")})
		e.sendAll(&azservicebus.Message{MessageID: new("m"), Body: []byte(`{}`)})
		time.Sleep(5 * time.Minute)

		require.Equal(e, 1, e.counts().Locked)
		require.Equal(e, 1, e.maxDeliveries())
		e.store.Up()
		e.await(5*time.Minute, "drained", e.drained)
		require.Equal(e, 1, e.maxDeliveries())
		e.stop(w)
	})
}

func TestStoreProbe_DetectsOutageWhileIdle(t *testing.T) {
	t.Parallel()

	tests := []struct {
		name  string
		err   error
		cause worker.Cause
	}{
		{"unreachable", &worker.UnavailableError{Cause: errors.New("connection refused")}, worker.CauseUnavailable},
		{
			"permission revoked",
			&worker.MisconfiguredError{Cause: errors.New("forbidden"), Fix: "Give the identity its role."},
			worker.CauseMisconfigured,
		},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, servicebus.Queue{}, func(e *env) {
				w := e.start(worker.Config{})
				e.await(time.Minute, "ready", func() bool { return w.Health().Ready })
				time.Sleep(10 * time.Minute)
				require.Equal(e, 200, probeStatus(w, "/readyz"))

				e.store.Down(tt.err)
				e.await(time.Minute, "not ready", func() bool { return probeStatus(w, "/readyz") == 503 })
				time.Sleep(time.Hour)

				require.Equal(e, []string{"store"}, unreadyParts(w.Health()))
				require.Len(e, e.logs.lines("not_ready"), 1, "one log line per incident")
				opened := e.logs.lines("breaker_opened")
				require.Len(e, opened, 1)
				require.Equal(e, tt.cause.String(), opened[0]["cause"])

				e.store.Up()
				e.await(2*time.Minute, "ready again", func() bool { return w.Health().Ready })
				e.stop(w)
			})
		})
	}
}

func TestStoreProbe_ToleratesSingleFailures(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		e.store.OnReady(func(n int) error {
			if n%5 == 0 {
				return &worker.UnavailableError{Cause: errors.New("a reset connection")}
			}
			return nil
		})

		w := e.start(worker.Config{})
		e.await(time.Minute, "ready", func() bool { return w.Health().Ready })
		before := e.store.Probes()
		time.Sleep(time.Hour)

		require.InDelta(e, 140, e.store.Probes()-before, 60, "every 20 to 40 seconds, and once more after a failure")
		require.Zero(e, e.count(worker.EventBreakerOpened))
		require.Equal(e, 200, probeStatus(w, "/readyz"))
		e.stop(w)
	})
}

func TestStoreProbe_SkippedUnderLoad(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		w := e.start(worker.Config{})
		e.await(time.Minute, "ready", func() bool { return w.Health().Ready })
		before := e.store.Probes()
		for range 60 {
			e.sendOrders(time.Now().Format("150405-"), 1)
			time.Sleep(10 * time.Second)
		}

		require.Equal(e, before, e.store.Probes(), "commits make probes unnecessary")
		e.stop(w)
	})
}
