package worker_test

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

func (b *bank) requireOneTopUp() {
	b.Helper()
	require.Empty(b, b.env.DeadLetters())
	b.requireCharges(1)
	b.requireBalance("a", 10)
}

// interruptedTopUp is like topUp, but calls interrupt during the charge.
func (b *bank) interruptedTopUp(interrupt func()) worker.HandlerFunc {
	return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		_, _ = worker.Once(ctx, m, "charge", func(context.Context) (int, error) {
			b.charges.Add(1)
			interrupt()
			return 10, nil
		})
		return booking(10)(ctx, m)
	}
}

func TestOnceOnly_OutageBeforeFirstStep(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		b.config.Claim.OnceOnly = true
		outage := racedBy(func() { b.storeOutage(10 * lease) }, booking(0))

		b.work(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			_, _ = outage(ctx, m)
			if _, err := balanceOf(ctx, m, "limit"); err != nil {
				return worker.Effects{}, err
			}
			return b.topUp(nil)(ctx, m)
		}, "1")
		b.requireOneTopUp()
	})
}

func TestOnceOnly_TakesOverOnlyWithoutDoubt(t *testing.T) {
	t.Parallel()

	unreleased := func(b *bank) worker.HandlerFunc { return racedBy(func() { b.storeOutage(lease) }, booking(0)) }
	pending := func(b *bank) worker.HandlerFunc { return b.topUp(errNoResponse) }
	declared := func(*bank) worker.HandlerFunc { return returning(worker.Effects{}, errNoResponse) }

	for name, tt := range map[string]struct {
		onceOnly bool
		first    func(*bank) worker.HandlerFunc
		want     worker.Cause
	}{
		"no step":                 {true, unreleased, worker.CauseCommitted},
		"claimed before OnceOnly": {false, unreleased, worker.CauseClaimExpired},
		"pending step":            {true, pending, worker.CauseClaimExpired},
		"InDoubt outside a step":  {true, declared, worker.CauseClaimExpired},
	} {
		t.Run(name, func(t *testing.T) {
			withClaims(t, worker.Intervene, func(b *bank) {
				b.config.Claim.OnceOnly = tt.onceOnly
				b.process("1", tt.first(b))
				time.Sleep(2 * lease)

				b.config.Claim.OnceOnly = true
				require.Equal(b, tt.want, b.process("1", b.topUp(nil)).Cause)
			})
		})
	}
}

func TestOnceOnly_ResolveWithoutStepsRunsHandler(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		b.config.Claim.OnceOnly = true
		b.process("1", racedBy(func() { b.storeOutage(lease) }, booking(0)))
		time.Sleep(2 * lease)

		b.replica(b.topUp(nil)).Resolve(b.Context(), bankMessage("1", `{}`), true, nil)
		b.requireOneTopUp()
	})
}

func TestClaimExpired_AsksForFindingOnlyAboutCallInDoubt(t *testing.T) {
	t.Parallel()

	for want, failure := range map[string]error{"No call is in doubt": nil, "resolve the claim": errNoResponse} {
		withClaims(t, worker.Intervene, func(b *bank) {
			b.process("1", followedBy(b.topUp(failure), returning(worker.Effects{}, errors.New("busy"))))

			b.config.Claim = worker.ClaimConfig{}
			r := b.process("1", booking(10))
			require.Equal(b, reason.ClaimExpired, r.Reason)
			require.Contains(b, r.Detail, want)
		})
	}
}

func TestOnce_LockLostDuringStoreOutage(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		b.work(b.interruptedTopUp(func() {
			b.env.Services.Faults.Add(fault.On("servicebus.renew*").Always().Before(fault.Wait(10 * time.Minute)))
			b.storeOutage(7 * time.Minute)
		}), "1")
		b.requireOneTopUp()
	})
}

// stepReconciler returns the finding for the pending step.
type stepReconciler struct {
	worker.Handler
	findings map[string]worker.Reconciliation
}

func (r stepReconciler) Reconcile(_ context.Context, m worker.Message) (worker.Reconciliation, error) {
	return r.findings[m.Claim.PendingStep], nil
}

func TestStepDone_ResumesHandler(t *testing.T) {
	t.Parallel()

	for _, hidden := range []bool{false, true} {
		withClaims(t, worker.TakeOver, func(b *bank) {
			var calls []string
			failure := errNoResponse
			steps := worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
				total := 0
				step := func(name string) error {
					n, err := worker.Once(ctx, m, name, func(context.Context) (int, error) {
						calls = append(calls, name)
						return 1, failure
					})
					total += n
					return err
				}

				err := errors.Join(step("reserve"), step("charge"))
				if err == nil {
					err = step("ship")
				}
				return worker.Apply(setBalance("a", total)), err
			})
			b.process("1", steps)
			failure = nil

			var h worker.Handler = stepReconciler{steps, map[string]worker.Reconciliation{
				"reserve": worker.NotDone(),
				"charge":  worker.StepDone("charge", 10),
			}}
			if hidden {
				router := worker.Route(worker.ByProperty("account"), map[string]worker.Handler{"p": h},
					worker.RejectUnknown)
				h = worker.HandlerFunc(router.Handle)
			}

			b.replica(h).Process(b.Context(), bankMessage("1", `{}`))
			require.Equal(b, []string{"reserve", "charge", "reserve", "ship"}, calls)
			b.requireBalance("a", 12)
		})
	}
}

