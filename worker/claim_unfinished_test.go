package worker_test

import (
	"context"
	"errors"
	"testing"
	"time"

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
