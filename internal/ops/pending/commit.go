package pending

import (
	"cmp"
	"context"
	"slices"

	"github.com/orderworker/orderworker/internal/indoubt"
	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/worker/reason"
)

// resolveCommit is [Claims.Resolve] for a commit with a call in doubt. It changes only the record's
// steps, so it needs no pipeline.
func (c Claims) resolveCommit(ctx context.Context, claim Claim, found Resolution, e journal.Entry) (string, error) {
	steps := claim.PendingSteps()
	e.Step = cmp.Or(found.Step, steps[0])
	if !slices.Contains(steps, e.Step) {
		return "", reason.Refuse(reason.InvalidEffects, "Step %q is not in doubt. Nothing was changed.", e.Step)
	}

	finding := indoubt.Finding{Step: e.Step}
	e.Result = string(journal.Freed)
	e.Detail = "The call is recorded as not done. The key stays committed, and the handler does not run again. " +
		"If the call is still needed, make it yourself."
	if found.Done {
		finding.Result = found.Outcome
		e.Result = string(journal.Resolved)
		e.Detail = "The call is recorded as done. The key stays committed, and the handler does not run again. " +
			"If the call should not stand, any compensation, such as a refund, is yours to make."
	}
	if len(steps) > 1 {
		e.Detail += " Resolve the key's other steps."
	}

	return c.store(ctx, e, func() error { return c.Commits.Resolve(ctx, claim.Record, finding) })
}
