package worker_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

var (
	errNoTaxRate = errors.New("no tax rate")
	errPayments  = worker.Unavailable("payments", errors.New("503"))
)

// A flaky handler returns err for message IDs that start with "bad", until it is fixed. It ignores
// those that start with "noise".
type flaky struct {
	err   error
	fixed atomic.Bool
	runs  atomic.Int64
}

func (f *flaky) Handle(ctx context.Context, m worker.Message) (worker.Effects, error) {
	f.runs.Add(1)
	switch {
	case strings.HasPrefix(m.MessageID, "noise"):
		return worker.Ignore("Noise"), nil
	case strings.HasPrefix(m.MessageID, "bad") && !f.fixed.Load():
		return worker.Effects{}, f.err
	}
	return order(ctx, m)
}

func (e *env) failBadWith(err error) *flaky {
	f := &flaky{err: err}
	e.handler = f
	e.ignored = func(id string) bool { return strings.HasPrefix(id, "noise") }
	return f
}

// retryConfig returns the default settings, with or without deferral.
func retryConfig(deferral bool) worker.Config {
	c := withDefaultSpread(worker.Config{Logger: slog.New(slog.DiscardHandler)})
	c.Retry.Defer = deferral
	return c
}

func withAndWithoutDeferral(t *testing.T, f func(*env, worker.Config)) {
	t.Helper()
	for _, deferral := range []bool{false, true} {
		t.Run(fmt.Sprint("defer=", deferral), func(t *testing.T) {
			bubble(t, servicebus.Queue{}, func(e *env) { f(e, retryConfig(deferral)) })
		})
	}
}

func (e *env) awaitStored(within time.Duration, n int) {
	e.Helper()
	e.await(within, fmt.Sprint(n, " stored"), func() bool { return e.mem.Len() == n })
}

// enqueue adds n messages directly to the broker.
func (e *env) enqueue(prefix string, n int) {
	for i := range n {
		sendRaw(e, e.broker, fmt.Sprint(prefix, "-", i), `{"n":1}`)
	}
}

func TestRetry_FailuresDoNotDelayHealthyMessages(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	for name, tt := range map[string]struct {
		n   int
		err error
	}{
		"poison":      {600, errNoTaxRate},
		"RetryAfter":  {40, worker.RetryAfter(time.Minute, errNoTaxRate)},
		"Unavailable": {100, errPayments},
	} {
		t.Run(name, func(t *testing.T) {
			withAndWithoutDeferral(t, func(e *env, c worker.Config) {
				e.failBadWith(tt.err)
				e.enqueue("bad", tt.n)
				e.enqueue("good", 1)
				w := e.start(c)
				e.awaitStored(10*time.Second, 1)

				time.Sleep(time.Minute)
				e.stop(w)
				e.start(c)
				e.enqueue("after-restart", 1)
				e.awaitStored(10*time.Second, 2)
				require.Empty(e, e.deadLetters())
			})
		})
	}
}

// The flood is several times what the replicas may keep locked. Their limits are an eighth of the
// defaults, so it stands for 10,000 messages.
func TestRetry_FloodOfPoisonMessages(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	// Each delivery repeats the same cycle, so four keep the simulation affordable.
	bubble(t, servicebus.Queue{MaxDeliveryCount: 4}, func(e *env) {
		e.failBadWith(errNoTaxRate)
		for i := range 250 {
			e.enqueue(fmt.Sprint("bad", i), 5)
			e.enqueue(fmt.Sprint("good", i), 1)
		}

		var overfull atomic.Int64
		c := retryConfig(true)
		c.MaxDeliveryCount = 4
		c.Concurrency = 2
		c.Retry.MaxLocked = 250
		c.RateLimit = 25 // so the restart falls in the middle
		c.Observer = worker.ObserverFunc(func(ev worker.Event) {
			if ev.InFlight > 75 {
				overfull.Store(int64(ev.InFlight))
			}
		})

		first := e.start(c)
		e.start(c)
		e.start(c)
		time.Sleep(10 * time.Second)
		e.stop(first)
		e.start(c)

		// The first replica may have deferred the whole flood as an outage, and made every commit since.
		// Only another commit tells the others that the route works. They must then wake the healthy
		// messages, which are not due for ten minutes.
		e.enqueue("next", 1)
		e.awaitStored(8*time.Minute, 251)

		for i := 0; !e.drained(); i++ {
			require.Less(e, i, 30, "%+v", e.counts())
			e.enqueue(fmt.Sprint("later", i), 1)
			time.Sleep(5 * time.Minute)
		}

		require.Zero(e, overfull.Load(), "messages in memory")
		dead := e.deadLetters()
		require.Len(e, dead, 1250)
		for _, m := range dead {
			require.Contains(e, m.DeadLetterErrorDescription, "no tax rate")
		}
	})
}

