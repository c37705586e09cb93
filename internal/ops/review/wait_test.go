package review_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

func TestAct_LimitsWaitForStore(t *testing.T) {
	inBubble(t, setup{}, func(t *testing.T, w *fixture) {
		n := w.deadLetter("X", message("m1", `{"a":1}`))
		w.store.Down(&worker.UnavailableError{Cause: errors.New("503")})
		w.patience = 40 * time.Second
		began := time.Now()
		out := w.act(command(journal.Reprocess), n)
		require.Len(t, out, 1)
		require.Equal(t, journal.StoreDown, out[0].Result)
		require.InDelta(t, 40*time.Second, time.Since(began), float64(35*time.Second))
		require.Equal(t, 1, w.count(dead).Active, "the lock is released")
	})
}

func TestList_WaitsWhileThrottled(t *testing.T) {
	inBubble(t, setup{}, func(t *testing.T, w *fixture) {
		for i := range 30 {
			w.deadLetter("X", message(fmt.Sprint("m", i), `{"a":1}`))
		}

		throttled := downPipeline{Pipeline: w.pipeline, until: time.Now().Add(2 * time.Second)}
		w.review = review.NewReviewer(w.broker(), throttled, w.journal, w.settings)
		for _, item := range w.list(review.Filter{}) {
			require.Equal(t, review.NeverApplied, item.Verdict.Kind)
		}

		throttled.until = time.Now().Add(time.Hour)
		w.review = review.NewReviewer(w.broker(), throttled, w.journal, w.settings)
		began := time.Now()
		for _, item := range w.list(review.Filter{}) {
			require.Equal(t, review.Undecided, item.Verdict.Kind)
		}

		require.Less(t, time.Since(began), 2*time.Minute, "the outage wait is not repeated for each message")
	})
}

// unorderedPeekBroker returns pages out of order, like a partitioned queue.
type unorderedPeekBroker struct{ queue.Broker }

func (s unorderedPeekBroker) Peek(ctx context.Context, from int64, limit int) ([]*queue.Message, error) {
	messages, err := s.Broker.Peek(ctx, from, limit)
	if len(messages) > 2 {
		messages[0], messages[2] = messages[2], messages[0]
	}
	return messages, err
}

func TestList_RejectsDescendingNumbers(t *testing.T) {
	inBubble(t, setup{}, func(t *testing.T, w *fixture) {
		for i := range 5 {
			w.deadLetter("X", message(fmt.Sprint("m", i), `{"a":1}`))
		}
		reviewer := review.NewReviewer(unorderedPeekBroker{w.broker()}, w.pipeline, w.journal, w.settings)
		var last error
		for _, err := range reviewer.List(t.Context(), review.Filter{}) {
			last = err
		}
		require.ErrorContains(t, last, "listing is incomplete")
	})
}

func TestReprocess_LaterVersionNeedsAcknowledgement(t *testing.T) {
	inBubble(t, setup{}, func(t *testing.T, w *fixture) {
		var all []int64
		for i := range 3 {
			all = append(all, w.deadLetter("X", message("multi-a", fmt.Sprintf(`{"a":%d}`, i))))
		}

		for _, action := range []journal.Action{journal.Reprocess, journal.Resubmit} {
			out := w.act(command(action), all[2])[0]
			require.Equal(t, journal.Refused, out.Result)
			last := review.Application{
				Command: command(action),
				Steps:   []journal.PlanStep{{Sequence: all[2], Action: action}},
			}
			require.NoError(t, w.review.DryRun(t.Context(), last, func(would review.Outcome) {
				require.Equal(t, out, would)
			}))
			require.Contains(t, out.Detail,
				fmt.Sprintf("2 earlier dead letters with the same key and different content, starting with %d",
					all[0]))
		}

		item, err := w.review.Find(t.Context(), all[2])
		require.NoError(t, err)
		others, err := w.review.OfKey(t.Context(), item.DeadLetter, 0)
		require.NoError(t, err)
		require.Equal(t, all[:2], others)
		require.Equal(t, journal.Applied, w.act(command(journal.Reprocess), all[0])[0].Result)

		c := command(journal.Reprocess)
		c.Choice.Acknowledged = true
		require.Equal(t, journal.Refused, w.act(c, all[2])[0].Result, "it is a conflict now")
	})
}

func TestReprocess_LaterCopyNeedsNone(t *testing.T) {
	inBubble(t, setup{}, func(t *testing.T, w *fixture) {
		first := w.deadLetter("X", message("m1", `{"a":1}`))
		later := w.deadLetter("Y", message("m1", `{"a":1}`))
		require.Equal(t, journal.Applied, w.act(command(journal.Reprocess), later)[0].Result)
		require.Equal(t, journal.Duplicate, w.act(command(journal.Reprocess), first)[0].Result)
	})
}

func TestReprocess_StoredLaterVersionNeedsNone(t *testing.T) {
	inBubble(t, setup{}, func(t *testing.T, w *fixture) {
		w.deadLetter("X", message("m1", `{"a":1}`))
		later := w.deadLetter("X", message("m1", `{"a":2}`))
		w.apply("m1", `{"a":2}`)
		require.Equal(t, journal.Duplicate, w.act(command(journal.Reprocess), later)[0].Result)
	})
}

