package review_test

import (
	"context"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/review"
)

// deferAll defers every dead letter, as another tool may.
func (w *fixture) deferAll() {
	w.t.Helper()
	c := w.connect()
	defer func() { _ = c.Close() }()

	session, err := c.NewSession(w.t.Context(), nil)
	require.NoError(w.t, err)
	r, err := session.NewReceiver(w.t.Context(), dead,
		&amqp.ReceiverOptions{Credit: 10, SettlementMode: amqp.ReceiverSettleModeSecond.Ptr()})
	require.NoError(w.t, err)
	for range w.count(dead).Total() { // some may have been locked by now
		m, err := r.Receive(w.t.Context(), nil)
		require.NoError(w.t, err)
		require.NoError(w.t, r.ModifyMessage(w.t.Context(), m, &amqp.ModifyMessageOptions{UndeliverableHere: true}))
	}
	require.NoError(w.t, r.Close(w.t.Context())) // or its credit could lock the next dead letter
}

func TestLocks_ReachDeferredMessages(t *testing.T) {
	inBubble(t, setup{}, func(t *testing.T, w *fixture) {
		for _, id := range []string{"a", "b", "c", "d"} {
			w.deadLetter("X", message(id, `{"a":1}`))
		}

		w.deferAll()
		front := w.deadLetter("X", message("front", `{"a":1}`))
		require.Equal(t, review.NoticeDeferred,
			review.Notices(w.list(review.Filter{})[0].DeadLetter, w.settings, time.Now())[0].Kind)

		began := time.Now()
		require.Equal(t, journal.Applied, w.act(command(journal.Reprocess), 1)[0].Result)
		require.Less(t, time.Since(began), 30*time.Second, "no lock wait is needed")
		require.Equal(t, journal.Refused, w.act(command(journal.Discard), 2)[0].Result)
		require.Equal(t, journal.Applied, w.act(command(journal.Reprocess), 2)[0].Result, "the lock was released")

		_, steps, _ := w.plan(review.Planning{})
		require.Len(t, steps, 3)
		require.Equal(t, map[journal.Result]int{journal.Applied: 3}, w.applyPlan(application(steps)).Counts)
		require.Zero(t, w.count(dead).Total())
		require.Equal(t, 1, w.mem.Creations("front"), "%d", front)
	})
}

func TestLocks_WaitForLockedDeferredMessage(t *testing.T) {
	inBubble(t, setup{}, func(t *testing.T, w *fixture) {
		n := w.deadLetter("X", message("a", `{"a":1}`))
		w.deferAll()
		_, err := w.broker().LockDeferred(t.Context(), n)
		require.NoError(t, err)
		_, err = w.broker().LockDeferred(t.Context(), n)
		require.ErrorIs(t, err, queue.ErrLockLost)

		w.patience = 20 * time.Second
		require.Equal(t, journal.Locked, w.act(command(journal.Reprocess), n)[0].Result)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()

		_, err = w.review.Act(ctx, command(journal.Reprocess), n)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		w.patience = 2 * time.Minute
		require.Equal(t, journal.Applied, w.act(command(journal.Reprocess), n)[0].Result,
			"the other lock expires")
	})
}
