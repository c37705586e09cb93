package review_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/pending"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/fingerprint"
)

// use replaces the fixture's worker.
func (w *fixture) use(config worker.Config, handler worker.HandlerFunc) {
	w.t.Helper()
	var err error
	w.pipeline, err = worker.NewPipeline(config, w.store, handler)
	require.NoError(w.t, err)
	w.review = w.reviewer()
}

// fail processes a message that is not committed, and dead-letters it with its reason.
func (w *fixture) fail(id, body string) review.Item {
	w.t.Helper()
	m := message(id, body)
	result := w.pipeline.Process(w.t.Context(), queue.Parse(encode(w.t, m)).Received())
	require.False(w.t, result.Committed())

	m.ApplicationProperties = map[string]any{worker.PropertyReason: result.Reason}
	item, err := w.review.Find(w.t.Context(), w.deadLetter(result.Reason, m))
	require.NoError(w.t, err)
	return item
}

func (w *fixture) commit(id, body string) {
	w.t.Helper()
	m := queue.Parse(encode(w.t, message(id, body))).Received()
	require.True(w.t, w.pipeline.Process(w.t.Context(), m).Committed())
}

// chargeAndFail fails in the way that the MessageId names.
func chargeAndFail(ctx context.Context, m worker.Message) (worker.Effects, error) {
	_, err := worker.Once(ctx, m, "charge", func(context.Context) (string, error) {
		if m.MessageID == "timeout" {
			return "", worker.InDoubt(errors.New("no answer"))
		}
		return m.MessageID, nil
	})

	switch {
	case err != nil:
		return worker.Effects{}, err
	case m.MessageID == "declined":
		return worker.Effects{}, worker.Reject("CardDeclined", errors.New("no funds"))
	}
	return worker.Effects{}, errors.New("a bug")
}

func TestState_TellsExpiredClaimsApart(t *testing.T) {
	inBubble(t, setup{settings: func(s *source.Settings) { s.Claims = true }}, func(t *testing.T, w *fixture) {
		claims := worker.ClaimConfig{Lease: 30 * time.Second, OnExpired: worker.Intervene, OnceOnly: true}
		w.use(worker.Config{Claim: claims}, chargeAndFail)

		for id, want := range map[string]review.State{
			"timeout":  review.StateClaimInDoubt,
			"declined": review.StateRejected,
			"charged":  review.StateClaimUnfinished,
		} {
			v := w.fail(id, `{}`).Verdict
			require.Equal(t, review.ClaimExpired, v.Kind, id)
			require.Equal(t, want, v.State())
			require.Contains(t, v.Lead(), `step "charge"`)
			require.Equal(t, id == "timeout", len(v.Caveats()) == 1, "only a search for a call proves nothing")
			require.Len(t, w.list(review.Filter{States: []review.State{want}}), 1)
		}

		require.Len(t, w.list(review.Filter{States: []review.State{"claim-expired"}}), 3)
	})
}

func TestState_ClosedClaimIsNotAnOrdinaryCommit(t *testing.T) {
	inBubble(t, setup{settings: func(s *source.Settings) { s.Claims = true }}, func(t *testing.T, w *fixture) {
		claims := worker.ClaimConfig{Lease: 30 * time.Second, OnExpired: worker.Intervene, OnceOnly: true}
		w.use(worker.Config{Claim: claims}, chargeAndFail)
		w.fail("charged", `{}`)

		record, err := w.mem.Find(t.Context(), "charged", "charged")
		require.NoError(t, err)
		record.Partition = "charged"

		_, err = pending.Claims{Log: w.review.Log(), End: w.pipeline.CloseClaim}.Close(t.Context(),
			pending.ClaimOf(record), pending.Resolution{Done: true, Outcome: []byte(`"refunded"`)}, 0,
			journal.Author{Actor: "ann", Why: "refunded"})
		require.NoError(t, err)

		v := w.list(review.Filter{})[0].Verdict
		require.Equal(t, review.AlreadyApplied, v.Kind)
		require.Equal(t, review.StateClosed, v.State())
		require.Contains(t, v.Lead(), "was not applied: an operator closed its claim")
	})
}

func TestConflict_ProposesADiscardOnlyWithItsDifference(t *testing.T) {
	inBubble(t, setup{}, func(t *testing.T, w *fixture) {
		w.commit("shown", `{"amount":40}`)
		require.Equal(t, journal.Discard, w.fail("shown", `{"amount":41}`).Verdict.Proposed())

		w.use(worker.Config{}, func(context.Context, worker.Message) (worker.Effects, error) {
			return worker.Create(worker.Document{Type: "receipt", Content: []byte(`{"paid":true}`)}), nil
		})
		w.commit("hidden", `{"amount":40}`)

		item := w.fail("hidden", `{"amount":41}`)
		require.Equal(t, journal.Compare, item.Verdict.Proposed())
		require.Contains(t, item.Verdict.Lead(), "its content differs. Keep this message")
	})
}

func TestConflict_SaysWhenOnlyTheFormattingDiffers(t *testing.T) {
	inBubble(t, setup{}, func(t *testing.T, w *fixture) {
		w.use(worker.Config{Admission: admission.Config{Form: fingerprint.FormBytes}}, handle)
		w.commit("a", `{"x":1,"y":2}`)

		require.Contains(t, w.fail("a", `{"y":2, "x":1}`).Verdict.Lead(), "only in formatting")
		require.NotContains(t, w.fail("a", `{"y":3, "x":1}`).Verdict.Lead(), "formatting")
	})
}

func TestOfKey_IgnoresFormatting(t *testing.T) {
	inBubble(t, setup{}, func(t *testing.T, w *fixture) {
		w.deadLetter("X", message("a", `{"x":1,"y":2}`))
		w.deadLetter("X", message("a", `{ "y": 2, "x": 1.0 }`))
		different := w.deadLetter("X", message("a", `{"x":1,"y":3}`))

		others, err := w.review.OfKey(t.Context(), w.list(review.Filter{})[0].DeadLetter, 0)
		require.NoError(t, err)
		require.Equal(t, []int64{different}, others)
	})
}

func TestImport_DoesNotBlameTheSettingsForAnEdit(t *testing.T) {
	inBubble(t, setup{}, func(t *testing.T, w *fixture) {
		exported := func(recordedID, id, body string) review.Outcome {
			m := message("a", `{}`)
			m.ApplicationProperties = map[string]any{worker.PropertyDocumentID: recordedID}
			edited := message(id, body)
			edited.ApplicationProperties = m.ApplicationProperties

			line := queue.Parse(encode(t, edited))
			line.Original = queue.Parse(encode(t, m))
			out, err := w.review.ImportOne(t.Context(), command(journal.Reprocess), line)
			require.NoError(t, err)
			require.Equal(t, journal.Refused, out.Result)
			return out
		}

		for want, out := range map[string]review.Outcome{
			"key or partition was edited": exported("a", "b", `{}`),
			"cannot read the edited line": exported("a", "a", `{`),
		} {
			require.Contains(t, out.Detail, want)
			require.NotContains(t, out.Detail, "settings")
			require.Empty(t, out.State)
		}

		out := exported("other", "a", `{}`)
		require.EqualValues(t, review.OtherSettings, out.State)
		require.NotContains(t, out.Detail, "--new-key")
	})
}
