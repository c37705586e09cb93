package worker_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

var errDeclined = errors.New("declined")

// orElse runs fallback if h fails for any reason.
func orElse(h, fallback worker.HandlerFunc) worker.HandlerFunc {
	return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		effects, err := h(ctx, m)
		if err != nil {
			return fallback(ctx, m)
		}
		return effects, nil
	}
}

// withoutStore makes the store unavailable for the first call of h.
func (b *bank) withoutStore(h worker.HandlerFunc) worker.HandlerFunc {
	return racedBy(b.env.Services.Faults.Clear, b.duringOutage(time.Hour, h))
}

func countAccounts(ctx context.Context, m worker.Message) (worker.Effects, error) {
	accounts, err := worker.Query[struct{ N int }](ctx, m, "IS_DEFINED(c.n)")
	return worker.Apply(setBalance("count", len(accounts))), err
}

func TestQuery_SwallowedOutageDecidesNothing(t *testing.T) {
	t.Parallel()

	for name, fallback := range map[string]worker.HandlerFunc{
		"reject": returning(worker.Effects{}, worker.Reject("NoAccounts", errDeclined)),
		"ignore": returning(worker.Ignore("NoAccounts"), nil),
		"write":  returning(worker.Apply(setBalance("count", 0)), nil),
		"retry":  countAccounts,
	} {
		t.Run(name, func(t *testing.T) {
			withBank(t, func(b *bank) {
				b.write(setBalance("a", 50))
				b.work(orElse(b.withoutStore(countAccounts), fallback), "1")
				b.requireBalance("count", 1)
			})
		})
	}
}

func TestRead_TimedOutDocumentIsNotOverwritten(t *testing.T) {
	t.Parallel()

	impatient := func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		ctx, cancel := context.WithTimeout(ctx, 0)
		defer cancel()
		return booking(10)(ctx, m)
	}

	for id, want := range map[string]worker.Cause{"a": worker.CauseHandlerError, "other": worker.CauseCommitted} {
		withBank(t, func(b *bank) {
			b.write(setBalance("a", 50))
			r := b.process("1", orElse(impatient, returning(worker.Apply(setBalance(id, 10)), nil)))
			b.requireBalance("a", 50)
			require.Equal(b, want, r.Cause)
		})
	}
}

func TestClaim_SwallowedReadErrorCommitsNothing(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		b.write(setBalance("a", 50))
		firstDeposit := returning(worker.Apply(setBalance("a", 10)), nil)
		b.work(b.charging(orElse(b.withoutStore(booking(10)), firstDeposit)), "1")

		b.requireBalance("a", 50)
		b.requireCharges(1)
		require.Equal(b, reason.ClaimExpired, b.env.DeadLetters()[0].Reason)
	})
}

func TestClaim_UnusableReadIsInDoubt(t *testing.T) {
	t.Parallel()

	for name, h := range map[string]worker.HandlerFunc{
		"load": func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			_, err := worker.Load[struct{ N int }](ctx, m, "a")
			return worker.Effects{}, err
		},
		"query": countAccounts,
		"invalid query": func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			_, err := worker.Query[struct{}](ctx, m, "c.n = @1")
			return worker.Effects{}, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			withClaims(t, worker.Intervene, func(b *bank) {
				b.config.Retry.Spread = lease
				b.write(worker.Upsert("a", []byte(`{"n":"50"}`)))
				b.work(b.charging(h), "1")

				b.requireCharges(1)
				require.Equal(b, reason.ClaimExpired, b.env.DeadLetters()[0].Reason)
			})
		})
	}
}

func TestClaim_UndeclaredDestinationRepeatsNoCall(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.TakeOver, func(b *bank) {
		b.config.Retry.Spread = lease
		effects := worker.Apply(setBalance("a", 10)).Send(worker.JSONMessage("receipts", "Paid", 10))
		b.work(b.charging(returning(effects, nil)), "1", "1")

		b.requireCharges(1)
		require.Len(b, b.env.DeadLetters(), 2)
	})
}

