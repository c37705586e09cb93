package worker_test

import (
	"errors"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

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
