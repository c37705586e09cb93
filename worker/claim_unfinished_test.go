package worker_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

var errRefusedCard = worker.Reject("Declined", errors.New("no"))

func TestCommit_MarksCallsWithoutCommit(t *testing.T) {
	t.Parallel()

	rejecting := returning(worker.Effects{}, errRefusedCard)
	step := func(err error) worker.HandlerFunc {
		return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			_, err := worker.Once(ctx, m, "other", func(context.Context) (int, error) { return 1, err })
			return worker.Effects{}, err
		}
	}
	reading := func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		_, _ = m.Read(ctx, "stock")
		return worker.Effects{}, errRefusedCard
	}
	asking := func(step string, then worker.HandlerFunc) worker.HandlerFunc {
		return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			_, _, _ = worker.OnceResult[int](ctx, m, step)
			return then(ctx, m)
		}
	}
	misreading := func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		_, _, _ = worker.OnceResult[bool](ctx, m, "charge")
		return worker.Effects{}, errRefusedCard
	}
	dropping := func(e worker.Effects) worker.HandlerFunc { return asking("charge", returning(e, errRefusedCard)) }
	afterOther := func(then worker.HandlerFunc) worker.HandlerFunc { return followedBy(step(nil), then) }

	for name, c := range map[string]struct {
		then worker.HandlerFunc
		want worker.Awaiting
	}{
		"asks for the result":  {asking("charge", rejecting), worker.AwaitingNothing},
		"asks, and then reads": {asking("charge", reading), worker.AwaitingNothing},
		"asks for both":        {afterOther(asking("charge", asking("other", rejecting))), worker.AwaitingNothing},
		"asks, and ignores":    {dropping(worker.Ignore("Declined")), worker.AwaitingNothing},

		"rejects the result":   {rejecting, worker.AwaitingOperator},
		"rejects after a read": {reading, worker.AwaitingOperator},
		"asks for the first":   {asking("charge", afterOther(rejecting)), worker.AwaitingOperator},
		"asks for the second":  {afterOther(asking("other", rejecting)), worker.AwaitingOperator},
		"refund fails": {
			asking("charge", followedBy(step(errProviderDown), rejecting)), worker.AwaitingOperator,
		},
		"cannot decode": {misreading, worker.AwaitingOperator},
		"drops a message": {
			dropping(worker.Effects{}.Send(worker.JSONMessage("payments", "Refund", 1))), worker.AwaitingOperator,
		},
		"drops a change":     {dropping(worker.Apply(setBalance("refund", 1))), worker.AwaitingOperator},
		"drops an outcome":   {dropping(worker.Effects{Outcome: []byte(`1`)}), worker.AwaitingOperator},
		"asks, and fails":    {asking("charge", returning(worker.Effects{}, errors.New("down"))), worker.AwaitingCaller},
		"later step rejects": {step(errRefusedCard), worker.AwaitingOperator},
		"invalid effects":    {returning(worker.Effects{}, nil), worker.AwaitingOperator},
		"invalid response": {
			returning(worker.Effects{}, worker.Reject(reason.InvalidEffects, errors.New("status"))),
			worker.AwaitingOperator,
		},
		"store rejects": {debiting(worker.Change.OrReject), worker.AwaitingOperator},
		"fails":         {returning(worker.Effects{}, errors.New("down")), worker.AwaitingCaller},
	} {
		t.Run(name, func(t *testing.T) {
			withClaims(t, worker.Intervene, func(b *bank) {
				b.write(setBalance("a", 0))
				charge := func(ctx context.Context, m worker.Message) (worker.Effects, error) {
					_, err := worker.Once(ctx, m, "charge", func(context.Context) (int64, error) {
						return int64(b.charges.Add(1)), nil
					})
					return worker.Effects{}, err
				}

				for range 2 { // a repeat changes nothing
					_, err := b.committer().Commit(b.Context(), bankRequest(), followedBy(charge, c.then))
					require.Error(b, err)
					require.Equal(b, c.want != worker.AwaitingNothing, errors.Is(err, worker.ErrUncommittedCall), err)
					require.NotContains(b, err.Error(), "eprocess")
					require.Equal(b, c.want, b.requestClaim(bankRequest()).Claim.Awaiting)
				}
				b.requireCharges(1)
			})
		})
	}
}

