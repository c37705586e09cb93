package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/orderworker/orderworker/worker/internal/steps"
)

// commitCall returns the call that commits the run's effects.
func (u *run) commitCall() func(context.Context, Commit) (Outcome, error) {
	if u.txState.Used {
		return u.tx.Commit
	}
	return u.pipeline.store.Commit
}

// closeTx rolls back what the run has not committed, and keeps it out of any later commit.
func (u *run) closeTx() {
	if u.tx != nil {
		u.tx.Close()
		u.txState.Used = false
	}
}

// writeFailed classifies the error of the run's commit.
func (u *run) writeFailed(ctx context.Context, err error, runs int) *result {
	if moved, ok := errors.AsType[*StateMovedError](err); ok && errors.Is(err, ErrConditionFailed) {
		return conditionFailed(u.change(moved.Document))
	}

	// OrIgnore does not apply: it means that the document exists, and this one would be lost.
	if c := u.change(uniqueKeyViolator(err)); c.otherwise == CauseRejected {
		return result{err: fmt.Errorf("%w: %w", ErrConditionFailed, err)}.as(CauseRejected, c.otherwiseCode,
			fmt.Sprintf("Document %q would violate a unique key. Nothing was stored.", c.ID))
	}

	return storeFailed(ctx, err, runs)
}

// lostUnasked reports whether the run failed a check that the engine added. The handler set no such
// condition, so callers of Process do not expect to retry it. u may be nil.
func (u *run) lostUnasked(res *result) bool {
	return res.cause == CauseStateMoved && u != nil && (u.lostImplicitly(res.err) || u.observed().unconfirmed)
}

// forbidsRerun reports whether a claim in doubt needs an operator after its commit has lost a race.
// A rollback for an outage is no race: like a lost connection, it is left to the policy.
func (u *run) forbidsRerun(res *result) bool {
	return u.pipeline.config.Claim.OnExpired == Intervene ||
		u.calledWithoutOnce() && u.lostImplicitly(res.err) && !errors.Is(res.err, errTxAbandoned)
}

// calledWithoutOnce reports whether a claimed run without steps has returned effects. Its call is
// then not in doubt but certain, so not even [TakeOver] may repeat it.
func (u *run) calledWithoutOnce() bool { return u.err == nil && !u.lease.ledger.UsesSteps() }

// warnOfStepsInDoubt reports a run that is about to be committed although a step has no result. The
// warning precedes the commit, because the process may not outlive it.
func (u *run) warnOfStepsInDoubt(ctx context.Context, c *Commit) {
	names := u.lease.ledger.Unresolved()
	if len(names) == 0 {
		return
	}

	u.pipeline.config.Logger.LogAttrs(ctx, slog.LevelWarn, "committing although an external call is in doubt",
		slog.String("event", "call_in_doubt"),
		slog.String("message_id", c.MessageID),
		slog.String("document_id", c.DocumentID),
		slog.String("detail", fmt.Sprintf("The steps %q are in doubt, and the handler went on to commit. "+
			"Check the external system and run `claims resolve '%s' --as done|not-done --reason REASON`.",
			names, c.DocumentID)),
		slog.String("fix", "Return the error of Once. If the call's outcome does not matter, let the step return "+
			"a result instead of its error; see docs/guides/external-calls.md."))
}

// warnOfUnappliedSteps reports a commit that has stored a run's steps without its effects. The
// store decided that after the run, so the handler could not compensate for the calls.
func (u *run) warnOfUnappliedSteps(ctx context.Context, c *Commit, res *result, made []steps.Step) {
	ignoredByStore := c.Ignored != "" && u.effects.ignored == ""
	if len(made) == 0 || res.judgement != Stale && !ignoredByStore {
		return
	}

	names := make([]string, len(made))
	for i, step := range made {
		names[i] = step.Name
	}

	u.pipeline.config.Logger.LogAttrs(ctx, slog.LevelWarn, "effects were not applied after an external call",
		slog.String("message_id", c.MessageID),
		slog.String("reason", cmp.Or(c.Ignored, "stale")),
		slog.Any("steps", names),
		slog.String("fix", "The get command shows the results of the calls. To compensate in the handler, read the "+
			"document instead of using SetVersion or OrIgnore, and call worker.OnceResult; "+
			"see docs/guides/external-calls.md."))
}