func TestRetry_PoisonIsDeadLetteredAfterSpread(t *testing.T) {
	t.Parallel()

	withAndWithoutDeferral(t, func(e *env, c worker.Config) {
		f := e.failBadWith(errNoTaxRate)
		e.enqueue("bad", 1)
		w := e.start(c)

		time.Sleep(115 * time.Minute)
		require.Len(e, w.Retries(), 1)
		require.Contains(e, w.Retries()[0].Detail, "no tax rate")
		require.Equal(e, c.Retry.Defer, e.counts().Deferred == 1)
		require.Greater(e, e.count(worker.EventRetriesWaiting), 110)

		time.Sleep(10 * time.Minute)
		require.Equal(e, reason.HandlerError, e.deadLetters()[0].DeadLetterReason)
		require.EqualValues(e, 40, f.runs.Load())
		require.Empty(e, w.Retries())
	})
}

func TestOutage_IsTrackedPerRoute(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	withAndWithoutDeferral(t, func(e *env, c worker.Config) {
		f := &flaky{err: errNoTaxRate}
		byPrefix := func(m worker.Message) string { return m.MessageID[:3] }
		e.handler = worker.Route(byPrefix, map[string]worker.Handler{"bad": f, "oth": f}, worker.RejectUnknown)
		e.enqueue("bad", 20)
		e.start(c)

		for i := range 3 {
			e.enqueue(fmt.Sprint("other", i), 1)
			e.awaitStored(10*time.Second, i+1)
			time.Sleep(time.Hour)
		}

		f.fixed.Store(true)
		e.awaitStored(time.Minute, 23)
		require.Equal(e, "bad", e.seen(worker.EventHandlerOutage)[0].Reason)
	})
}

func TestOutage_NotEndedByIgnoredMessages(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	withAndWithoutDeferral(t, func(e *env, c worker.Config) {
		f := e.failBadWith(errNoTaxRate)
		for i := range 1000 {
			e.enqueue(fmt.Sprint("bad", i), 1)
			e.enqueue(fmt.Sprint("noise", i), 1)
		}

		e.start(c)
		time.Sleep(15 * time.Minute)
		require.Zero(e, e.count(worker.EventHandlerRecovered))

		f.fixed.Store(true)
		e.awaitStored(time.Minute, 1000)
	})
}

func TestOutage_SurvivesTenRestarts(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	for _, err := range []error{errNoTaxRate, errPayments} {
		for _, every := range []time.Duration{time.Second, time.Minute, 20 * time.Minute} {
			t.Run(fmt.Sprint(err, every), func(t *testing.T) {
				bubble(t, servicebus.Queue{}, func(e *env) {
					f := e.failBadWith(err)
					e.enqueue("bad", 12)
					for range 10 {
						w := e.start(retryConfig(true))
						time.Sleep(every)
						e.stop(w)
					}

					f.fixed.Store(true)
					e.start(retryConfig(true))
					e.awaitStored(time.Minute, 12)
				})
			})
		}
	}
}

