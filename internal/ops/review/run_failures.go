package review

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/worker"
)

// loadFailures reads which steps failed in earlier runs of the plan.
func (r *run) loadFailures(ctx context.Context) error {
	if r.Command.PlannedAt.IsZero() || r.log.Store == nil {
		return nil
	}

	const clockSkew = time.Hour
	age := min(time.Since(r.Command.PlannedAt), journal.ResumeWindow) + clockSkew
	q := journal.Query{From: time.Now().Add(-age), Plan: r.Command.Plan, State: journal.Failed}

	r.failedBefore = map[int64]journal.Entry{}
	for e, err := range r.log.Store.Entries(ctx, q) {
		if _, denied := errors.AsType[*worker.MisconfiguredError](err); denied || ctx.Err() != nil {
			return nil // a role without the query permission can still apply plans
		}
		if err != nil {
			return fmt.Errorf("read the journal: %w", err)
		}
		if !r.failedBefore[e.Sequence].HandlerRejected {
			r.failedBefore[e.Sequence] = e
		}
	}

	return nil
}

// failed returns the number of new failures. Repeated ones do not count, or a plan that starts with
// failing messages would never reach the rest.
func (r *run) failed() int { return r.summary.Failed() - r.repeated + r.returned }

// stopReason returns why the run must stop, or "".
func (r *run) stopReason() string {
	switch {
	case r.failed() < r.Pace.MaxFailures:
		return ""
	case r.returned > 0:
		return fmt.Sprintf("%d of the resubmitted messages came back and %d failed", r.returned, r.summary.Failed())
	}
	return fmt.Sprintf("%d failed", r.failed())
}
