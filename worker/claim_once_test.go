package worker_test

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

var errNoResponse = worker.InDoubt(errors.New("no response"))

func withClaims(t *testing.T, policy worker.ClaimPolicy, f func(b *bank)) {
	t.Helper()
	withBank(t, func(b *bank) {
		b.config.Claim = worker.ClaimConfig{Lease: lease, OnExpired: policy}
		f(b)
	})
}

// charging makes an external call without Once, and then calls h.
func (b *bank) charging(h worker.HandlerFunc) worker.HandlerFunc {
	return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		b.charges.Add(1)
		return h(ctx, m)
	}
}

// topUp charges 10 through Once and books the result. The charge returns failure.
func (b *bank) topUp(failure error) worker.HandlerFunc {
	return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		amount, err := worker.Once(ctx, m, "charge", func(context.Context) (int, error) {
			b.charges.Add(1)
			return 10, failure
		})
		if err != nil {
			return worker.Effects{}, err
		}
		return booking(amount)(ctx, m)
	}
}

// followedBy runs first, discards its result, and returns that of second.
func followedBy(first, second worker.HandlerFunc) worker.HandlerFunc {
	return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		_, _ = first(ctx, m)
		return second(ctx, m)
	}
}

func (b *bank) requireCharges(want int) {
	b.Helper()
	require.EqualValues(b, want, b.charges.Load())
}

func (b *bank) storeOutage(d time.Duration) {
	b.env.Services.Faults.Add(fault.On("cosmosdb.*").Always().Before(fault.Reply(503, 0)))
	time.AfterFunc(d, b.env.Services.Faults.Clear)
}

func TestClaim_TopUpsOfOneAccountAreAllBooked(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		b.work(b.charging(booking(10)), strings.Split("ABCDEFGHIJKLMNOPQRST", "")...)
		b.requireCharges(20)
		b.requireBalance("a", 200)
	})
}

func TestClaim_FirstReadersAfterBlindWritesTakeTurns(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		b.concurrently(20, func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			if b.charges.Add(1) > 10 {
				return booking(1)(ctx, m)
			}
			time.Sleep(time.Second)
			return worker.Apply(setBalance("a", 0)), nil
		})
		b.requireBalance("a", 10)
	})
}

func TestClaim_LostRaceWithoutOnceIsInDoubt(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.TakeOver, func(b *bank) {
		r := b.process("1", racedBy(func() { b.write(setBalance("a", 5)) }, b.charging(booking(10))))
		require.Equal(b, reason.ClaimExpired, r.Reason)
		require.Contains(b, r.Detail, "worker.Once")
		b.requireCharges(1)
	})
}

func TestClaim_LateTargetRepeatsOnlyTheCommit(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.TakeOver, func(b *bank) {
		time.AfterFunc(2*lease, func() { b.write(setBalance("a", 0)) })
		b.work(b.charging(returning(worker.Apply(worker.Patch("a", worker.Increment("/n", 10))), nil)), "1", "1")
		b.requireCharges(1)
		b.requireBalance("a", 10)
	})
}

func TestClaim_SurvivesLongStoreOutage(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		b.work(racedBy(func() { b.storeOutage(11 * time.Minute) }, b.charging(booking(10))), "1", "2", "3")
		b.requireCharges(3)
		b.requireBalance("a", 30)
	})

	withClaims(t, worker.Intervene, func(b *bank) {
		lost := fault.Action{Kind: fault.Drop, Do: func() { b.storeOutage(11 * time.Minute) }}
		b.env.Services.Faults.Add(fault.On(history.CreateDocument).Key("1~part.inbox-record").After(lost))
		b.work(b.charging(booking(10)), "1")
		b.requireCharges(1)
		b.requireBalance("a", 10)
	})
}

func TestClaim_StuckHandlerKeepsIt(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.TakeOver, func(b *bank) {
		b.config.HandlerTimeout = time.Minute
		r := b.process("1", racedBy(func() { time.Sleep(5 * time.Minute) }, order))
		require.Equal(b, worker.CauseHandlerTimeout, r.Cause)

		time.Sleep(3 * time.Minute)
		require.Equal(b, worker.CauseInProgress, b.process("1", order).Cause)
		time.Sleep(time.Minute)
		require.Equal(b, worker.Created, b.process("1", order).Judgement)
	})
}