func TestOutage_DeclaredHasNoTimeLimit(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	withAndWithoutDeferral(t, func(e *env, c worker.Config) {
		f := e.failBadWith(errPayments)
		e.enqueue("bad", 3)
		w := e.start(c)

		time.Sleep(27 * time.Hour)
		require.Equal(e, 503, probeStatus(w, "/readyz"))
		require.Equal(e, 200, probeStatus(w, "/readyz?latch"))

		f.fixed.Store(true)
		e.awaitStored(time.Minute, 3)
		require.Equal(e, 1, e.maxDeliveries())
		require.LessOrEqual(e, e.ops(history.ReceiveDeferred), 3, "probes keep their locks")
		require.True(e, w.Health().Ready)
	})
}

func TestOutage_SuspectedEndsAfterADay(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	withAndWithoutDeferral(t, func(e *env, c worker.Config) {
		e.failBadWith(errNoTaxRate)
		e.enqueue("bad", 10)
		w := e.start(c)

		time.Sleep(23 * time.Hour)
		require.Empty(e, e.deadLetters())

		time.Sleep(4 * time.Hour)
		require.Len(e, e.deadLetters(), 10)
		require.True(e, w.Health().Ready)
	})
}

func TestRetry_LargeBodyIsFetchedAgainWithoutADelivery(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		body := fmt.Sprintf(`{"text":%q}`, strings.Repeat("x", 100<<10))
		var bodies []string
		e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			bodies = append(bodies, string(m.Body))
			if len(bodies) < 3 {
				return worker.Effects{}, worker.RetryAfter(time.Minute, errNoTaxRate)
			}
			return order(ctx, m)
		})

		e.send("large", body)
		e.start(retryConfig(false))
		e.await(3*time.Minute, "drained", e.drained)
		require.Equal(e, []string{body, body, body}, bodies)
		require.Equal(e, 1, e.maxDeliveries())
	})
}

func TestRetry_MaxLockedPausesReceiving(t *testing.T) {
	t.Parallel()

	withAndWithoutDeferral(t, func(e *env, c worker.Config) {
		f := e.failBadWith(errPayments)
		e.enqueue("bad", 100)
		c.Retry.MaxLocked = 20
		w := e.start(c)

		time.Sleep(5 * time.Minute)
		require.LessOrEqual(e, w.Health().InFlight, 20+16)
		require.Equal(e, !c.Retry.Defer, len(unreadyParts(w.Health())) == 2, "%v", unreadyParts(w.Health()))

		f.fixed.Store(true)
		e.awaitStored(time.Minute, 100)
	})
}

func TestRetryNow_EndsTheWait(t *testing.T) {
	t.Parallel()

	withAndWithoutDeferral(t, func(e *env, c worker.Config) {
		f := e.failBadWith(worker.RetryAfter(time.Hour, errNoTaxRate))
		e.enqueue("bad", 3)
		w := e.start(c)
		time.Sleep(time.Minute)
		f.fixed.Store(true)

		require.Equal(e, 1, w.RetryNow(2, 99))
		e.awaitStored(time.Second, 1)
		require.Equal(e, 2, w.RetryNow())
		e.awaitStored(time.Second, 3)
	})
}

func TestRateLimit_CoversNewMessagesAndRetries(t *testing.T) {
	t.Parallel()

	withAndWithoutDeferral(t, func(e *env, c worker.Config) {
		f := e.failBadWith(errNoTaxRate)
		e.enqueue("bad", 5)
		e.enqueue("good", 200)
		c.RateLimit = 5
		w := e.start(c)

		time.Sleep(20 * time.Second)
		require.InDelta(e, 100, f.runs.Load(), 2)
		require.LessOrEqual(e, w.Health().InFlight, 5+16)
	})
}

