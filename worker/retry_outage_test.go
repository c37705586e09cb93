package worker_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
)

// A provider is a handler whose downstream service can go down.
type provider struct {
	mu    sync.Mutex
	down  bool
	slow  bool // it times out instead of failing
	calls []time.Time
	bad   func(id string) bool
}

func (p *provider) setDown(down bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = down
}

func (p *provider) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.calls)
}

// Handle implements [worker.Handler].
func (p *provider) Handle(ctx context.Context, m worker.Message) (worker.Effects, error) {
	p.mu.Lock()
	p.calls = append(p.calls, time.Now())
	down, slow := p.down, p.slow
	p.mu.Unlock()

	switch {
	case down && slow:
		<-ctx.Done()
		return worker.Effects{}, ctx.Err()
	case down:
		return worker.Effects{}, errors.New("payment provider: 503")
	case p.bad != nil && p.bad(m.MessageID):
		return worker.Effects{}, errors.New("no tax rate for this customer")
	}

	return order(ctx, m)
}

func withDefaultSpread(c worker.Config) worker.Config {
	c.Retry.Spread = 2 * time.Hour
	return c
}

func TestOutage_OneHourDeadLettersNothing(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	for _, tt := range []struct {
		name     string
		slow     bool
		workers  int
		fresh    bool
		deferral bool
		messages int
	}{
		{name: "errors", workers: 1, messages: 1000},
		{name: "errors with deferral", workers: 2, deferral: true, messages: 1000},
		{name: "timeouts", slow: true, workers: 1, messages: 100},
		{name: "two replicas", workers: 2, messages: 100},
		{name: "from the start", workers: 1, fresh: true, messages: 100},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, servicebus.Queue{DefaultMessageTimeToLive: servicebus.Forever}, func(e *env) {
				p := &provider{slow: tt.slow, down: tt.fresh}
				e.handler = p
				var all []*running
				for range tt.workers {
					w := e.start(withDefaultSpread(worker.Config{Retry: worker.RetryConfig{Defer: tt.deferral}}))
					if !tt.fresh {
						e.sendOrders(fmt.Sprintf("first-%d-", len(all)), 40)
						e.await(5*time.Minute, "warmed up", e.drained)
					}
					all = append(all, w)
				}

				stored := e.mem.Len()
				p.setDown(true)
				e.sendOrders("o-", tt.messages)
				time.Sleep(61 * time.Minute) // between two rounds of retries, which come every HoldFor
				require.Equal(e, stored, e.mem.Len())

				for _, w := range all {
					require.Equal(e, []string{"handler"}, unreadyParts(w.Health()), "only the handler is unready")
					require.Equal(e, 200, probeStatus(w, "/livez"))
				}

				require.Empty(e, e.deadLetters())
				require.Len(e, e.logs.lines("handler_outage"), tt.workers, "one log line per incident")
				require.LessOrEqual(e, e.maxDeliveries(), 5)

				before := p.count()
				time.Sleep(10 * time.Minute)
				require.Less(e, p.count()-before, 60*tt.workers+tt.messages, "probes, and one run per message")

				p.setDown(false)
				e.await(20*time.Minute, "drained", e.drained)
				require.Equal(e, stored+tt.messages, e.mem.Len())
				require.Empty(e, e.deadLetters())

				for _, w := range all {
					e.await(time.Minute, "ready", func() bool { return w.Health().Ready })
					e.stop(w)
				}
				require.Len(e, e.logs.lines("handler_recovered"), tt.workers)
			})
		})
	}
}

func TestRetry_PoisonAmongHealthyTraffic(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{DefaultMessageTimeToLive: servicebus.Forever}, func(e *env) {
		e.handler = &provider{bad: func(id string) bool { return id == "poison" }}
		w := e.startWarm(withDefaultSpread(worker.Config{}))
		e.send("poison", `{"n":1}`)

		for i := range 130 {
			e.sendOrders(fmt.Sprintf("o-%d-", i), 3)
			time.Sleep(time.Minute)
			if i == 90 {
				require.Empty(e, e.deadLetters(), "the retry spread has not elapsed")
			}
		}

		e.await(time.Minute, "drained", e.drained)
		require.Len(e, e.deadLetters(), 1)
		require.Equal(e, "HandlerError", e.deadLetters()[0].DeadLetterReason)
		require.Contains(e, e.deadLetters()[0].DeadLetterErrorDescription, "no tax rate")
		require.Equal(e, 391-1, e.mem.Len())
		require.Empty(e, e.logs.lines("handler_outage"))
		require.True(e, w.Health().Ready)
		e.stop(w)
	})
}

