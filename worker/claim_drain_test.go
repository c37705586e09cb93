package worker_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker"
)

// stopDuringCall stops the worker in the middle of the first call of a claimed handler. From then
// on the store throttles every batch for some time. It returns how long the stop took.
func stopDuringCall(s *throttledStore, throttled time.Duration) time.Duration {
	s.config.Claim.Lease = time.Minute
	s.enqueue(1, "a")
	s.start(1)
	time.Sleep(time.Second)

	s.env.Services.Faults.Add(fault.On(history.ExecuteBatch).Always().Before(fault.Throttle(time.Second)))
	recovery := time.AfterFunc(throttled, s.env.Services.Faults.Clear)
	s.Cleanup(func() { recovery.Stop() })

	began := time.Now()
	s.stop()
	return time.Since(began)
}

func TestDrain_StoresTheResultOfACall(t *testing.T) {
	type call func(context.Context) (bool, error)

	for name, calls := range map[string]func(context.Context, worker.Message, call) error{
		"without Once": func(ctx context.Context, _ worker.Message, charge call) error {
			_, err := charge(ctx)
			return err
		},
		"the last step": func(ctx context.Context, m worker.Message, charge call) error {
			_, err := worker.Once(ctx, m, "charge", charge)
			return err
		},
		"a step before one that the drain forbids": func(ctx context.Context, m worker.Message, charge call) error {
			if _, err := worker.Once(ctx, m, "charge", charge); err != nil {
				return err
			}

			time.Sleep(7 * time.Second)
			_, err := worker.Once(ctx, m, "notify", func(context.Context) (bool, error) { return true, nil })
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			withThrottledStore(t, func(s *throttledStore) {
				var charges atomic.Int64
				charge := func(context.Context) (bool, error) {
					charges.Add(1)
					time.Sleep(3 * time.Second)
					return true, nil
				}

				s.config.Breaker.Failures = 1
				s.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
					if err := calls(ctx, m, charge); err != nil {
						return worker.Effects{}, err
					}
					return order(ctx, m)
				})

				require.Less(s, stopDuringCall(s, 20*time.Second), 23*time.Second)

				s.start(1)
				time.Sleep(3 * time.Minute)
				require.Equal(s, 1, s.count(worker.EventCreated))
				require.EqualValues(s, 1, charges.Load())
			})
		})
	}
}

func TestDrain_GivesUpOnAStoreThatStaysUnavailable(t *testing.T) {
	withThrottledStore(t, func(s *throttledStore) {
		s.config.DrainTimeout = 20 * time.Second
		s.claim(time.Minute, func(worker.Message) { time.Sleep(3 * time.Second) })

		require.InDelta(s, 21, stopDuringCall(s, time.Hour).Seconds(), 1)
		require.Equal(s, 1, s.count(worker.EventAbandoned))
	})
}

func TestDrain_StoresTheStepOfAMessageWhoseLockIsLost(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		const outage = 7 * time.Minute

		b.enqueue("1")
		b.workFor(outage-5*time.Second, b.interruptedTopUp(func() {
			b.env.Services.Faults.Add(fault.On("servicebus.renew*").Always().Before(fault.Wait(time.Hour)))
			b.storeOutage(outage)
		}))

		time.Sleep(10 * time.Minute)
		b.work(b.topUp(nil))
		b.requireOneTopUp()
	})
}