func TestDefer_AnotherReplicaTakesOver(t *testing.T) {
	t.Parallel()

	withAndWithoutDeferral(t, func(e *env, c worker.Config) {
		f := e.failBadWith(worker.RetryAfter(5*time.Minute, errNoTaxRate))
		e.enqueue("bad", 120)
		w := e.start(retryConfig(true))
		time.Sleep(time.Second)
		require.Equal(e, 120, e.counts().Deferred)

		e.kill(w)
		f.fixed.Store(true)
		e.start(c)
		e.start(c)
		time.Sleep(4 * time.Minute)
		require.Zero(e, e.mem.Len(), "not before they are due")

		e.awaitStored(2*time.Minute, 120)
		require.Equal(e, 120, e.ops(history.ReceiveDeferred))
	})
}

func TestDefer_LeavesForeignDeferralsAlone(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		e.enqueue("foreign", 1)
		client, err := e.client()
		require.NoError(e, err)
		defer client.Close(e.Context())

		r, err := client.NewReceiverForQueue("orders", nil)
		require.NoError(e, err)
		m, err := r.ReceiveMessages(e.Context(), 1, nil)
		require.NoError(e, err)
		require.NoError(e, r.DeferMessage(e.Context(), m[0], nil))
		require.ErrorContains(e, worker.RetryDeferred(e.Context(), r, 1, 10), "not deferred by a worker")

		e.start(retryConfig(true))
		time.Sleep(5 * time.Minute)
		require.Zero(e, e.ops(history.ReceiveDeferred))
	})
}

func TestDefer_NeverPastExpiry(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		f := e.failBadWith(errPayments)
		e.sendAll(
			&azservicebus.Message{MessageID: new("bad-0"), Body: []byte(`{}`), TimeToLive: new(8 * time.Minute)},
			&azservicebus.Message{MessageID: new("bad-1"), Body: []byte(`{}`), TimeToLive: new(8 * time.Minute)},
		)

		e.start(retryConfig(true))
		time.Sleep(time.Hour)
		f.fixed.Store(true)
		e.awaitStored(time.Minute, 2)
	})
}

// A commitFault fails every commit of a store that otherwise works.
type commitFault struct {
	worker.Store
	fail func(context.Context) error
}

func (s commitFault) Commit(ctx context.Context, _ worker.Commit) (worker.Outcome, error) {
	return worker.Outcome{}, s.fail(ctx)
}

// runFor runs a worker over s and returns its health just before it stops.
func (e *env) runFor(d time.Duration, c worker.Config, s worker.Store) worker.Health {
	w, err := worker.New(c, worker.NewBroker(e.client, "orders"), s, e.handler)
	require.NoError(e, err)

	health := make(chan worker.Health, 1)
	ctx, stop := context.WithCancel(e.Context())
	time.AfterFunc(d, func() {
		health <- w.Health()
		stop()
	})

	require.NoError(e, w.Run(ctx))
	return <-health
}

func TestRetry_UnreadableConflictIsNotAnOutage(t *testing.T) {
	t.Parallel()

	withAndWithoutDeferral(t, func(e *env, c worker.Config) {
		e.enqueue("lone", 1)
		health := e.runFor(125*time.Minute, c, commitFault{e.store, func(context.Context) error {
			return &worker.UncertainError{Reason: reason.ConflictUnread, Refused: true}
		}})

		require.True(e, health.Ready)
		require.Equal(e, reason.ConflictUnread, e.deadLetters()[0].DeadLetterReason)
	})
}

func TestRetry_TenRestartsOverASlowStore(t *testing.T) {
	t.Parallel()

	for _, tt := range []struct {
		every    time.Duration
		deferral bool
	}{{5 * time.Second, false}, {30 * time.Second, false}, {5 * time.Second, true}, {5 * time.Minute, true}} {
		t.Run(fmt.Sprint(tt.every, tt.deferral), func(t *testing.T) {
			bubble(t, servicebus.Queue{}, func(e *env) {
				c := retryConfig(tt.deferral)
				e.enqueue("order", 10)
				for range 10 {
					e.runFor(tt.every, c, commitFault{e.store, func(ctx context.Context) error {
						<-ctx.Done()
						return ctx.Err()
					}})
				}

				require.Empty(e, e.deadLetters())
				e.start(c)
				e.awaitStored(35*time.Minute, 10)
			})
		})
	}
}
