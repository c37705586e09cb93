package worker_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

// failBriefly makes each message whose ID starts with "brief" fail once with err.
func (e *env) failBriefly(err error) {
	var failed sync.Map
	next := e.handler
	e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		if _, again := failed.LoadOrStore(m.MessageID, true); !again && strings.HasPrefix(m.MessageID, "brief") {
			return worker.Effects{}, err
		}
		return next.Handle(ctx, m)
	})
}

// One name may stand for many endpoints, so its recovery need not help every waiting message.
func TestOutage_FalseRecoveriesSpendNoDeliveries(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		f := e.failBadWith(errPayments)
		e.failBriefly(errPayments)
		e.enqueue("bad", 5)

		w := e.start(retryConfig(true))
		for i := range 12 {
			e.enqueue(fmt.Sprint("brief", i), 1)
			time.Sleep(time.Minute)
			w.RetryNow(int64(6 + i))
		}
		e.awaitStored(time.Minute, 12)

		for range 4 {
			e.stop(w)
			w = e.start(retryConfig(true))
			time.Sleep(time.Minute)
		}
		require.Empty(e, e.deadLetters())

		f.fixed.Store(true)
		e.awaitStored(time.Minute, 17)
	})
}

func TestRetry_RestartsDoNotShortenTheSpread(t *testing.T) {
	t.Parallel()

	for _, recovers := range []bool{false, true} {
		t.Run(fmt.Sprint("recovers=", recovers), func(t *testing.T) {
			bubble(t, servicebus.Queue{}, func(e *env) {
				f := e.failBadWith(errNoTaxRate)
				e.enqueue("bad", 4)
				began := time.Now()

				w := e.start(retryConfig(false))
				for time.Sleep(30 * time.Second); e.maxDeliveries() < 10; time.Sleep(30 * time.Second) {
					e.stop(w)
					w = e.start(retryConfig(false))
				}

				time.Sleep(time.Until(began.Add(110 * time.Minute)))
				require.Empty(e, e.deadLetters())

				f.fixed.Store(recovers)
				e.await(15*time.Minute, "drained", e.drained)
				if recovers {
					require.Equal(e, 4, e.mem.Len())
					return
				}

				require.Len(e, e.deadLetters(), 4)
				require.Equal(e, reason.HandlerError, e.deadLetters()[0].DeadLetterReason)
			})
		})
	}
}

func TestOutage_RestartLoopSpendsOneDeliveryPerLock(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{LockDuration: time.Minute}, func(e *env) {
		f := e.failBadWith(errPayments)
		e.enqueue("bad", 4)
		for range 20 {
			w := e.start(retryConfig(false))
			time.Sleep(5 * time.Second)
			e.stop(w)
		}

		f.fixed.Store(true)
		e.start(retryConfig(false))
		e.awaitStored(2*time.Minute, 4)
	})
}

func TestOutage_RouteThatKeepsCommittingIsNotReported(t *testing.T) {
	t.Parallel()

	withAndWithoutDeferral(t, func(e *env, c worker.Config) {
		e.failBadWith(errNoTaxRate)
		w := e.start(c)
		for i := range 10 {
			e.enqueue(fmt.Sprint("bad", i), 12)
			time.Sleep(10 * time.Second)
			e.enqueue(fmt.Sprint("good", i), 1)
			time.Sleep(time.Second)
		}
		require.Zero(e, e.count(worker.EventHandlerOutage))
		require.Zero(e, e.count(worker.EventNotReady))

		e.enqueue("bad-only", 12)
		time.Sleep(2 * time.Minute)
		require.Equal(e, []string{"handler"}, unreadyParts(w.Health()))
	})
}

func TestOutage_WarnsBeforeRestartsSpendAllDeliveries(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		e.failBadWith(errPayments)
		e.enqueue("bad", 1)
		for range 10 {
			w := e.start(retryConfig(false))
			time.Sleep(3 * time.Minute)
			require.Empty(e, e.deadLetters())
			e.stop(w)
		}

		warnings := e.seen(worker.EventDeliveriesLow)
		require.Len(e, warnings, 6, "once per delivery")
		require.EqualValues(e, 5, warnings[0].DeliveryCount)
		require.Equal(e, "bad-0", warnings[0].MessageID)
		require.Contains(e, warnings[0].Detail, "survives 5 more")
		require.Contains(e, warnings[5].Detail, "survives 0 more")

		time.Sleep(2 * time.Minute)
		require.Equal(e, "MaxDeliveryCountExceeded", e.deadLetters()[0].DeadLetterReason)
	})
}

func TestOutage_HigherDeliveryLimitOutlastsRestarts(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{MaxDeliveryCount: 100}, func(e *env) {
		f := e.failBadWith(errPayments)
		e.enqueue("bad", 1)
		c := retryConfig(false)
		c.MaxDeliveryCount = 100
		for range 20 {
			w := e.start(c)
			time.Sleep(2 * time.Minute)
			e.stop(w)
		}

		f.fixed.Store(true)
		e.start(c)
		e.awaitStored(time.Second, 1)
		require.Zero(e, e.count(worker.EventDeliveriesLow))
	})
}
