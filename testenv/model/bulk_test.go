package model_test

import (
	"fmt"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/ops/journal"
	opsqueue "github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
)

// A bulkItem is one dead letter of a bulk action.
type bulkItem struct {
	letter  servicebus.Snapshot
	session string
	attempt *message
	outcome review.Outcome
}

// actInBulk reprocesses or imports the dead letters with one command, and names them in any order.
func (o operator) actInBulk(d dice) {
	letters := o.snapshots(deadLetters)
	d.Shuffle(len(letters), func(i, j int) { letters[i], letters[j] = letters[j], letters[i] })

	items := map[int64]*bulkItem{}
	for _, letter := range letters {
		item := &bulkItem{letter: letter, session: o.original(letter).session, attempt: o.copyOf(letter, viaReprocess)}
		items[letter.Sequence] = item
		o.arrive(item.attempt)
	}

	began := o.history.Position()
	a := review.Application{
		Command: command(journal.Reprocess),
		Pace:    review.Pace{Canary: []int{oneOf(d, 3, 100)}},
		Outcome: func(out review.Outcome) {
			items[out.Sequence].outcome = out
			o.note(opDetail, 0, fmt.Sprintln("in bulk", out.Sequence, out.Result, out.Detail))
			o.answer(items[out.Sequence].attempt, began, out.Result)
		},
	}

	// One message's commit can make a later one a changed copy, so this warning cannot be read ahead.
	// The operator heeds it by accepting none, and the command must then refuse such a copy.
	a.Command.Choice.Acknowledged = !o.migration.hidesCopies()

	if d.percent(70) {
		o.reprocessAll(a, letters)
	} else {
		o.importAll(a, letters)
	}

	events := o.history.Events()[began:]
	for _, later := range items {
		o.checkBulkWait(later, items)
		for _, earlier := range items {
			if earlier.letter.Sequence < later.letter.Sequence {
				o.checkBulkOrder(earlier, later, events)
			}
		}
	}
}

func (o operator) reprocessAll(a review.Application, letters []servicebus.Snapshot) {
	for _, letter := range letters {
		a.Steps = append(a.Steps, journal.PlanStep{Sequence: letter.Sequence, Action: journal.Reprocess})
	}

	_, err := o.reviewer.Apply(o.t.Context(), a)
	require.NoError(o.t, err)
}

// importAll imports a file of the dead letters, and then discards them.
func (o operator) importAll(a review.Application, letters []servicebus.Snapshot) {
	var file []*opsqueue.Message
	for _, letter := range letters {
		file = append(file, o.exported(letter))
	}

	_, err := o.reviewer.Import(o.t.Context(), a, file)
	require.NoError(o.t, err)

	for _, letter := range letters {
		o.discard(letter)
	}
}

// checkBulkWait checks that a message waits only if an earlier one of its session is left.
func (o operator) checkBulkWait(item *bulkItem, all map[int64]*bulkItem) {
	if item.outcome.Result != journal.Waiting {
		return
	}

	for sequence, other := range all {
		sameSession := item.session != "" && item.session == other.session
		if sameSession && sequence < item.letter.Sequence && !other.outcome.Result.Removed() {
			return
		}
	}

	o.t.Errorf("seed %d: %v waits without a cause", o.seed, item.attempt)
}

// checkBulkOrder checks that a handler runs only after the earlier messages of its session and
// partition have their answers, and not at all if one of its session is left unapplied. A message
// that the handler ignores has nothing to apply, and a worker would go on after it too.
func (o operator) checkBulkOrder(earlier, later *bulkItem, events []history.Event) {
	sameSession := earlier.session != "" && earlier.session == later.session
	samePartition := o.reviewer.Settings().Partitioned() && earlier.attempt.partition == later.attempt.partition
	out := earlier.outcome
	leftUnapplied := out.Verdict == review.NeverApplied && !out.Result.Removed() && !out.Ignored

	answered := false
	for _, e := range events {
		answered = answered || e.Op == opAnswer && e.Sequence == earlier.attempt.number
		if e.Op != opBegin || e.Sequence != later.attempt.number {
			continue
		}

		if ((sameSession || samePartition) && !answered) || (sameSession && leftUnapplied) {
			o.t.Errorf("seed %d: a bulk action runs %v ahead of %v", o.seed, later.attempt, earlier.attempt)
			return
		}
	}
}
