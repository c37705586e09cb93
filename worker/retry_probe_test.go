package worker_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
)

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
