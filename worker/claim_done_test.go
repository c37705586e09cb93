package worker_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/storetest"
)

// alwaysDone is a reconciler that finds every call made, and finishes with its effects.
type alwaysDone worker.Effects

func (e alwaysDone) Reconcile(context.Context, worker.Message) (worker.Reconciliation, error) {
	return worker.Done(worker.Effects(e)), nil
}

func TestCommitter_RecordsReconciledOutcomeDespiteWithoutRecord(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		effects := worker.Apply(setBalance("a", 1)).WithoutRecord()
		effects.Outcome = []byte(`"charged"`)
		claim := worker.ClaimConfig{Lease: time.Minute, Reconciler: alwaysDone(effects)}
		c := ticketCommitter(t, worker.Config{Claim: claim}, storetest.NewMem())
		h := returning(worker.Effects{}, worker.InDoubt(errors.New("no response")))

		_, err := c.Commit(t.Context(), ticketRequest("k"), h)
		require.Error(t, err)

		for _, repeated := range []bool{false, true} {
			got, err := c.Commit(t.Context(), ticketRequest("k"), h)
			require.NoError(t, err)
			require.Equal(t, worker.Response{Outcome: effects.Outcome, Repeated: repeated}, got)
		}
	})
}

func TestReconciler_DoneLeavesNoStepInDoubt(t *testing.T) {
	t.Parallel()

	for _, effects := range []worker.Effects{worker.Apply(setBalance("a", 10)), worker.Ignore("Refunded")} {
		withClaims(t, worker.Intervene, func(b *bank) {
			b.config.Claim.Reconciler = alwaysDone(effects)
			c, h := b.committer(), b.topUp(errNoResponse)

			_, err := c.Commit(b.Context(), bankRequest(), h)
			require.Error(b, err)
			_, err = c.Commit(b.Context(), bankRequest(), h)
			require.NoError(b, err)

			want := []worker.Step{{Name: "charge", Result: []byte("null"), Supplied: true}}
			require.Equal(b, want, b.requestClaim(bankRequest()).Steps)
			b.requireCharges(1)
		})
	}
}

func TestReconciler_IgnoringCompletesClaimWithItsCode(t *testing.T) {
	t.Parallel()

	debit := worker.Patch("a", worker.Increment("/n", -70)).Where("c.n >= @1", 70).OrIgnore("TooLow")
	for _, effects := range []worker.Effects{worker.Apply(debit), worker.Ignore("TooLow")} {
		withClaims(t, worker.Intervene, func(b *bank) {
			b.write(setBalance("a", 0))
			b.config.Claim.Reconciler = alwaysDone(effects)
			c, h := b.committer(), returning(worker.Effects{}, worker.InDoubt(errors.New("no response")))

			_, err := c.Commit(b.Context(), requestWithKey("1"), h)
			require.Error(b, err)

			for _, repeated := range []bool{false, true} {
				got, err := c.Commit(b.Context(), requestWithKey("1"), h)
				require.NoError(b, err)
				require.Equal(b, worker.Response{Ignored: "TooLow", Repeated: repeated}, got)
				b.write(setBalance("a", 100))
			}
		})
	}
}

func TestReconciler_DoneBehindAPlainFunctionLeavesNoStepInDoubt(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.TakeOver, func(b *bank) {
		route := struct {
			worker.HandlerFunc
			alwaysDone
		}{b.topUp(errNoResponse), alwaysDone(worker.Apply(setBalance("a", 10)))}
		router := worker.Route(func(worker.Message) string { return "Pay" },
			map[string]worker.Handler{"Pay": route}, worker.RejectUnknown)

		b.process("1", router.Handle)
		require.True(b, b.process("1", router.Handle).Committed())
		b.requireSteps(worker.Step{Name: "charge", Result: []byte("null"), Supplied: true})
	})
}
