package review_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/identity"
	"github.com/orderworker/orderworker/worker/reason"
)

func TestObstacles_ClassifyEveryReasonCode(t *testing.T) {
	files, err := filepath.Glob("../../../worker/reason/*.go")
	require.NoError(t, err)

	codes := 0
	for _, name := range files {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		require.NoError(t, err)

		for node := range ast.Preorder(file) {
			spec, ok := node.(*ast.ValueSpec)
			if !ok || strings.HasSuffix(name, "_test.go") {
				continue
			}
			for _, value := range spec.Values {
				if code, ok := value.(*ast.BasicLit); ok {
					require.Contains(t, review.Obstacles, strings.Trim(code.Value, "\"`"), "add it to obstacle.go")
					codes++
				}
			}
		}
	}

	require.Greater(t, codes, 40)
}

func TestVerdict_IsRejectedOnlyByTheHandlersDecision(t *testing.T) {
	const neverApplied = review.State(review.NeverApplied)

	for name, tt := range map[string]struct {
		reason, marked string
		want           review.State
	}{
		"expired in the worker":     {reason.TTLExpired, reason.TTLExpired, neverApplied},
		"expired after a resubmit":  {reason.TTLExpired, "CardDeclined", neverApplied},
		"the handler's own code":    {"CardDeclined", "CardDeclined", review.StateRejected},
		"the default of rejections": {reason.Rejected, reason.Rejected, review.StateRejected},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, setup{}, func(t *testing.T, w *fixture) {
				m := message("m", `{"a":1}`)
				m.ApplicationProperties = map[string]any{worker.PropertyReason: tt.marked}
				w.deadLetter(tt.reason, m)

				item := w.list(review.Filter{})[0]
				require.Equal(t, tt.want, item.Verdict.State())

				offers := review.Offers(item.DeadLetter, item.Verdict, w.settings, review.Choice{}, time.Now())
				require.Equal(t, journal.Reprocess, offers[0].Action)
				require.Equal(t, journal.Reprocess, item.Verdict.Proposed())
				require.Equal(t, tt.want == review.StateRejected,
					strings.Contains(item.Verdict.Lead(), "If the handler was wrong, fix it and reprocess"))
			})
		})
	}
}

func TestVerdict_ExpiryAfterAStepIsAnUnfinishedClaim(t *testing.T) {
	m := message("m", `{}`)
	m.ApplicationProperties = map[string]any{worker.PropertyReason: reason.TTLExpired}

	preview := worker.Result{Admitted: true, Judgement: worker.ClaimExpired}
	preview.Outcome.Existing = &worker.Record{}
	v := review.Decide(queue.Parse(encode(t, m)), preview, source.Settings{Claims: true}, noon)
	require.Equal(t, review.StateClaimUnfinished, v.State())
}

func TestVerdict_DependsOnTheFormerKeyAndNotOnTheDetail(t *testing.T) {
	m := message("m", `{}`)
	m.ApplicationProperties = map[string]any{worker.PropertyStoredHash: "h"}
	kindOf := func(preview worker.Result) review.Kind {
		preview.Admitted = true
		preview.Commit.DocumentID = "finer"
		return review.Decide(queue.Parse(encode(t, m)), preview, source.Settings{}, noon).Kind
	}

	require.Equal(t, review.KeyForgotten, kindOf(worker.Result{Detail: "Any explanation."}))
	require.Equal(t, review.NeverApplied, kindOf(worker.Result{FormerKey: identity.Text("m")}))
}

func TestPlan_LeavesOutHandlerRejections(t *testing.T) {
	for name, tt := range map[string]struct {
		code, version string
		claims        bool
		planning      review.Planning
		steps         int
	}{
		"rejected": {code: "CardDeclined", version: "v2"},
		"explicit action": {
			code:     "CardDeclined",
			version:  "v2",
			planning: review.Planning{Action: journal.Reprocess},
			steps:    1,
		},
		"explicit action with claims": {
			code:     "CardDeclined",
			version:  "v2",
			claims:   true,
			planning: review.Planning{Action: journal.Resubmit},
		},
		"selected by reason": {
			code:     "CardDeclined",
			version:  "v2",
			planning: review.Planning{Filter: review.Filter{Reasons: []string{"CardDeclined"}}},
			steps:    1,
		},
		"older version":             {code: "CardDeclined", version: "v1", steps: 1},
		"older version with claims": {code: "CardDeclined", version: "v1", claims: true},
		"transient":                 {code: "HandlerError", version: "v2", steps: 1},
	} {
		t.Run(name, func(t *testing.T) {
			settings := func(s *source.Settings) { s.Version, s.Claims = "v2", tt.claims }
			inBubble(t, setup{settings: settings}, func(t *testing.T, w *fixture) {
				m := message("m", `{"a":1}`)
				m.ApplicationProperties = map[string]any{
					worker.PropertyReason:  tt.code,
					worker.PropertyVersion: tt.version,
				}
				w.deadLetter(tt.code, m)

				plan, summary, err := w.review.Plan(t.Context(), review.PlanHeader{ID: "p"}, tt.planning)
				require.NoError(t, err)
				require.Len(t, plan.Steps, tt.steps)
				require.Equal(t, tt.code, summary.Counts[0].Reason)
			})
		})
	}
}

// Release 2d238b6 set these codes itself, and they are natural choices for a handler.
func TestPlan_TakesAFormerCodeForARejection(t *testing.T) {
	for _, code := range []string{"IncompleteOrder", "InvalidDocuments", "LineConflict", "UnsupportedContentType"} {
		t.Run(code, func(t *testing.T) {
			withChanges(t, []change{{Reason: code}}, func(t *testing.T, w *changes) {
				require.Equal(t, review.StateRejected, w.list(review.Filter{})[0].Verdict.State())

				byDefault, _ := w.plan(review.Planning{})
				require.Empty(t, byDefault.Steps)

				byReason, _ := w.plan(review.Planning{Filter: review.Filter{Reasons: []string{code}}})
				require.Equal(t, []journal.Result{journal.Applied}, w.run(byReason, nil))
			})
		})
	}
}

func TestApply_ResumesBehindEarlierFailures(t *testing.T) {
	inBubble(t, setup{}, func(t *testing.T, w *fixture) {
		for i := range 12 {
			w.deadLetter("X", message(fmt.Sprint("bad", i), `{"reject":"no"}`))
		}

		w.deadLetter("X", message("good", `{"a":1}`))

		plan, _, err := w.review.Plan(t.Context(), review.PlanHeader{ID: "p", CreatedAt: time.Now()},
			review.Planning{})
		require.NoError(t, err)
		a, err := w.review.Application(plan, command(""))
		require.NoError(t, err)

		for run := range 2 {
			_, err = w.reviewer().Apply(t.Context(), a)
			require.NoError(t, err)
			require.Equal(t, run, w.mem.Creations("good"))
		}

		require.Len(t, w.journal.states(1), 2, "the handler ran once for a message that it rejects")
	})
}