func TestDiscard_RequiresFileArchive(t *testing.T) {
	inBubble(t, setup{}, func(t *testing.T, w *fixture) {
		n, again := w.deadLetter("X", message("m1", `{"a":1}`)), w.deadLetter("X", message("m2", `{"a":1}`))
		var kept []int64
		fault := errTest
		c := command(journal.Discard)
		c.Archive = func(m *queue.Message) error {
			kept = append(kept, m.Sequence)
			return fault
		}
		require.Equal(t, journal.Refused, w.act(c, n)[0].Result)
		require.Empty(t, kept, "a refused action archives nothing")

		c.Choice.Acknowledged = true
		require.Equal(t, journal.Broken, w.act(c, n)[0].Result)
		require.Equal(t, 2, w.count(dead).Total())
		fault = nil
		require.Equal(t, journal.Discarded, w.act(c, n)[0].Result)

		c.Action = journal.Reprocess
		require.Equal(t, journal.Applied, w.act(c, again)[0].Result)
		require.Equal(t, []int64{n, n}, kept)
	})
}

func TestForwarded_ActsInPlace(t *testing.T) {
	inBubble(t, setup{settings: func(s *source.Settings) { s.Forwarded = true }}, func(t *testing.T, w *fixture) {
		w.send(1)
		n, err := w.Send("orders", servicebus.Message{
			Properties:            &servicebus.Properties{MessageID: "f-1"},
			BodyKind:              servicebus.BodyData,
			Data:                  [][]byte{[]byte(`{"a":1}`)},
			ApplicationProperties: servicebus.Map{{Key: "DeadLetterReason", Value: "TooLarge"}},
		})

		require.NoError(t, err)
		w.send(1)
		hint := review.NewReviewer(w.broker(), w.pipeline, w.journal, source.Settings{Queue: "orders"})
		forwarded, err := hint.Forwarded(t.Context())
		require.NoError(t, err)
		require.Equal(t, 1, forwarded)

		w.review = review.NewReviewer(w.forwardedBroker(), w.pipeline, w.journal, w.settings)
		items := w.list(review.Filter{})
		require.Len(t, items, 1)
		require.Equal(t, n, items[0].DeadLetter.Sequence)
		require.Equal(t, "TooLarge", items[0].DeadLetter.Reason())
		require.Equal(t, journal.Refused, w.act(command(journal.Resubmit), n)[0].Result)
		require.Equal(t, journal.Absent, w.act(command(journal.Reprocess), n-1)[0].Result,
			"an ordinary message is not a dead letter")
		require.Equal(t, journal.Applied, w.act(command(journal.Reprocess), n)[0].Result)
		require.Equal(t, 2, w.count("orders").Active)
	})
}

func TestPlan_LeavesOutDocumentConflict(t *testing.T) {
	inBubble(t, setup{}, func(t *testing.T, w *fixture) {
		w.deadLetter(reason.DocumentConflict, message("m1", `{"a":1}`))
		_, steps, summary := w.plan(review.Planning{})
		require.Empty(t, steps)
		require.Equal(t, 1, summary.Seen)
	})
}

// noSequenceBroker omits the sequence numbers of the first messages that it locks.
type noSequenceBroker struct {
	queue.Broker
	hide int
}

func (b *noSequenceBroker) Lock(
	ctx context.Context, limit int, wait time.Duration,
) ([]queue.LockedMessage, error) {
	locked, err := b.Broker.Lock(ctx, limit, wait)
	for i := range locked {
		if b.hide > 0 {
			b.hide--
			locked[i].Sequence = 0
		}
	}
	return locked, err
}

func TestLocks_ReleaseUnnumberedMessages(t *testing.T) {
	inBubble(t, setup{}, func(t *testing.T, w *fixture) {
		w.deadLetter("X", message("a", `{}`))
		w.deadLetter("X", message("b", `{}`))
		n := w.deadLetter("X", message("c", `{"a":1}`))
		w.review = review.NewReviewer(&noSequenceBroker{Broker: w.broker(), hide: 2}, w.pipeline, w.journal,
			w.settings)
		require.Equal(t, journal.Applied, w.act(command(journal.Reprocess), n)[0].Result)
		require.Equal(t, servicebus.Counts{Active: 2, Bytes: w.count(dead).Bytes}, w.count(dead))
	})
}

// unreadableJournal is a journal whose reads fail until a given time.
type unreadableJournal struct {
	journal.Store
	until time.Time
}

func (u unreadableJournal) Entries(ctx context.Context, q journal.Query) iter.Seq2[journal.Entry, error] {
	if time.Now().Before(u.until) {
		return func(yield func(journal.Entry, error) bool) {
			yield(journal.Entry{}, &worker.UnavailableError{Cause: errors.New("503")})
		}
	}
	return u.Store.Entries(ctx, q)
}

func TestResubmit_WaitsForJournal(t *testing.T) {
	inBubble(t, setup{}, func(t *testing.T, w *fixture) {
		n := w.deadLetter("X", message("m1", `{"a":1}`))
		w.review = review.NewReviewer(w.broker(), w.pipeline,
			unreadableJournal{w.journal, time.Now().Add(40 * time.Second)}, w.settings)
		c := command(journal.Resubmit)
		c.Patience = 10 * time.Second
		_, err := w.review.Act(t.Context(), c, n)
		require.ErrorContains(t, err, "read the journal")

		w.patience = 5 * time.Minute
		require.Equal(t, journal.Resubmitted, w.act(command(journal.Resubmit), n)[0].Result)
	})
}
