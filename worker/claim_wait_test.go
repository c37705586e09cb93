package worker_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/fingerprint"
)

func TestCommitter_CancellationHoldsUntilClaim(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		c := b.committer()
		h := b.interruptedTopUp(func() { time.Sleep(time.Second) })
		ctx, cancel := context.WithTimeout(b.Context(), 2500*time.Millisecond)
		defer cancel()

		var committed, cancelled atomic.Int64
		var requests sync.WaitGroup
		for i := range 20 {
			requests.Go(func() {
				_, err := c.Commit(ctx, requestWithKey(fmt.Sprint(i)), h)
				switch {
				case err == nil:
					committed.Add(1)
				case errors.Is(err, context.DeadlineExceeded):
					cancelled.Add(1)
				}
			})
		}
		requests.Wait()

		require.EqualValues(b, 3, committed.Load(), "including the one that was charging at the deadline")
		require.EqualValues(b, 17, cancelled.Load())
		b.requireCharges(3)
		b.requireBalance("a", 30)

		_, err := c.Commit(ctx, requestWithKey("late"), h)
		require.ErrorIs(b, err, context.DeadlineExceeded)
		b.requireCharges(3)
	})
}

func TestOnce_SlowStepDoesNotStallPartition(t *testing.T) {
	t.Parallel()

	for _, onceOnly := range []bool{false, true} {
		withClaims(t, worker.Intervene, func(b *bank) {
			b.config.Claim.OnceOnly = onceOnly
			slow, quick := b.interruptedTopUp(func() { time.Sleep(110 * time.Second) }), b.topUp(nil)
			p := b.replica(worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
				if m.MessageID == "slow" {
					return slow(ctx, m)
				}
				return quick(ctx, m)
			}))

			var all sync.WaitGroup
			for _, id := range []string{"slow", "1", "2", "3"} {
				all.Go(func() { p.Process(b.Context(), bankMessage(id, `{}`)) })
				synctest.Wait()
			}

			time.Sleep(10 * time.Second)
			b.requireBalance("a", 30)

			all.Wait()
			b.requireBalance("a", 40)
			b.requireCharges(4)
		})
	}
}

func TestClaim_SlowRunStallsPartitionOnlyAfterUnrepeatableRead(t *testing.T) {
	t.Parallel()

	for _, reads := range []bool{false, true} {
		withClaims(t, worker.Intervene, func(b *bank) {
			p := b.replica(b.charging(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
				if m.MessageID != "slow" {
					return worker.Apply(setBalance(m.MessageID, 1)), nil
				}

				if reads {
					_, _ = balanceOf(ctx, m, "a")
				}
				time.Sleep(110 * time.Second)
				return worker.Apply(setBalance("b", 1)), nil
			}))

			var all sync.WaitGroup
			for _, id := range []string{"slow", "a"} {
				all.Go(func() { assert.Equal(b, worker.Created, p.Process(b.Context(), bankMessage(id, `{}`)).Judgement) })
				synctest.Wait()
			}

			time.Sleep(10 * time.Second)
			require.Equal(b, reads, b.stored("a") == nil, "whether the second message still waits")

			all.Wait()
			b.requireCharges(2)
		})
	}
}

func TestCommitter_RetryWaitsForUnrecordedStep(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.TakeOver, func(b *bank) {
		b.config.Claim.OnceOnly = true
		c, h := b.committer(), b.interruptedTopUp(sync.OnceFunc(func() { b.storeOutage(3 * time.Minute) }))

		// The client retries throughout, so it reaches the store before the step is recorded.
		for range 3000 {
			if _, err := c.Commit(b.Context(), requestWithKey("1"), h); err == nil {
				break
			}
			time.Sleep(time.Second)
		}
		b.requireOneTopUp()
	})
}

