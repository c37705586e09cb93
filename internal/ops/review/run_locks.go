package review

import (
	"context"
	"fmt"
	"time"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/textfmt"
)

// survey reports the wanted messages that are gone, and estimates how many messages precede the
// last one. The first survey also makes the schedule. For forwarded dead letters, it returns the
// number of other messages whose last delivery would be spent by locking them.
func (r *run) survey(ctx context.Context) (spent int, err error) {
	wanted := r.locks.Wanted()
	if len(wanted) == 0 {
		return 0, nil
	}

	there, deferred, ahead, from := map[int64]bool{}, map[int64]bool{}, 0, int64(1)
	if !r.settings.Forwarded {
		front, err := r.broker.Peek(ctx, 1, 1)
		if err != nil {
			return 0, err
		}
		if from = wanted[0]; len(front) > 0 {
			ahead = int(max(0, from-front[0].Sequence)) // an upper bound
		}
	}

	var entrants []entrant
	for m, err := range queue.PeekRange(ctx, r.broker.Peek, from, wanted[len(wanted)-1]) {
		if err != nil {
			return 0, err
		}

		ours := r.locks.Wants(m.Sequence) && r.reviews(m)
		if ours && r.schedule == nil && !there[m.Sequence] {
			entrants = append(entrants, r.entrant(ctx, m.Sequence, m))
		}
		if ours {
			there[m.Sequence] = true
			r.largest = max(r.largest, len(m.Encoded))
			if step := r.steps[m.Sequence]; step.MessageID == "" {
				step.MessageID, _ = m.MessageID()
				r.steps[m.Sequence] = step
			}
		}

		switch {
		case !m.Deferred():
			ahead++
			if !ours && r.settings.Forwarded && int(m.Deliveries())+1 == r.settings.MaxDeliveries {
				spent++
			}
		case ours:
			deferred[m.Sequence] = true
		}
	}

	if r.schedule == nil {
		r.schedule = newSchedule(entrants)
	}

	r.locks.Want(there, deferred, ahead)
	for _, n := range wanted {
		if !there[n] {
			r.settle(n, outcomeOf(r.steps[n]).absent())
		}
	}

	return spent, nil
}

// await waits for wanted messages that another process has locked. It reports whether to try again.
func (r *run) await(ctx context.Context, lastProgress time.Time) bool {
	// Each attempt would cost forwarded dead letters a delivery.
	keepWaiting := time.Since(lastProgress) < r.Command.Patience && !r.settings.Forwarded

	elsewhere := len(r.locks.Wanted())
	if keepWaiting { // starting over also releases the messages that wait for their turn
		r.locks.WantAgain(r.schedule.withdraw())
	}

	_, err := r.survey(ctx)
	held := r.locks.Wanted()
	switch {
	case err != nil:
		return ctx.Err() == nil && keepWaiting
	case keepWaiting && len(held) > 0:
		n := min(elsewhere, len(held))
		r.reportPause(fmt.Sprintf("waiting for %d %s that another process has locked",
			n, textfmt.Plural(n, "dead letter")))
		r.locks.StartOver(ctx)
		return true
	}

	const detail = "Another review, or one that was killed, has locked the dead letter. " +
		"Try again when its lock has expired."

	// Each message that is gone or given up lets the steps behind it have their turn.
	r.runBatch(ctx, nil, r.actOnLocked)
	for _, n := range held {
		r.settle(n, outcomeOf(r.steps[n]).with(journal.Locked, detail))
		r.runBatch(ctx, nil, r.actOnLocked)
	}

	return false
}