func TestCommit_RejectionOfAnAcceptedResultAwaitsAnOperator(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		b.write(setBalance("a", 0))
		h := worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			effects, err := booking(10)(ctx, m)
			require.NoError(b, err)

			first := false
			_, err = worker.Once(ctx, m, "charge", func(context.Context) (int, error) {
				first = true
				b.write(setBalance("a", 5))
				return 10, nil
			})
			if err == nil && !first { // the rerun has read the new balance
				err = errRefusedCard
			}
			return effects, err
		})

		for range 2 {
			_, err := b.committer().Commit(b.Context(), bankRequest(), h)
			require.ErrorIs(b, err, worker.ErrUncommittedCall)
			require.ErrorAs(b, err, new(*worker.RejectError))
		}
	})
}

// payingPrice charges the balance of "price", and rejects if it differs from the amount charged.
func (b *bank) payingPrice(duringCharge func()) worker.HandlerFunc {
	return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		price, err := balanceOf(ctx, m, "price")
		if err != nil {
			return worker.Effects{}, err
		}

		charged, err := worker.Once(ctx, m, "charge", func(context.Context) (int, error) {
			duringCharge()
			return price, nil
		})
		if err == nil && charged != price {
			err = errRefusedCard
		}
		return worker.Apply(setBalance("a", charged)), err
	}
}

func TestCommit_RejectionOfAnEarlierAttemptsCallAwaitsAnOperator(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		b.write(setBalance("price", 10))
		h := b.payingPrice(func() { b.storeOutage(3 * time.Minute) })
		_, err := b.committer().Commit(b.Context(), bankRequest(), h)
		require.ErrorIs(b, err, worker.ErrUncommittedCall)

		time.Sleep(5 * time.Minute)
		b.write(setBalance("price", 12))
		for range 2 {
			_, err = b.committer().Commit(b.Context(), bankRequest(), h)
			require.ErrorIs(b, err, errRefusedCard)
			require.ErrorIs(b, err, worker.ErrUncommittedCall)
			require.Equal(b, worker.AwaitingOperator, b.requestClaim(bankRequest()).Claim.Awaiting)
		}
	})
}

func TestCommit_LatestRunDecidesWhetherACallIsAcknowledged(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		for _, want := range []worker.Awaiting{worker.AwaitingNothing, worker.AwaitingOperator, worker.AwaitingNothing} {
			h := worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
				_, _ = worker.Once(ctx, m, "checkout", func(ctx context.Context) (int, error) {
					_, err := b.topUp(nil)(ctx, m)
					return 1, err
				})
				if want == worker.AwaitingNothing { // which also stands for the step within it
					_, _, _ = worker.OnceResult[int](ctx, m, "checkout")
				}
				return worker.Effects{}, errRefusedCard
			})

			_, err := b.committer().Commit(b.Context(), bankRequest(), h)
			require.ErrorIs(b, err, errRefusedCard)
			require.Equal(b, want, b.requestClaim(bankRequest()).Claim.Awaiting)
		}
		b.requireCharges(1)
	})
}

func TestCommit_RetriesDoNotRestartTheWait(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		h := worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			_, err := worker.Once(ctx, m, "charge", func(context.Context) (int, error) { return 1, nil })
			return worker.Effects{}, errors.Join(err, errors.New("down"))
		})
		fail := func() *worker.ClaimRecord {
			_, err := b.committer().Commit(b.Context(), bankRequest(), h)
			require.ErrorIs(b, err, worker.ErrUncommittedCall)
			return b.requestClaim(bankRequest()).Claim
		}

		first := fail()
		for range 2 {
			time.Sleep(time.Minute)
			require.WithinDuration(b, first.Since, fail().WaitingSince, 0)
		}
	})
}

func TestCommit_ReportsNoCallIfNoneWasMade(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		_, err := b.committer().Commit(b.Context(), bankRequest(), b.topUp(errRefusedCard))
		require.ErrorAs(b, err, new(*worker.RejectError))
		require.NotErrorIs(b, err, worker.ErrUncommittedCall)
	})
}

