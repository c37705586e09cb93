package review_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/internal/ops/source/sourcetest"
)

func (w *changes) declareNoSessions() {
	w.settings.NoSessions = true
	w.review = review.NewReviewer(w.broker(), w.pipeline, w.journal, w.settings)
	w.review.Records = sourcetest.Unindexed{}
}

func TestBulk_WithoutSessionsKeepsTheOrderAndPassesAFailure(t *testing.T) {
	all := []change{{Session: "s", Reject: "no"}, {Session: "s"}, {Session: "s"}}

	for path, run := range bulkPaths {
		t.Run(path, func(t *testing.T) {
			withChanges(t, all, func(t *testing.T, w *changes) {
				w.declareNoSessions()

				require.Equal(t, []journal.Result{journal.Rejected, journal.Applied, journal.Applied}, run(w))
				require.Equal(t, []int{1, 2, 3}, w.finished)
			})
		})
	}
}

func TestPlan_WithoutSessionsNeitherWaitsNorWarns(t *testing.T) {
	all := []change{{Session: "s", Reason: "Declined"}, {Session: "s", Reason: "HandlerError"}}

	withChanges(t, all, func(t *testing.T, w *changes) {
		w.declareNoSessions()

		for _, reasons := range [][]string{nil, {"HandlerError"}} {
			a, summary := w.plan(review.Planning{Filter: review.Filter{Reasons: reasons}})
			require.Len(t, a.Steps, 1)
			require.Empty(t, summary.Warning)
		}
	})
}