func TestClaim_IgnoreAfterDoubtIsDeadLettered(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.TakeOver, func(b *bank) {
		b.process("1", returning(worker.Effects{}, errNoResponse))
		require.Equal(b, worker.CauseClaimExpired, b.process("1", returning(worker.Ignore("X"), nil)).Cause)
	})
}

func TestClaim_UnknownTypeIsIgnoredAfterDoubt(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.TakeOver, func(b *bank) {
		b.process("1", returning(worker.Effects{}, errNoResponse))

		router := worker.Route(worker.BySubject, map[string]worker.Handler{"other": booking(1)}, worker.IgnoreUnknown)
		require.Equal(b, worker.CauseIgnored, b.process("1", worker.HandlerFunc(router.Handle)).Cause)
	})
}

func TestClaim_FencingTokenOutlivesRecordTTL(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.TakeOver, func(b *bank) {
		b.options.InboxRecordTTL = time.Minute
		b.process("1", returning(worker.Effects{}, errors.New("busy")))
		time.Sleep(time.Hour)
		require.Equal(b, 2, b.process("1", order).Commit.Claim.Number)
	})
}

func TestClaim_StopsWorkerWithDefaultSettings(t *testing.T) {
	t.Parallel()

	withBank(t, func(b *bank) {
		b.config = worker.Config{Claim: worker.ClaimConfig{Lease: lease}}
		b.process("1", returning(worker.Effects{}, errNoResponse))

		b.config = worker.Config{LookFirst: true, Retry: worker.RetryConfig{Spread: time.Second}}
		b.options.InboxRecords = false
		b.work(b.charging(order), "1")
		b.requireCharges(0)
		require.Equal(b, reason.ClaimExpired, b.env.DeadLetters()[0].Reason)
	})
}

// bookingReconciler finds every earlier charge and books it.
type bookingReconciler struct{ worker.Handler }

func (bookingReconciler) Reconcile(ctx context.Context, m worker.Message) (worker.Reconciliation, error) {
	effects, err := booking(10)(ctx, m)
	return worker.Done(effects), err
}

func TestReconciler_ReadsStateBehindWrappers(t *testing.T) {
	t.Parallel()

	for name, wrap := range map[string]func(*bank, bookingReconciler) worker.Handler{
		"Wrap": func(_ *bank, h bookingReconciler) worker.Handler {
			return worker.Wrap(h, worker.HandlerFunc(h.Handle))
		},
		"function around a router": func(_ *bank, h bookingReconciler) worker.Handler {
			router := worker.Route(worker.BySubject, map[string]worker.Handler{"x": h}, worker.RejectUnknown)
			return worker.HandlerFunc(router.Handle)
		},
		"ClaimConfig": func(b *bank, h bookingReconciler) worker.Handler {
			b.config.Claim.Reconciler = h
			return worker.HandlerFunc(h.Handle)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withClaims(t, worker.TakeOver, func(b *bank) {
				b.write(setBalance("a", 5))
				h := wrap(b, bookingReconciler{b.charging(returning(worker.Effects{}, errNoResponse))})

				b.processAs(h, "1", "x")
				b.processAs(h, "1", "x")
				b.requireCharges(1)
				b.requireBalance("a", 15)
			})
		})
	}
}

func TestOnce_LostRaceRepeatsOnlyTheStateStep(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		b.process("1", racedBy(func() { b.write(setBalance("a", 5)) }, b.topUp(nil)))
		b.requireCharges(1)
		b.requireBalance("a", 15)
	})
}