func TestCloseClaim_RefusesADoubtAndLosesToARetry(t *testing.T) {
	t.Parallel()

	for _, finished := range []bool{false, true} {
		withClaims(t, worker.Intervene, func(b *bank) {
			r := bankRequest()
			closeClaim := func(claim worker.Record) error {
				return b.replica(booking(0)).CloseClaim(b.Context(), claim, finished, []byte("1"))
			}

			doubt := b.strand(r, b.topUp(errNoResponse))
			require.ErrorContains(b, closeClaim(doubt), "Resolve it first")
			require.NoError(b, b.resolveClaim(doubt, true, "10"))

			seen := b.requestClaim(r)
			require.Equal(b, worker.AwaitingCaller, seen.Claim.Awaiting)
			_, err := b.committer().Commit(b.Context(), r, b.topUp(nil))
			require.NoError(b, err)

			require.ErrorAs(b, closeClaim(seen), new(*worker.StateMovedError))
			b.requireOneTopUp()
		})
	}
}

const unappliedWarning = "effects were not applied after an external call"

// chargeThen charges with Once, and then returns effects.
func (b *bank) chargeThen(effects worker.Effects) worker.HandlerFunc {
	return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		_, err := worker.Once(ctx, m, "charge", func(context.Context) (string, error) {
			b.charges.Add(1)
			return "ch_1", nil
		})
		return effects, err
	}
}

func TestOnce_StepOutlivesEffectsThatTheStoreDeclines(t *testing.T) {
	t.Parallel()

	patch := worker.Patch("a", worker.Set("/paid", true))
	for name, effects := range map[string]worker.Effects{
		"stale upsert":               worker.Apply(setBalance("a", 1)).SetVersion("a", "/n", 1),
		"stale patch":                worker.Apply(patch).SetVersion("a", "/n", 1),
		"stale delete":               worker.Apply(worker.Delete("a", "")).SetVersion("a", "/n", 1),
		"stale without a record":     worker.Apply(setBalance("a", 1)).SetVersion("a", "/n", 1).WithoutRecord(),
		"false condition":            worker.Apply(patch.Where("c.n = @1", 1).OrIgnore("Moved")),
		"existing document":          worker.Apply(worker.Insert("a", []byte(`{}`)).OrIgnore("Exists")),
		"condition without a record": worker.Apply(patch.Where("c.n = @1", 1).OrIgnore("Moved")).WithoutRecord(),
	} {
		t.Run(name, func(t *testing.T) {
			for _, onceOnly := range []bool{false, true} {
				withClaims(t, worker.TakeOver, func(b *bank) {
					var logs bytes.Buffer
					b.config.Logger = slog.New(slog.NewTextHandler(&logs, nil))
					b.config.Claim.OnceOnly = onceOnly
					b.write(setBalance("a", 5))
					before := b.stored("a")

					b.work(b.chargeThen(effects), "1", "1")

					require.Empty(b, b.env.DeadLetters())
					require.Equal(b, before, b.stored("a"))
					require.Nil(b, b.requireSteps(completedCharge).Claim)
					b.requireCharges(1)
					require.Regexp(b, `level=WARN msg="`+unappliedWarning+`".* steps=\[charge\]`, logs.String())
					require.NotContains(b, logs.String(), "ch_1")
				})
			}
		})
	}
}

func TestOnce_NoWarningForHandlersOwnAnswer(t *testing.T) {
	t.Parallel()

	for _, effects := range []worker.Effects{worker.Ignore("Declined"), worker.Apply(setBalance("a", 1))} {
		withClaims(t, worker.TakeOver, func(b *bank) {
			var logs bytes.Buffer
			b.config.Logger = slog.New(slog.NewTextHandler(&logs, nil))

			b.process("1", b.chargeThen(effects))

			b.requireSteps(completedCharge)
			require.NotContains(b, logs.String(), unappliedWarning)
		})
	}
}

// openAccount charges, and is then rejected if the account "a" exists.
func (b *bank) openAccount() worker.HandlerFunc {
	return b.charging(returning(worker.Apply(worker.Insert("a", []byte(`{"n":1}`)).OrReject("Exists")), nil))
}