func TestRetry_ManyPoisonAmongHealthyTraffic(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	bubble(t, servicebus.Queue{DefaultMessageTimeToLive: servicebus.Forever}, func(e *env) {
		e.handler = &provider{bad: func(id string) bool { return strings.HasPrefix(id, "bad") }}
		w := e.startWarm(withDefaultSpread(worker.Config{}))
		for i := range 50 {
			e.sendOrders(fmt.Sprintf("bad-%d-", i), 1)
			e.sendOrders(fmt.Sprintf("good-%d-", i), 1)
		}

		e.await(2*time.Minute, "healthy messages stored", func() bool { return e.mem.Len() == 50 })
		e.sendOrders("later-", 20)
		e.await(time.Minute, "later messages stored", func() bool { return e.mem.Len() == 70 })

		for i := 0; !e.drained(); i++ { // healthy traffic continues
			e.sendOrders(fmt.Sprintf("more-%d-", i), 2)
			time.Sleep(time.Minute)
			require.Less(e, i, 240)
		}

		require.Len(e, e.deadLetters(), 50)
		for _, d := range e.deadLetters() {
			require.Equal(e, "HandlerError", d.DeadLetterReason)
		}

		e.stop(w)
	})
}

func TestRetry_PoisonAtHeadOfQueue(t *testing.T) {
	t.Parallel()

	for _, n := range []int{20, 50, 150} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			bubble(t, servicebus.Queue{DefaultMessageTimeToLive: servicebus.Forever}, func(e *env) {
				e.handler = &provider{bad: func(id string) bool { return strings.HasPrefix(id, "bad") }}
				w := e.startWarm(withDefaultSpread(worker.Config{}))
				e.sendOrders("bad-", n)
				e.sendOrders("good-", 50)
				e.await(10*time.Second, "healthy messages stored", func() bool { return e.mem.Len() == 50 })
				e.stop(w)
			})
		})
	}
}

func TestSession_PoisonAtHeadOfQueue(t *testing.T) {
	t.Parallel()

	bubble(t, sessionQueue(), func(e *env) {
		e.handler = &provider{bad: func(id string) bool { return strings.HasPrefix(id, "bad") }}
		var all []*azservicebus.Message
		for i := range 45 {
			id := fmt.Sprintf("good-%d", i)
			if i < 15 {
				id = fmt.Sprintf("bad-%d", i)
			}
			all = append(all, &azservicebus.Message{MessageID: &id, SessionID: &id, Body: []byte(`{}`)})
		}

		e.sendAll(all...)
		c := sessionConfig()
		c.Concurrency = 16
		w := e.start(withDefaultSpread(c))
		e.await(10*time.Minute, "healthy messages stored", func() bool { return e.mem.Len() == 30 })
		e.stop(w)
	})
}

func TestOutage_NotCausedByRejectionsOrPanics(t *testing.T) {
	t.Parallel()

	for name, h := range map[string]worker.HandlerFunc{
		"rejections": func(context.Context, worker.Message) (worker.Effects, error) {
			return worker.Effects{}, worker.Reject("Never", errors.New("never"))
		},
		"panics": func(context.Context, worker.Message) (worker.Effects, error) { panic("boom") },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, servicebus.Queue{}, func(e *env) {
				e.handler = h
				w := e.start(worker.Config{Retry: worker.RetryConfig{Spread: time.Second}})
				e.sendOrders("o-", 40)
				e.await(time.Hour, "drained", e.drained)
				require.Len(e, e.deadLetters(), 40)
				require.Empty(e, e.logs.lines("handler_outage"))
				e.stop(w)
			})
		})
	}
}

func TestOutage_LastDeliveriesSurvive(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	bubble(t, servicebus.Queue{MaxDeliveryCount: 2, DefaultMessageTimeToLive: servicebus.Forever}, func(e *env) {
		p := &provider{down: true}
		e.handler = p
		e.sendOrders("o-", 40)
		w := e.start(worker.Config{MaxDeliveryCount: 2, Retry: worker.RetryConfig{Spread: time.Minute}})
		time.Sleep(3 * time.Hour)
		require.Empty(e, e.deadLetters())

		p.setDown(false)
		e.await(time.Hour, "drained", e.drained)
		require.Equal(e, 40, e.mem.Len())
		e.stop(w)
	})
}

