package review

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"github.com/orderworker/orderworker/internal/opaction"
	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/queue"
)

// A tie is a value that messages can share. Those that share one run in sequence order.
type tie struct{ name, value string }

// tiesOf returns the ties of a step, without reading the store. The key decides which version is
// stored. The session and the partition matter only if the step applies the message.
func (r *run) tiesOf(ctx context.Context, step journal.PlanStep, m *queue.Message) []tie {
	// Service Bus records no key or partition on a dead letter, and an edit can change both.
	admitted := r.pipeline.Preview(opaction.With(ctx, opaction.Action{AdmitOnly: true}), m.Received())

	// A correction must see the placements of the lines before it that have the same original.
	id, _ := m.MessageID()
	originalID, _ := cmp.Or(m.Original, m).MessageID()
	ties := []tie{
		{"key", cmp.Or(admitted.Commit.DocumentID, step.DocumentID, m.DocumentID())},
		{"message ID", id},
		{"message ID", originalID},
	}
	if r.imported && m.Sequence != 0 {
		ties = append(ties, tie{"dead letter", strconv.FormatInt(m.Sequence, 10)})
	}

	if step.Action != journal.Discard {
		partition := cmp.Or(admitted.Commit.PartitionKey(), m.Partition())
		ties = append(ties, tie{"session", m.SessionID()}, tie{"partition", partition})
	}

	return slices.Compact(slices.DeleteFunc(ties, func(t tie) bool { return t.value == "" }))
}

// A schedule decides when each step of a run may start: once its message is available, and every
// earlier step with which it shares a tie has an outcome. Ties chain. If 1 and 2 share a session,
// and 2 and 3 a partition, then 3 starts after 1.
//
// The order in which messages are locked proves nothing. Service Bus may deliver dead letters in
// another order, deferred ones are locked apart, and another operator may hold an earlier one.
//
// Steps are identified by numbers that ascend in the required order.
type schedule struct {
	steps map[int64]*scheduled
	// ready holds the steps that may start, in ascending order.
	ready []int64
}

// scheduled is the state of one step.
type scheduled struct {
	// session is the session whose order the step must keep, or "".
	session string
	// available is true while the message is locked, or needs no lock, and the step has not started.
	available bool
	// finished is true once it has an outcome.
	finished bool
	// earlier counts the steps that it still waits for, and later lists those that wait for it.
	earlier int
	later   []int64
}

// An entrant is a step for [newSchedule].
type entrant struct {
	number  int64
	session string
	ties    []tie
}

func (r *run) entrant(ctx context.Context, number int64, m *queue.Message) entrant {
	step := r.steps[number]
	e := entrant{number: number, session: orderedSession(step.Action, r.Command.Choice, m, r.settings)}
	if len(r.steps) > 1 {
		e.ties = r.tiesOf(ctx, step, m)
	}
	return e
}

func newSchedule(entrants []entrant) *schedule {
	slices.SortFunc(entrants, func(a, b entrant) int { return cmp.Compare(a.number, b.number) })

	s := &schedule{steps: map[int64]*scheduled{}}
	latest := map[tie]*scheduled{}
	for _, e := range entrants {
		step := &scheduled{session: e.session}
		for _, t := range e.ties {
			if previous := latest[t]; previous != nil && previous != step {
				previous.later = append(previous.later, e.number)
				step.earlier++
			}
			latest[t] = step
		}
		s.steps[e.number] = step
	}

	return s
}

// offer makes the messages of steps available.
func (s *schedule) offer(numbers []int64) {
	for _, n := range numbers {
		s.steps[n].available = true
		s.promote(n)
	}
}

// promote adds a step to the ready ones if nothing holds it back.
func (s *schedule) promote(n int64) {
	if step := s.steps[n]; step != nil && step.available && step.earlier == 0 {
		at, _ := slices.BinarySearch(s.ready, n)
		s.ready = slices.Insert(s.ready, at, n)
	}
}

// next starts the first step that is ready, if there is one.
func (s *schedule) next() (n int64, ok bool) {
	if len(s.ready) == 0 {
		return 0, false
	}

	n, s.ready = s.ready[0], s.ready[1:]
	s.steps[n].available = false
	return n, true
}

// session returns the session whose order a step must keep, or "".
func (s *schedule) session(n int64) string {
	if step := s.steps[n]; step != nil {
		return step.session
	}
	return ""
}

// finish records that a step has its outcome, which it can get without having started.
func (s *schedule) finish(n int64) {
	step := s.steps[n]
	if step == nil {
		return
	}

	step.finished = true
	s.release(n)
}

// release lets the successors of a finished step go on, unless it still has predecessors. If 2 is
// gone while 1 is locked elsewhere, 3 must still wait for 1.
func (s *schedule) release(n int64) {
	for pending := []int64{n}; len(pending) > 0; pending = pending[1:] {
		step := s.steps[pending[0]]
		if step.earlier > 0 {
			continue
		}

		delete(s.steps, pending[0])
		for _, m := range step.later {
			successor := s.steps[m]
			successor.earlier--
			if successor.finished && successor.earlier == 0 {
				pending = append(pending, m)
			}
			s.promote(m)
		}
	}
}

// withdraw makes all messages unavailable, and returns the steps that had theirs.
func (s *schedule) withdraw() (numbers []int64) {
	for n, step := range s.steps {
		if step.available {
			step.available = false
			numbers = append(numbers, n)
		}
	}

	s.ready = nil
	return numbers
}
