package review

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/review/placement"
	"github.com/orderworker/orderworker/internal/textfmt"
)

// run is the state of one application. Unless noted, only the goroutine of Apply uses its fields.
type run struct {
	*Reviewer
	Application
	steps map[int64]journal.PlanStep // also read by the workers of a batch
	// imported is true if the messages come from a file or the archive.
	imported bool
	locks    *queue.Locks
	// schedule is nil until the messages have been read.
	schedule *schedule
	gaps     gaps
	guard    orderGuard // shared by the workers of a batch
	// deadline ends the wait for an unavailable store. Zero waits indefinitely.
	deadline time.Time
	resubmits
	splits         splits
	placementStore placement.Store
	// failedBefore holds the failures of earlier runs of the plan, by sequence number.
	failedBefore map[int64]journal.Entry
	// largest is the size of the largest selected message.
	largest int
	// starts spaces the messages by Pace.Rate. The workers of a batch share it.
	starts *rate.Limiter

	mu       sync.Mutex
	summary  Summary // guarded by mu
	repeated int     // guarded by mu; failures of steps in failedBefore
}

func (r *Reviewer) newRun(a Application) *run {
	c, p := &a.Command, &a.Pace
	c.Patience = cmp.Or(c.Patience, r.settings.LockDuration()+5*time.Second)
	if len(p.Canary) == 0 {
		p.Canary = []int{1, 5, 20, 100}
	}

	p.Concurrency, p.MaxFailures = cmp.Or(p.Concurrency, 8), cmp.Or(p.MaxFailures, 10)
	run := &run{
		Reviewer:       r,
		Application:    a,
		steps:          map[int64]journal.PlanStep{},
		gaps:           gaps{},
		summary:        Summary{Steps: len(a.Steps), Counts: map[journal.Result]int{}},
		placementStore: journal.Placements{Log: r.log},
		starts:         rate.NewLimiter(p.limit(), 1),
	}

	run.expected = map[string]bool{}
	if c.Plan == "" {
		run.Pace.MaxFailures = math.MaxInt        // try every message that the operator named
		run.deadline = time.Now().Add(c.Patience) // the operator is waiting, unlike for a plan
	}

	return run
}

// runBatches processes the steps batch by batch.
func (r *run) runBatches(ctx context.Context) error {
	spent, err := r.survey(ctx)
	switch {
	case err != nil || r.locks.Remaining() == 0:
		return err
	case spent > 0:
		return fmt.Errorf(
			"nothing was done: locking would dead-letter %d earlier %s with one delivery left. "+
				"Process the queue first",
			spent, textfmt.Plural(spent, "message"),
		)
	}

	size, lastProgress, waited := 0, time.Now(), true
	for ctx.Err() == nil && r.locks.Remaining() > 0 {
		if waited { // the lock's holder may have sent copies in the meantime
			if err := r.awaitStore(ctx, r.findSent); err != nil {
				return err
			}
		}

		numbers, err := r.locks.Next(ctx, r.Pace.Canary[min(size, len(r.Pace.Canary)-1)])
		failed := r.failed()
		settled := r.runBatch(ctx, numbers, r.actOnLocked)
		if settled > 0 {
			lastProgress = time.Now()
			size++
		}
		if err == nil {
			err = r.countReturned(ctx)
		}

		if err != nil {
			return err
		}
		if r.summary.Stopped = r.stopReason(); r.summary.Stopped != "" {
			return nil
		}
		if r.failed() > failed {
			size = 0
		}

		if waited = len(numbers) == 0; waited && !r.await(ctx, lastProgress) {
			return nil
		}
	}

	return nil
}

// runBatch makes messages available, and runs every step whose turn has come, concurrently. It returns
// how many got an outcome. Those cut off by cancellation or the failure limit get none, so their
// successors do not start.
func (r *run) runBatch(ctx context.Context, numbers []int64, one func(context.Context, int64) Outcome) (settled int) {
	type result struct {
		number  int64
		outcome Outcome // without a Result if the step was cut off
	}

	r.schedule.offer(numbers)
	limit := min(r.Pace.Concurrency, 1+maxBytesInFlight/max(r.largest, 1))
	results := make(chan result)

	for running := 0; ; running-- {
		for ; running < limit; running++ {
			n, ok := r.schedule.next()
			if !ok {
				break
			}

			out, waits := r.gaps.wait(r.schedule.session(n), r.steps[n])
			go func() {
				if !waits {
					out = r.runStep(ctx, n, one)
				}
				results <- result{n, out}
			}()
		}
		if running == 0 {
			return settled
		}

		if done := <-results; done.outcome.Result != "" {
			r.settle(done.number, done.outcome)
			settled++
		}
	}
}

// runStep returns a step's outcome, or the zero value if the step is cut off.
func (r *run) runStep(ctx context.Context, n int64, one func(context.Context, int64) Outcome) Outcome {
	if !r.begin(ctx) {
		return Outcome{}
	}

	out, err := r.retryWhileUnavailable(ctx, func() Outcome { return one(ctx, n) })
	if err != nil {
		return Outcome{}
	}
	return out
}

// settle reports a step's outcome, and gives its successors their turn.
func (r *run) settle(n int64, out Outcome) {
	r.gaps.note(r.schedule.session(n), out)
	r.schedule.finish(n)
	r.report(out)
}

// begin waits for the rate limit. It returns false if ctx has ended or too many steps have failed.
func (r *run) begin(ctx context.Context) bool {
	r.mu.Lock()
	stopped := r.stopReason() != ""
	r.mu.Unlock()

	// Limiter.Wait would give up before a deadline of ctx, and the run would skip the message.
	return !stopped && backoff.Sleep(ctx, r.starts.Reserve().Delay())
}

// actOnLocked runs the step for a locked message. It peeks the content, because locking retains
// only the token and a resubmit must send the bytes that the broker stores.
func (r *run) actOnLocked(ctx context.Context, sequence int64) Outcome {
	step := r.steps[sequence]
	m, err := r.peekOne(context.WithoutCancel(ctx), sequence)
	switch {
	case errors.Is(err, ErrAbsent): // the lock expired and another process removed it
		return outcomeOf(step).absent()
	case err != nil:
		return outcomeOf(step).with(journal.Broken, "The dead letter cannot be read: "+err.Error())
	}
	return r.act(ctx, step, m, func(ctx context.Context) error { return r.locks.Complete(ctx, sequence) })
}