func TestRetry_ShutdownInterruptsWait(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{DefaultMessageTimeToLive: servicebus.Forever}, func(e *env) {
		e.handler = &provider{down: true}
		e.send("1", `{}`)
		w := e.start(withDefaultSpread(worker.Config{}))
		time.Sleep(20 * time.Minute)
		began := time.Now()
		e.stop(w)

		require.Less(e, time.Since(began), 5*time.Second)
		require.Equal(e, 1, e.counts().Active, "it is abandoned")
	})
}

func TestOutage_NineFailuresArePoison(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	bubble(t, servicebus.Queue{DefaultMessageTimeToLive: servicebus.Forever}, func(e *env) {
		e.handler = &provider{down: true}
		w := e.start(withDefaultSpread(worker.Config{}))
		e.sendOrders("o-", 9)
		e.await(3*time.Hour, "dead-lettered", func() bool { return len(e.deadLetters()) == 9 })
		require.Empty(e, e.logs.lines("handler_outage"))
		require.True(e, w.Health().Ready)
		e.stop(w)
	})
}

func TestRetry_DeliveriesAreSpread(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	bubble(t, servicebus.Queue{DefaultMessageTimeToLive: servicebus.Forever}, func(e *env) {
		p := &provider{down: true}
		e.handler = p
		w := e.start(withDefaultSpread(worker.Config{}))
		start := time.Now()
		e.send("1", `{}`)
		e.await(3*time.Hour, "dead-lettered", func() bool { return len(e.deadLetters()) == 1 })

		require.InDelta(e, 2*time.Hour, time.Since(start), float64(5*time.Minute))
		require.Equal(e, 40, p.count(), "four tries in each of ten deliveries")
		p.mu.Lock()
		defer p.mu.Unlock()

		var waits []time.Duration
		for i := 4; i < 40; i += 4 {
			waits = append(waits, p.calls[i].Sub(p.calls[i-1]).Round(time.Second))
		}

		require.True(e, slices.IsSorted(waits), "%v", waits)
		require.InDelta(e, time.Hour, waits[8], float64(time.Minute))
		require.Zero(e, w.Health().InFlight, "waiting messages are no longer counted")
		e.stop(w)
	})
}

func TestOutage_RestartWithoutDeferralCostsOneDelivery(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{DefaultMessageTimeToLive: servicebus.Forever}, func(e *env) {
		p := &provider{down: true}
		e.handler = p
		e.sendOrders("o-", 200)

		for range 4 {
			w := e.start(withDefaultSpread(worker.Config{}))
			time.Sleep(2 * time.Minute)
			e.stop(w)
		}

		require.Empty(e, e.deadLetters())
		require.Equal(e, 4, e.maxDeliveries())

		p.setDown(false)
		w := e.start(withDefaultSpread(worker.Config{}))
		e.await(time.Hour, "drained", e.drained)
		require.Equal(e, 200, e.mem.Len())
		e.stop(w)
	})
}

func TestOutage_LogTellsDeclaredFromSuspected(t *testing.T) {
	t.Parallel()

	const (
		declared  = "WARN handler handler_outage: only the messages that need the unavailable dependency wait"
		suspected = "ERROR handler handler_error: handler keeps failing, only the failed messages wait"
	)

	bubble(t, servicebus.Queue{}, func(e *env) {
		var fixed atomic.Bool
		e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			switch {
			case strings.HasPrefix(m.MessageID, "charge"):
				return worker.Effects{}, errPayments
			case !fixed.Load():
				return worker.Effects{}, errNoTaxRate
			}
			return order(ctx, m)
		})
		logged := func() (lines []string) {
			for _, l := range e.logs.lines("not_ready") {
				lines = append(lines, fmt.Sprintf("%v %v %v: %v", l["level"], l["reason"], l["cause"], l["msg"]))
			}
			return lines
		}

		c := retryConfig(false)
		c.Logger = nil // for the environment's
		e.start(c)

		e.enqueue("charge", 2)
		time.Sleep(time.Minute)
		require.Equal(e, []string{declared}, logged())

		e.enqueue("tax", 12)
		time.Sleep(2 * time.Minute)
		require.Equal(e, []string{declared, suspected}, logged())

		fixed.Store(true)
		time.Sleep(10 * time.Minute)
		require.Equal(e, []string{declared, suspected, declared}, logged())
	})
}