func TestOnce_StoreOutageIsNotAFailedCall(t *testing.T) {
	t.Parallel()

	for name, fallback := range map[string]worker.HandlerFunc{
		"reject": returning(worker.Effects{}, worker.Reject("PaymentFailed", errDeclined)),
		"write":  returning(worker.Apply(setBalance("failures", 1)), nil),
		"other step": func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			return worker.Once(ctx, m, "other-card", func(context.Context) (worker.Effects, error) {
				t.Error("the second card was charged although the first was never tried")
				return worker.Effects{}, nil
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withClaims(t, worker.Intervene, func(b *bank) {
				b.work(orElse(b.withoutStore(b.topUp(nil)), fallback), "1")
				b.requireCharges(1)
				b.requireBalance("a", 10)
			})
		})
	}
}

func TestOnce_LostRaceAfterFailedStepRunsAgain(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		countDeclines := orElse(b.topUp(errDeclined), booking(1))
		b.work(racedBy(func() { b.write(setBalance("a", 5)) }, countDeclines), "1")
		b.requireBalance("a", 6)
	})
}

func TestOnce_FailedStepKeepsOtherDoubt(t *testing.T) {
	t.Parallel()

	doubt := returning(worker.Effects{}, errNoResponse)
	ignore := returning(worker.Ignore("X"), nil)

	withClaims(t, worker.Intervene, func(b *bank) {
		require.Equal(b, worker.CauseClaimExpired, b.process("1", orElse(b.topUp(errDeclined), doubt)).Cause)
		require.Equal(b, worker.CauseIgnored, b.process("2", orElse(b.topUp(errDeclined), ignore)).Cause)
	})

	withClaims(t, worker.TakeOver, func(b *bank) {
		b.process("1", doubt)
		require.Equal(b, worker.CauseClaimExpired, b.process("1", orElse(b.topUp(errDeclined), ignore)).Cause)
	})
}

func TestOnce_WarnsOfReusedName(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		logs := &logBuffer{}
		b.config.Logger = slog.New(slog.NewJSONHandler(logs, nil))

		b.process("1", racedBy(func() { b.write(setBalance("a", 5)) }, b.topUp(nil)))
		require.NotContains(b, logs.String(), "step name")

		b.process("2", followedBy(b.topUp(nil), b.topUp(nil)))
		require.Contains(b, logs.String(), "step name")
	})
}

// duringOutage starts a store outage just before the first run of h.
func (b *bank) duringOutage(d time.Duration, h worker.HandlerFunc) worker.HandlerFunc {
	return followedBy(racedBy(func() { b.storeOutage(d) }, order), h)
}

func TestClaim_ReadWaitsForShortOutage(t *testing.T) {
	t.Parallel()

	for name, h := range map[string]worker.HandlerFunc{
		"read": booking(10),
		"query": func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			_, err := worker.Query[struct{}](ctx, m, "c.n > @1", 0)
			return worker.Apply(setBalance("a", 10)), err
		},
	} {
		t.Run(name, func(t *testing.T) {
			withClaims(t, worker.TakeOver, func(b *bank) {
				b.work(b.charging(b.duringOutage(40*time.Second, h)), "1")
				b.requireCharges(1)
				b.requireBalance("a", 10)
			})
		})
	}
}

func TestClaim_FailedReadIsInDoubt(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		b.work(b.charging(b.duringOutage(3*time.Minute, booking(10))), "1")
		b.requireCharges(1)
		require.Equal(b, reason.ClaimExpired, b.env.DeadLetters()[0].Reason)
	})

	withClaims(t, worker.TakeOver, func(b *bank) {
		b.config.Claim.Reconciler = bookingReconciler{}
		b.work(b.charging(b.duringOutage(3*time.Minute, booking(10))), "1")
		b.requireCharges(1)
		b.requireBalance("a", 10)
	})
}

func TestOnce_FailedReadAfterStepResumes(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		b.work(followedBy(b.topUp(nil), b.duringOutage(3*time.Minute, booking(10))), "1")
		b.requireCharges(1)
		b.requireBalance("a", 10)
	})
}