func TestCommitter_OtherReplicaWaitsForUnrecordedStep(t *testing.T) {
	t.Parallel()

	for _, outage := range []time.Duration{181 * time.Second, 184 * time.Second, 187 * time.Second} {
		withClaims(t, worker.TakeOver, func(b *bank) {
			b.config.Claim.OnceOnly = true
			holder, other := b.committer(), b.committer()
			h := b.interruptedTopUp(sync.OnceFunc(func() { b.storeOutage(outage) }))

			_, err := holder.Commit(b.Context(), requestWithKey("1"), h)
			for try := 0; err != nil && try < 3000; try++ {
				time.Sleep(time.Second)
				_, err = other.Commit(b.Context(), requestWithKey("1"), h)
			}
			b.requireOneTopUp()
		})
	}
}

func TestJudgeRecord_ClaimWithOtherContentConflictsOnlyAfterACall(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		claimed := b.process("1", b.topUp(errNoResponse)).Commit
		record := b.requireSteps(worker.Step{Name: "charge"})
		other := func(fingerprint.Parameters) (fingerprint.Fingerprint, error) {
			return fingerprint.Fingerprint{Hash: "other"}, nil
		}

		for _, tt := range []struct {
			claim worker.ClaimRecord
			steps []worker.Step
			want  worker.Judgement
		}{
			{worker.ClaimRecord{}, nil, worker.InProgress},
			{worker.ClaimRecord{Over: true, Released: true}, nil, worker.ClaimExpired},
			{worker.ClaimRecord{Over: true, OnceOnly: true}, nil, worker.ClaimExpired},
			{worker.ClaimRecord{Over: true, OnceOnly: true}, []worker.Step{completedCharge}, worker.Conflict},
			{worker.ClaimRecord{Over: true}, nil, worker.Conflict},
		} {
			record.Claim, record.Steps = &tt.claim, tt.steps
			require.Equal(b, tt.want, worker.JudgeRecord(worker.Commit{Key: claimed.Key}, record, other), "%+v", tt)
		}
	})
}

// reconcilingProvider adds a Reconciler that fails while the provider is down.
type reconcilingProvider struct {
	*provider
	lookups *atomic.Int64
}

// Reconcile implements [worker.Reconciler].
func (a reconcilingProvider) Reconcile(context.Context, worker.Message) (worker.Reconciliation, error) {
	a.lookups.Add(1)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.down {
		return worker.Unknown(), errors.New("payment provider: 503")
	}
	return worker.NotDone(), nil
}

// inDoubt marks every error from h as in doubt.
func inDoubt(h worker.Handler) worker.Handler {
	return worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		effects, err := h.Handle(ctx, m)
		if err != nil {
			err = worker.InDoubt(err)
		}
		return effects, err
	})
}

// Every message is sent twice during the outage.
func TestClaim_DownstreamOutage(t *testing.T) {
	t.Parallel()

	const messages = 40
	for _, tt := range []struct {
		name    string
		handler func(p *provider, lookups *atomic.Int64) worker.Handler
		maxDead int
	}{
		{"definite failures", func(p *provider, _ *atomic.Int64) worker.Handler { return p }, 0},
		{"in doubt with a reconciler", func(p *provider, lookups *atomic.Int64) worker.Handler {
			return struct {
				worker.Handler
				worker.Reconciler
			}{inDoubt(p), reconcilingProvider{p, lookups}}
		}, 0},
		{
			"in doubt without a reconciler",
			func(p *provider, _ *atomic.Int64) worker.Handler { return inDoubt(p) },
			messages,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, servicebus.Queue{DefaultMessageTimeToLive: servicebus.Forever}, func(e *env) {
				p, lookups := &provider{down: true}, &atomic.Int64{}
				e.handler = tt.handler(p, lookups)
				c := withDefaultSpread(worker.Config{
					Concurrency: 4,
					Claim:       worker.ClaimConfig{Lease: lease, OnExpired: worker.Intervene},
				})

				w := e.start(c)
				for range 2 {
					e.sendOrders("o-", messages)
				}

				time.Sleep(30 * time.Minute)
				require.Less(e, lookups.Load(), int64(1000))
				p.setDown(false)
				e.await(3*time.Hour, "drained", e.drained)
				require.LessOrEqual(e, len(e.deadLetters()), tt.maxDead)
				e.stop(w)
			})
		})
	}
}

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
