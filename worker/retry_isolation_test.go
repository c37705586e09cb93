package worker_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
)

// An outageCase is a way in which messages with the subject "pay" fail beside healthy ones.
type outageCase struct {
	config   worker.Config
	fails    time.Duration // how long a failure takes; zero is the handler timeout
	plain    bool          // the error is not Unavailable
	unrouted bool
	accounts int // if not zero, the messages share this many partitions
	backlog  int // the default is 100
	restart  bool
	// sameSubject gives the healthy message the subject of the others, which have all failed before.
	sameSubject bool
	within      time.Duration // the default is a second
}

func TestOutage_DoesNotDelayHealthyMessages(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	claims := worker.Config{Claim: worker.ClaimConfig{Lease: time.Minute, OnceOnly: true}}
	deferral := worker.Config{Retry: worker.RetryConfig{Defer: true, MaxLocked: 100}}
	for name, tt := range map[string]outageCase{
		"hangs":                       {},
		"fails slowly":                {fails: 30 * time.Second},
		"fails fast":                  {fails: time.Millisecond},
		"plain error":                 {plain: true},
		"without routes":              {unrouted: true},
		"plain error without routes":  {unrouted: true, plain: true},
		"on the same route":           {sameSubject: true},
		"claims":                      {config: claims},
		"claims in one partition":     {config: claims, accounts: 1, within: 6 * time.Second},
		"claims in shared partitions": {config: claims, accounts: 25, within: 6 * time.Second},
		"sessions":                    {config: worker.Config{Sessions: true}, within: 6 * time.Second},
		"crowded":                     {config: worker.Config{Retry: worker.RetryConfig{MaxLocked: 150}}},
		"deferral":                    {config: deferral, backlog: 200},
		"after a restart":             {restart: true, within: 6 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bubble(t, servicebus.Queue{RequiresSession: tt.config.Sessions}, tt.run)
		})
	}
}

func (tt outageCase) run(e *env) {
	var recovered atomic.Bool
	e.handler = tt.handler(&recovered)
	c := tt.config
	c.Retry.Spread = 2 * time.Hour
	if tt.accounts > 0 {
		partitionByAccount(&c)
	}

	sent := 0
	send := func(subject, state string, n int) {
		messages := make([]*azservicebus.Message, n)
		for i := range messages {
			sent++
			id := fmt.Sprint("m", sent)
			body := fmt.Appendf(nil, `{"account":"a%d"}`, sent%max(tt.accounts, 1))
			messages[i] = &azservicebus.Message{
				MessageID: &id, SessionID: &id, Subject: &subject, CorrelationID: &state, Body: body,
			}
		}
		e.sendAll(messages...)
	}

	w := e.start(c)
	send("ship", "healthy", 1)
	time.Sleep(10 * time.Second)
	send("pay", "failing", 16)
	time.Sleep(5 * time.Minute)
	send("pay", "failing", max(tt.backlog, 100))
	time.Sleep(10 * time.Second)

	subject := "ship"
	if tt.sameSubject || tt.restart {
		time.Sleep(time.Hour)
	}
	if tt.sameSubject {
		subject = "pay"
	}
	if tt.restart {
		e.stop(w)
		e.start(c)
	}

	for range 5 {
		committed := e.count(worker.EventCreated)
		send(subject, "healthy", 1)
		time.Sleep(max(tt.within, time.Second))
		require.Equal(e, committed+1, e.count(worker.EventCreated), "the healthy message is committed")
		time.Sleep(70 * time.Second)
	}

	recovered.Store(true)
	e.await(3*time.Hour, "drained", e.drained)
	require.Empty(e, e.deadLetters())
	require.Equal(e, sent, e.count(worker.EventCreated))
}

func (tt outageCase) handler(recovered *atomic.Bool) worker.Handler {
	h := worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		if m.CorrelationID == "healthy" || recovered.Load() {
			return order(ctx, m)
		}

		if tt.fails == 0 {
			<-ctx.Done()
		}
		backoff.Sleep(ctx, tt.fails)

		err := errors.New("no response")
		if !tt.plain {
			err = worker.Unavailable("payments", err)
		}
		return worker.Effects{}, err
	})
	if tt.unrouted {
		return h
	}

	bySubject := func(m worker.Message) string { return m.Subject }
	return worker.Route(bySubject, map[string]worker.Handler{"pay": h, "ship": h}, worker.RejectUnknown)
}

func TestUnavailable_WaitsForHangingDependency(t *testing.T) {
	for name, claim := range map[string]worker.ClaimConfig{"unclaimed": {}, "claimed": {Lease: time.Minute}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			bubble(t, servicebus.Queue{}, func(e *env) {
				recovers := time.Now().Add(6 * time.Hour)
				e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
					if time.Now().After(recovers) {
						return order(ctx, m)
					}
					<-ctx.Done()
					return worker.Effects{}, worker.Unavailable("payments", ctx.Err())
				})

				e.send("1", `{}`)
				e.start(worker.Config{Claim: claim})
				time.Sleep(time.Until(recovers))
				e.await(10*time.Minute, "committed", e.drained)

				require.Empty(e, e.deadLetters())
				require.Equal(e, 1, e.maxDeliveries())
			})
		})
	}
}

// probeAfterRecovery leaves n deferred messages that failed with err to a new worker. Its first run
// returns what first does, and all later ones commit. It returns once the first has begun.
func (e *env) probeAfterRecovery(n int, err error, first func() (worker.Effects, error)) {
	e.Helper()
	e.failBadWith(err)
	e.enqueue("bad", n)
	w := e.start(retryConfig(true))
	time.Sleep(time.Minute)
	e.stop(w)

	var probe atomic.Value // its MessageId
	e.ignored = func(id string) bool { return probe.Load() == id }
	e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		if probe.CompareAndSwap(nil, m.MessageID) {
			return first()
		}
		return order(ctx, m)
	})
	e.start(retryConfig(true))
	e.await(5*time.Minute, "a probe", func() bool { return probe.Load() != nil })
}

// Each of these results makes a redelivered message wait a minute for late writes.
var declining = map[string]func() (worker.Effects, error){
	"ignored":  func() (worker.Effects, error) { return worker.Ignore("Noise"), nil },
	"rejected": func() (worker.Effects, error) { return worker.Effects{}, worker.Reject("Declined", errors.New("no")) },
	"invalid":  func() (worker.Effects, error) { return worker.Effects{}, nil },
}

func TestOutage_EndsWhenARunGetsPastTheDependency(t *testing.T) {
	t.Parallel()

	for name, first := range declining {
		t.Run(name, func(t *testing.T) {
			bubble(t, servicebus.Queue{}, func(e *env) {
				e.probeAfterRecovery(3, errPayments, first)
				e.await(time.Second, "the recovery", func() bool { return e.count(worker.EventHandlerRecovered) == 1 })
				e.awaitStored(15*time.Second, 2)
			})
		})
	}
}

func TestOutage_ProbeThatWaitsForLateWritesBlocksNoOther(t *testing.T) {
	t.Parallel()

	for name, first := range declining {
		t.Run(name, func(t *testing.T) {
			bubble(t, servicebus.Queue{}, func(e *env) {
				e.probeAfterRecovery(20, errNoTaxRate, first)
				e.awaitStored(40*time.Second, 19)
			})
		})
	}
}