func TestClaim_DuplicateOfDeadLetterMakesNoCall(t *testing.T) {
	t.Parallel()

	applying := func(c worker.Change) func(*bank) worker.HandlerFunc {
		return func(b *bank) worker.HandlerFunc { return b.charging(returning(worker.Apply(c), nil)) }
	}

	for code, handler := range map[string]func(*bank) worker.HandlerFunc{
		"Exists":                   (*bank).openAccount,
		reason.ConditionFailed:     applying(worker.Patch("a", worker.Set("/n", 1)).Where("c.n > @1", 9)),
		reason.ChangeTargetMissing: applying(worker.Patch("absent", worker.Set("/n", 1))),
		reason.InvalidEffects:      applying(worker.Upsert("a", []byte(`[]`))),
		reason.ClaimExpired: func(b *bank) worker.HandlerFunc {
			return racedBy(func() { b.write(setBalance("a", 5)) }, b.charging(booking(10)))
		},
	} {
		t.Run(code, func(t *testing.T) {
			withClaims(t, worker.TakeOver, func(b *bank) {
				b.config.Retry.Spread = lease
				b.write(setBalance("a", 0))
				b.work(handler(b), "1", "1", "1")

				b.requireCharges(1)
				var reasons []string
				for _, l := range b.env.DeadLetters() {
					reasons = append(reasons, l.Reason)
				}
				require.ElementsMatch(b, []string{code, reason.ClaimExpired, reason.ClaimExpired}, reasons)
			})
		})
	}
}

func TestClaim_PolicyAppliesToRepeatOfRefusedRequest(t *testing.T) {
	t.Parallel()

	for policy, want := range map[worker.ClaimPolicy]struct {
		err     error
		charges int
	}{
		worker.TakeOver:  {nil, 2},
		worker.Intervene: {worker.ErrRequestInDoubt, 1},
	} {
		withClaims(t, policy, func(b *bank) {
			b.write(setBalance("a", 0))
			_, err := b.committer().Commit(b.Context(), bankRequest(), b.openAccount())
			require.ErrorIs(b, err, worker.ErrUncommittedCall)

			b.write(worker.Delete("a", ""))
			_, err = b.committer().Commit(b.Context(), bankRequest(), b.openAccount())
			require.ErrorIs(b, err, want.err)
			b.requireCharges(want.charges)
		})
	}
}

func TestClaim_RejectionAfterTakeoverAppliesToDuplicates(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.TakeOver, func(b *bank) {
		b.process("1", returning(worker.Effects{}, errNoResponse))
		b.work(booking(-10), "1", "1")

		require.Len(b, b.env.DeadLetters(), 2)
		for _, l := range b.env.DeadLetters() {
			require.Equal(b, "InsufficientFunds", l.Reason)
		}
	})
}

func TestClaim_OperatorTakesOverDeadLetter(t *testing.T) {
	t.Parallel()

	reprocessed := bankMessage("1", `{}`)
	reprocessed.DeadLetterReason = new("Exists")
	resubmitted := bankMessage("1", `{}`)
	resubmitted.ApplicationProperties[worker.PropertyResubmitCount] = int32(1)

	for name, m := range map[string]*azservicebus.ReceivedMessage{"reprocess": reprocessed, "resubmit": resubmitted} {
		t.Run(name, func(t *testing.T) {
			withClaims(t, worker.TakeOver, func(b *bank) {
				b.write(setBalance("a", 0))
				b.work(b.openAccount(), "1")
				b.write(worker.Delete("a", ""))

				// A failed reprocess leaves the claim with the operator.
				b.replica(returning(worker.Effects{}, errors.New("busy"))).Process(b.Context(), reprocessed)
				require.Equal(b, reason.ClaimExpired, b.process("1", b.openAccount()).Reason)

				require.Equal(b, worker.Created, b.replica(b.openAccount()).Process(b.Context(), m).Judgement)
				require.Equal(b, worker.Duplicate, b.process("1", b.openAccount()).Judgement)
				b.requireCharges(2)
			})
		})
	}
}
