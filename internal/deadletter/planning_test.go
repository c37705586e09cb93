package deadletter_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/deadletter"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

func (w *till) steps(p deadletter.Planning) []deadletter.PlanStep {
	plan, _, err := w.review.Plan(w.t.Context(), deadletter.PlanHeader{ID: "p"}, p)
	require.NoError(w.t, err)
	return plan.Steps
}

func TestPlan_LeavesOutRejectionsAndClaimsByDefault(t *testing.T) {
	declined, lost := worker.Reject("Declined", errTest), worker.InDoubt(errTest)

	for name, tt := range map[string]struct {
		err           error
		code, meaning string
		byReason      int
	}{
		"rejected after a step": {declined, "Declined", "The handler rejected", 1},
		"rejection not settled": {declined, reason.MaxDeliveryCountExceeded, "recorded", 0},
		"rejected in doubt":     {lost, "Declined", "The handler rejected", 0},
		"rejected then applied": {nil, "Declined", "was applied", 1},
		"in doubt":              {lost, reason.ClaimExpired, "may have succeeded", 0},
		"document exists":       {errTest, reason.DocumentConflict, "already existed", 0},
	} {
		for _, policy := range []worker.ClaimPolicy{worker.Intervene, worker.TakeOver} {
			t.Run(fmt.Sprint(name, "/", policy), func(t *testing.T) {
				withTill(t, policy, func(t *testing.T, w *till) {
					w.attempt(tt.err, tt.code)
					require.Contains(t, w.list(deadletter.Filter{})[0].Verdict.Meaning(), tt.meaning)

					accepted := deadletter.Choice{Acknowledged: true}
					byReason := deadletter.Filter{Reasons: []string{tt.code}}
					require.Empty(t, w.steps(deadletter.Planning{}))
					require.Empty(t, w.steps(deadletter.Planning{Choice: accepted}))
					require.Len(t, w.steps(deadletter.Planning{Choice: accepted, Filter: byReason}), tt.byReason)
				})
			})
		}
	}
}

func TestPlan_ResumesClaimsOnRequestExceptRejections(t *testing.T) {
	for code, steps := range map[string]int{reason.HandlerError: 1, "Declined": 0} {
		withTill(t, worker.Intervene, func(t *testing.T, w *till) {
			w.attempt(errTest, code)
			require.Len(t, w.steps(deadletter.Planning{Action: deadletter.Reprocess}), steps, code)
		})
	}
}
