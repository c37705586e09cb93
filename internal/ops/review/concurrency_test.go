package review_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/testenv/servicebus"
)

// slowLockBroker is a broker with high lock latency.
type slowLockBroker struct{ queue.Broker }

func (d slowLockBroker) Lock(ctx context.Context, limit int, wait time.Duration) ([]queue.LockedMessage, error) {
	locked, err := d.Broker.Lock(ctx, limit, wait)
	time.Sleep(50 * time.Millisecond)
	return locked, err
}

func TestForwarded_SparesLastDelivery(t *testing.T) {
	inBubble(t, setup{queue: func(q *servicebus.Queue) { q.MaxDeliveryCount = 4 }}, func(t *testing.T, w *fixture) {
		w.settings.Forwarded = true
		w.settings.MaxDeliveries = 4
		w.send(2)
		var forwarded []int64
		for i := range 5 {
			n, err := w.Send("orders", servicebus.Message{
				Properties:            &servicebus.Properties{MessageID: fmt.Sprint("f", i)},
				BodyKind:              servicebus.BodyData,
				Data:                  [][]byte{[]byte(`{"a":1}`)},
				ApplicationProperties: servicebus.Map{{Key: "DeadLetterReason", Value: "TooLarge"}},
			})
			require.NoError(t, err)
			forwarded = append(forwarded, n)
		}

		w.send(2)
		w.review = review.NewReviewer(w.forwardedBroker(), w.pipeline, w.journal, w.settings)
		for _, n := range forwarded[:3] {
			require.Equal(t, journal.Applied, w.act(command(journal.Reprocess), n)[0].Result)
		}

		_, err := w.review.Act(t.Context(), command(journal.Reprocess), forwarded[3])
		require.ErrorContains(t, err, "2 earlier messages with one delivery left")
		require.Zero(t, w.count(dead).Total())
		for i, m := range w.messages("orders") {
			want := map[bool]uint32{true: 3, false: 0}[i < 2]
			require.Equal(t, want, m.Deliveries(), "later messages are not locked")
		}
	})
}

func TestForwarded_TriesLockedMessageOnce(t *testing.T) {
	inBubble(t, setup{settings: func(s *source.Settings) { s.Forwarded = true }}, func(t *testing.T, w *fixture) {
		n, err := w.Send("orders", servicebus.Message{
			Properties:            &servicebus.Properties{MessageID: "f"},
			BodyKind:              servicebus.BodyData,
			Data:                  [][]byte{[]byte(`{"a":1}`)},
			ApplicationProperties: servicebus.Map{{Key: "DeadLetterReason", Value: "TooLarge"}},
		})

		require.NoError(t, err)
		_, err = w.forwardedBroker().Lock(t.Context(), 1, time.Second)
		require.NoError(t, err)
		w.send(3)
		w.review = review.NewReviewer(w.forwardedBroker(), w.pipeline, w.journal, w.settings)
		require.Equal(t, journal.Locked, w.act(command(journal.Reprocess), n)[0].Result)

		deliveries := 0
		for _, m := range w.messages("orders")[1:] {
			deliveries += int(m.Deliveries())
		}

		require.Equal(t, 1, deliveries, "only one other message is delivered in its place")
	})
}

// Each operator locks messages that precede another's target.
func TestLocks_ConcurrentOperatorsDoNotDeadlock(t *testing.T) {
	inBubble(t, setup{}, func(t *testing.T, w *fixture) {
		w.seedMany(200, plain)
		var people sync.WaitGroup
		begun := time.Now()
		for _, n := range []int64{180, 150, 120, 90, 60, 30} {
			review := review.NewReviewer(slowLockBroker{w.broker()}, w.pipeline, w.journal, w.settings)
			people.Go(func() {
				out, err := review.Act(t.Context(), command(journal.Reprocess), n)
				if err != nil || out.Result != journal.Applied {
					t.Errorf("%d: %v %v", n, out, err)
				}
			})
		}

		people.Wait()
		require.Less(t, time.Since(begun), 30*time.Second)
		require.Equal(t, 194, w.count(dead).Active)
	})
}

// Both copies are dropped. Neither dead letter may be mistaken for the other's copy.
func TestResubmit_DistinguishesIdenticalDeadLetters(t *testing.T) {
	inBubble(t, setup{queue: detectsTenMinutes}, func(t *testing.T, w *fixture) {
		first := w.deadLetter("X", message("m1", `{"a":1}`))
		time.Sleep(11 * time.Minute)
		second := w.deadLetter("X", message("m1", `{"a":1}`))
		var people sync.WaitGroup
		for _, n := range []int64{first, second} {
			review := w.reviewer()
			people.Go(func() {
				if out, err := review.Act(t.Context(), command(journal.Resubmit), n); err != nil ||
					out.Result != journal.NotSeen {
					t.Errorf("%d: %v %v", n, out, err)
				}
			})
		}

		people.Wait()
		require.Equal(t, 2, w.count(dead).Total())
	})
}

// reorderingBroker delivers the last message first, like a broker that orders by dead-letter time.
type reorderingBroker struct {
	queue.Broker
	kept []queue.LockedMessage
}

func (j *reorderingBroker) Lock(
	ctx context.Context, limit int, wait time.Duration,
) ([]queue.LockedMessage, error) {
	if len(j.kept) == 0 {
		var err error
		if j.kept, err = j.Broker.Lock(ctx, 400, wait); err != nil {
			return nil, err
		}
		slices.Reverse(j.kept)
	}
	n := min(limit, len(j.kept))
	out := j.kept[:n]
	j.kept = j.kept[n:]
	return out, nil
}

func TestLocks_AcceptAnyDeliveryOrder(t *testing.T) {
	inBubble(t, setup{}, func(t *testing.T, w *fixture) {
		w.seedMany(60, plain)
		w.review = review.NewReviewer(&reorderingBroker{Broker: w.broker()}, w.pipeline, w.journal, w.settings)
		begun := time.Now()
		require.Equal(t, journal.Applied, w.act(command(journal.Reprocess), 3)[0].Result)
		require.Less(t, time.Since(begun), 5*time.Second)
	})
}
