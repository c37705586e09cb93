package review_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/review"
)

func planOf(t testing.TB, steps ...journal.PlanStep) string {
	t.Helper()
	var b strings.Builder
	plan := review.Plan{
		PlanHeader: review.PlanHeader{ID: "p1", Queue: "orders", CreatedAt: noon, CreatedBy: "ann"},
		Steps:      steps,
	}
	require.NoError(t, plan.Write(&b))
	return b.String()
}

func step(n int64) journal.PlanStep {
	return journal.PlanStep{
		Sequence:   n,
		Action:     journal.Discard,
		Verdict:    review.AlreadyApplied,
		MessageID:  fmt.Sprint("m", n),
		EnqueuedAt: noon,
	}
}

func TestPlanFile_RoundTrips(t *testing.T) {
	p, err := review.ReadPlan(strings.NewReader(planOf(t, step(1), step(5))))
	require.NoError(t, err)
	require.Equal(t, review.PlanHeader{Version: 1, ID: "p1", Queue: "orders", CreatedAt: noon, CreatedBy: "ann"},
		p.PlanHeader)
	require.Equal(t, []journal.PlanStep{step(1), step(5)}, p.Steps)

	p, err = review.ReadPlan(strings.NewReader(planOf(t)))
	require.NoError(t, err)
	require.Empty(t, p.Steps)

	var text strings.Builder
	header := review.PlanHeader{
		Version: 1,
		ID:      "p1",
		Program: "shop",
		Choice:  review.Choice{NewTTL: review.TTL(24 * time.Hour), Acknowledged: true, UnknownProgram: true},
	}

	require.NoError(t, review.Plan{PlanHeader: header}.Write(&text))
	require.Contains(t, text.String(), `"newTtl":"24h0m0s","acknowledged":true,"unknownProgram":true}`)
	p, err = review.ReadPlan(strings.NewReader(text.String()))
	require.NoError(t, err)
	require.Equal(t, header, p.PlanHeader)
}

func TestPlanFile_RejectsDamage(t *testing.T) {
	whole := planOf(t, step(1), step(2), step(3))
	lines := strings.SplitAfter(whole, "\n")
	for name, text := range map[string]string{
		"empty":              "",
		"cut":                strings.Join(lines[:3], ""),
		"without a step":     strings.Join(append(lines[:1:1], lines[2:]...), ""),
		"step was changed":   strings.Replace(whole, "discard", "resubmit", 1),
		"without a header":   strings.Join(lines[1:], ""),
		"another version":    strings.Replace(whole, `"plan":1`, `"plan":3`, 1),
		"trailing data":      whole + lines[1],
		"not JSON":           "hello\n",
		"an unknown action":  strings.Replace(whole, "discard", "explode", 1),
		"cut in a line":      whole[:len(whole)-30],
		"steps out of order": lines[0] + lines[2] + lines[1],
	} {
		t.Run(name, func(t *testing.T) {
			_, err := review.ReadPlan(strings.NewReader(text))
			require.ErrorIs(t, err, review.ErrPlan)
		})
	}
}

func TestPlanFile_ReadsLongPlan(t *testing.T) {
	var steps []journal.PlanStep
	for n := int64(1); n <= 20_000; n++ {
		steps = append(steps, step(n))
	}
	p, err := review.ReadPlan(strings.NewReader(planOf(t, steps...)))
	require.NoError(t, err)
	require.Len(t, p.Steps, 20_000)
}

func FuzzReadPlan(f *testing.F) {
	f.Add(planOf(f, step(1), step(2)))
	f.Add("")
	f.Fuzz(func(t *testing.T, text string) {
		p, err := review.ReadPlan(strings.NewReader(text))
		if err != nil {
			require.ErrorIs(t, err, review.ErrPlan)
			return
		}
		for i, s := range p.Steps {
			require.True(t, s.Action.Plannable() && s.Sequence != 0 && (i == 0 || p.Steps[i-1].Sequence < s.Sequence))
		}
	})
}

func TestReadPlan_SurvivesResaving(t *testing.T) {
	text := strings.NewReplacer("\n", "\r\n\r\n", `,"`, ",\r\n  \"").Replace(planOf(t, step(1), step(5)))
	p, err := review.ReadPlan(strings.NewReader("\ufeff" + text))
	require.NoError(t, err)
	require.Equal(t, []journal.PlanStep{step(1), step(5)}, p.Steps)
}
