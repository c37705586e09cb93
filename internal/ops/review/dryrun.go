package review

import (
	"context"
	"errors"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/review/placement"
	"github.com/orderworker/orderworker/worker"
)

// DryRun reports what [Reviewer.Apply] would do with each step.
func (r *Reviewer) DryRun(ctx context.Context, a Application, yield func(Outcome)) error {
	run, numbers := r.newRun(a), map[int64]bool{}
	run.keepPlacements()
	for _, s := range a.Steps {
		run.steps[s.Sequence] = s
		numbers[s.Sequence] = true
	}

	for item, err := range r.List(ctx, Filter{Sequences: numbers}) {
		if err != nil {
			return err
		}
		n := item.DeadLetter.Sequence
		yield(run.wouldDo(ctx, run.steps[n], item))
		delete(numbers, n)
	}

	for _, s := range a.Steps {
		if numbers[s.Sequence] {
			yield(outcomeOf(s).absent())
		}
	}

	return nil
}

// DryRunImport reports what [Reviewer.Import] would do with each message.
func (r *Reviewer) DryRunImport(ctx context.Context, c Command, messages []*queue.Message, yield func(Outcome)) error {
	messages = inSequenceOrder(messages)
	run := r.newImport(ctx, Application{Command: c}, messages)
	run.keepPlacements()

	all := func(yield func(*queue.Message, error) bool) {
		for _, m := range messages {
			if !yield(m, nil) {
				return
			}
		}
	}

	for item, err := range r.examineAll(ctx, all, r.examineWithRetry) {
		if err != nil {
			return err
		}
		yield(run.wouldDo(ctx, journal.PlanStep{Action: c.Action}, item))
	}

	return nil
}

// keepPlacements keeps the run's placements out of the store.
func (r *run) keepPlacements() {
	r.placementStore = dryPlacements{stored: r.placementStore, created: map[string][]byte{}}
}

func (r *run) wouldDo(ctx context.Context, s journal.PlanStep, item Item) Outcome {
	session := orderedSession(s.Action, r.Command.Choice, item.DeadLetter, r.settings)
	if out, waits := r.gaps.wait(session, stepOf(item, s.Action)); waits {
		return out
	}

	a := r.attempt(s, item)
	if a.allowed(ctx) && a.firstOfKey(ctx) && a.place(ctx) {
		a.setResult(journal.WouldAct, "")
	}

	r.gaps.note(session, a.out)
	return a.out
}

// dryPlacements lets each message of a dry run see the placements of those before it.
type dryPlacements struct {
	stored  placement.Store
	created map[string][]byte
}

func (s dryPlacements) Create(ctx context.Context, id string, data []byte) error {
	_, err := s.Read(ctx, id)
	if errors.Is(err, worker.ErrNotFound) {
		s.created[id] = data
		return nil
	}
	return err
}

func (s dryPlacements) Read(ctx context.Context, id string) ([]byte, error) {
	if data, ok := s.created[id]; ok {
		return data, nil
	}
	return s.stored.Read(ctx, id)
}
