package review

import (
	"cmp"
	"context"
	"errors"

	"golang.org/x/time/rate"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/queue"
)

// Pace controls the speed of a bulk action and when it stops.
type Pace struct {
	// Rate is the maximum number of messages started per second. Zero means no limit.
	Rate float64
	// Canary lists the sizes of successive batches. A failure resets the size to the first, and the
	// last size repeats. Defaults to 1, 5, 20, 100.
	Canary []int
	// Concurrency limits the messages in flight. Defaults to 8.
	Concurrency int
	// MaxFailures is the number of new failures that stops a plan. Defaults to 10.
	MaxFailures int
}

func (p Pace) limit() rate.Limit {
	if p.Rate > 0 {
		return rate.Limit(p.Rate)
	}
	return rate.Inf
}

// An Application is a command with the steps to apply it to.
type Application struct {
	Command Command
	Steps   []journal.PlanStep
	Pace    Pace
	// Outcome is called for each message, and Progress after each outcome and on each pause. The
	// calls are serialized. Either may be nil.
	Outcome  func(Outcome)
	Progress func(Summary)
}

// A Summary is the progress or result of an application.
type Summary struct {
	// Steps is the total. Counts covers the steps that have an outcome.
	Steps  int
	Counts map[journal.Result]int
	// Stopped is why it ended early, and Paused why it is waiting. Both are normally empty.
	Stopped, Paused string
}

// Settled returns how many steps have an outcome.
func (s Summary) Settled() int {
	n := 0
	for _, c := range s.Counts {
		n += c
	}
	return n
}

// Failed returns the number of failed steps.
func (s Summary) Failed() int {
	return s.Counts[journal.Broken] + s.Counts[journal.Uncertain] +
		s.Counts[journal.Rejected] + s.Counts[journal.NotSeen]
}

// interrupted is the stop reason after cancellation.
const interrupted = "it was interrupted"

// Apply runs the steps. Messages that share a key, a session or a partition run in sequence order,
// and after a failure the rest of that session gets [journal.Waiting]. When ctx ends, Apply finishes
// the messages in flight and releases all locks. Applying the same plan again resumes it.
func (r *Reviewer) Apply(ctx context.Context, a Application) (Summary, error) {
	run := r.newRun(a)
	wanted := map[int64]bool{}
	for _, s := range a.Steps {
		run.steps[s.Sequence] = s
		wanted[s.Sequence] = true
	}

	run.locks = queue.NewLocks(ctx, r.broker, r.settings, a.Command.LockLimit)
	run.locks.Want(wanted, nil, 0)

	if err := run.awaitStore(ctx, run.loadFailures); err != nil {
		return run.summary, errors.Join(err, run.locks.End(ctx))
	}

	err := run.runBatches(ctx)
	if endErr := run.locks.End(ctx); err == nil {
		err = endErr
	}
	if ctx.Err() != nil {
		run.summary.Stopped = interrupted
		err = nil
	}

	return run.summary, err
}

// Act is [Reviewer.Apply] for one dead letter. An error comes from the broker or from ctx.
func (r *Reviewer) Act(ctx context.Context, c Command, sequence int64) (Outcome, error) {
	step := journal.PlanStep{Sequence: sequence, Action: c.Action}
	out := outcomeOf(step)
	a := Application{Command: c, Steps: []journal.PlanStep{step}, Outcome: func(o Outcome) { out = o }}

	_, err := r.Apply(ctx, a)
	if out.Result == "" {
		err = cmp.Or(err, ctx.Err())
	}
	return out, err
}