func TestStepDone_UnusableFindingLeavesStepPending(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.TakeOver, func(b *bank) {
		b.process("1", b.topUp(errNoResponse))
		reconcile := func(found worker.Reconciliation) worker.Result {
			b.config.Claim.Reconciler = stepReconciler{findings: map[string]worker.Reconciliation{"charge": found}}
			return b.process("1", b.topUp(nil))
		}

		r := reconcile(worker.StepDone("ship", 10))
		require.Equal(b, reason.ClaimExpired, r.Reason)
		require.Contains(b, r.Detail, `PendingStep is "charge"`)
		require.Contains(b, reconcile(worker.StepDone("charge", func() {})).Detail, "cannot be recorded")
		require.Contains(b, reconcile(worker.StepDone("charge", "ten")).Detail, "does not decode")

		reconcile(worker.StepDone("charge", 10))
		b.requireOneTopUp()
	})
}

func TestOnce_CopyWaitsForHolderAfterStoreOutage(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		b.config.HandlerTimeout = 20 * lease
		b.config.Breaker.ProbeMax = time.Second

		// The outage ends just after a renewal has failed, so the copy reaches the store first.
		var holder sync.WaitGroup
		holder.Go(func() { b.process("1", b.interruptedTopUp(func() { time.Sleep(5 * lease) })) })
		time.AfterFunc(5*time.Second, func() { b.storeOutage(3 * lease) })

		time.Sleep(time.Second)
		b.work(b.topUp(nil), "1")
		holder.Wait()
		b.requireOneTopUp()
	})
}

func TestCommitter_WaitsForHolderAfterOutageThatOnlyItsWorkerSaw(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.TakeOver, func(b *bank) {
		b.config.Claim.OnceOnly = true
		b.config.Manifest.Source = "orders"
		holder, other, request := b.committer(), b.committer(), requestWithKey("1")

		idle, err := worker.New(b.config, b.env.Broker(), b.open(), b.topUp(nil))
		require.NoError(b, err)
		other.ShareOutages(idle)

		var running sync.WaitGroup
		defer running.Wait()
		ctx, stop := context.WithCancel(b.Context())
		defer stop()
		running.Go(func() { _ = idle.Run(ctx) })
		time.Sleep(time.Minute)

		// The retry reaches the store before the holder's next renewal does.
		h := b.interruptedTopUp(sync.OnceFunc(func() { b.storeOutage(3 * time.Minute) }))
		running.Go(func() { _, _ = holder.Commit(b.Context(), request, h) })
		time.Sleep(3*time.Minute + time.Millisecond)

		_, err = other.Commit(b.Context(), request, h)
		require.ErrorIs(b, err, worker.ErrRequestInProgress)

		time.Sleep(10 * time.Minute)
		_, err = other.Commit(b.Context(), request, h)
		require.NoError(b, err)
		b.requireOneTopUp()
	})
}

func TestCommitter_WaitsForHolderIfItStartsAfterOutage(t *testing.T) {
	t.Parallel()

	for name, start := range map[string]func(context.Context, *bank, *worker.Committer){
		"by itself": func(ctx context.Context, _ *bank, c *worker.Committer) { go c.Run(ctx) },
		"in a program": func(_ context.Context, b *bank, c *worker.Committer) {
			w, err := worker.New(b.config, b.env.Broker(), b.open(), b.topUp(nil))
			require.NoError(b, err)
			c.ShareOutages(w)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withClaims(t, worker.TakeOver, func(b *bank) {
				ctx, stop := context.WithCancel(b.Context())
				defer stop()

				h := b.interruptedTopUp(sync.OnceFunc(func() { b.storeOutage(time.Hour) }))
				_, err := b.committer().Commit(ctx, bankRequest(), h)
				require.ErrorIs(b, err, worker.ErrUncommittedCall)
				b.env.Services.Faults.Clear()

				other := b.committer()
				start(ctx, b, other)
				synctest.Wait()
				_, err = other.Commit(ctx, bankRequest(), h)
				require.ErrorIs(b, err, worker.ErrRequestInProgress)

				time.Sleep(time.Second)
				_, err = other.Commit(ctx, bankRequest(), h)
				require.NoError(b, err)
				b.requireOneTopUp()
			})
		})
	}
}

func TestCommitter_ReportsResultThatIsNotStored(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		var logs logBuffer
		b.config.Logger = slog.New(slog.NewTextHandler(&logs, nil))
		c := b.committer()
		defer c.Close()

		outage := func() { b.storeOutage(time.Hour) }
		_, err := c.Commit(b.Context(), bankRequest(), followedBy(b.topUp(nil), racedBy(outage, order)))
		require.ErrorIs(b, err, worker.ErrUncommittedCall)
		require.Contains(b, logs.String(), "claims close")
		require.NotContains(b, logs.String(), "not stored yet")

		b.env.Services.Faults.Clear()
		another := bankRequest()
		another.Key = "another"
		_, err = c.Commit(b.Context(), another, b.interruptedTopUp(outage))
		require.ErrorIs(b, err, worker.ErrUncommittedCall)
		require.Contains(b, logs.String(), "the result of an external call is not stored yet")
		require.Contains(b, logs.String(), "claims resolve '~event.request:c.another' --as done")
	})
}

func TestCommitter_RecordsStepAfterStoreOutage(t *testing.T) {
	t.Parallel()

	for _, policy := range []worker.ClaimPolicy{worker.TakeOver, worker.Intervene} {
		withClaims(t, policy, func(b *bank) {
			b.config.Claim.OnceOnly = true
			c, request := b.committer(), requestWithKey("1")
			h := b.interruptedTopUp(sync.OnceFunc(func() { b.storeOutage(3 * time.Minute) }))
			_, err := c.Commit(b.Context(), request, h)
			require.Error(b, err)

			time.Sleep(10 * time.Minute)
			_, err = c.Commit(b.Context(), request, h)
			require.NoError(b, err)
			b.requireOneTopUp()
		})
	}
}