func TestOnce_NextAttempt(t *testing.T) {
	t.Parallel()

	busy := errors.New("busy")
	for name, tt := range map[string]struct {
		first   func(b *bank) worker.HandlerFunc
		want    worker.Judgement
		charges int
	}{
		"step failed":   {func(b *bank) worker.HandlerFunc { return b.topUp(busy) }, worker.Created, 2},
		"step in doubt": {func(b *bank) worker.HandlerFunc { return b.topUp(errNoResponse) }, worker.ClaimExpired, 1},
		"step in doubt is called again": {func(b *bank) worker.HandlerFunc {
			return followedBy(b.topUp(errNoResponse), b.topUp(nil))
		}, worker.ClaimExpired, 1},
		"error after step": {func(b *bank) worker.HandlerFunc {
			return followedBy(b.topUp(nil), returning(worker.Effects{}, busy))
		}, worker.Created, 1},
		"doubt after step": {func(b *bank) worker.HandlerFunc {
			return followedBy(b.topUp(nil), returning(worker.Effects{}, errNoResponse))
		}, worker.ClaimExpired, 1},
		"ignore after step": {func(b *bank) worker.HandlerFunc {
			return followedBy(b.topUp(nil), returning(worker.Ignore("X"), nil))
		}, worker.Duplicate, 1},
		"cut off after step": {func(b *bank) worker.HandlerFunc {
			return racedBy(func() { b.storeOutage(time.Minute) }, b.topUp(nil))
		}, worker.Created, 1},
	} {
		t.Run(name, func(t *testing.T) {
			withClaims(t, worker.Intervene, func(b *bank) {
				b.process("1", tt.first(b))
				time.Sleep(2 * time.Minute)
				require.Equal(b, tt.want, b.process("1", b.topUp(nil)).Judgement)
				b.requireCharges(tt.charges)
			})
		})
	}
}

func TestOnce_NoCallWithoutRecordedIntent(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		r := b.process("1", followedBy(racedBy(func() { b.storeOutage(time.Hour) }, order), b.topUp(nil)))
		require.Equal(b, worker.CauseUnavailable, r.Cause)
		b.requireCharges(0)
	})

	withBank(t, func(b *bank) {
		require.ErrorContains(b, b.process("1", b.topUp(nil)).Err, "requires a claim")
		b.requireCharges(0)
	})
}

func TestOnce_OversizedResultIsNotRetried(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.TakeOver, func(b *bank) {
		r := b.process("1", func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			_, err := worker.Once(ctx, m, "render", func(context.Context) (string, error) {
				return strings.Repeat("x", worker.MaxOutcome), nil
			})
			return worker.Effects{}, err
		})
		require.Equal(b, worker.CauseClaimExpired, r.Cause)
	})
}

func TestResolve_SuppliesStepResult(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		b.process("1", b.topUp(errNoResponse))
		p := b.replica(b.topUp(nil))
		m := bankMessage("1", `{}`)

		for _, mistyped := range []string{``, `{`, `"seven"`} {
			require.False(b, p.Resolve(b.Context(), m, true, []byte(mistyped)).Committed())
			require.Equal(b, "charge", p.Preview(b.Context(), m).Outcome.Existing.PendingStep())
		}

		require.True(b, p.Resolve(b.Context(), m, true, []byte(`7`)).Committed())
		b.requireCharges(1)
		b.requireBalance("a", 7)
	})
}

func TestResolve_NotDoneKeepsCompletedSteps(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		b.process("1", followedBy(b.topUp(nil), returning(worker.Effects{}, errNoResponse)))
		require.Zero(b, b.replica(b.topUp(nil)).Resolve(b.Context(), bankMessage("1", `{}`), false, nil).Cause)

		b.process("1", b.topUp(nil))
		b.requireCharges(1)
		b.requireBalance("a", 10)
	})
}

func TestResolve_RejectsAFindingAgainstARecordedResult(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		b.process("1", followedBy(b.topUp(nil), returning(worker.Effects{}, errors.New("next step failed"))))

		p, m := b.replica(b.topUp(nil)), bankMessage("1", `{}`)
		require.Equal(b, worker.CauseInvalidEffects, p.Resolve(b.Context(), m, false, nil).Cause)
		require.Equal(b, worker.CauseInvalidEffects, p.Resolve(b.Context(), m, true, []byte(`99`)).Cause)

		require.Equal(b, worker.Created, p.Resolve(b.Context(), m, true, []byte(`10`)).Judgement)
		b.requireBalance("a", 10)
		b.requireCharges(1)
	})
}

func TestOnce_EveryRunGetsTheSameTextIfItIsNotUTF8(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		var seen []string
		h := func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			name, err := worker.Once(ctx, m, "look up", func(context.Context) (json.RawMessage, error) {
				return json.RawMessage("\"M\xfcller\""), nil
			})
			require.NoError(b, err)
			seen = append(seen, string(name))
			return worker.Effects{}, errors.New("next step failed")
		}

		b.process("1", h)
		b.process("1", h)
		require.Equal(b, []string{"\"M\uFFFDller\"", "\"M\uFFFDller\""}, seen)
	})
}
