package worker

import (
	"context"
	"fmt"
	"slices"

	"github.com/orderworker/orderworker/worker/internal/steps"
)

// An unresolvedError ends a run whose claim only an operator can resolve.
type unresolvedError struct{ detail string }

func (e *unresolvedError) Error() string { return e.detail }

var errUnknown = &unresolvedError{"The reconciler cannot determine the outcome of an earlier attempt."}

// A resumeError ends a reconciler's run when nothing is left in doubt and the handler can run.
type resumeError struct{ history steps.History }

func (*resumeError) Error() string { return "worker: the earlier attempt is reconciled" }

// consult asks a reconciler about each pending step, or about the attempt if it has no steps. It
// expresses the findings as a handler's result and the steps to commit with it, or as a [resumeError].
func consult(
	ctx context.Context,
	reconciler Reconciler,
	m Message,
	recorded []steps.Step,
) (Effects, []steps.Step, error) {
	history := steps.History{Steps: steps.Completed(recorded)}
	pending := slices.DeleteFunc(slices.Clone(recorded), func(s steps.Step) bool { return !s.Pending() })
	if len(pending) == 0 {
		pending = []steps.Step{{}}
	}

	u := runOf(ctx, m)
	defer u.reconciled.Store(nil)

	for i, s := range pending {
		u.reconciled.Store(steps.NewLedger(steps.History{Steps: slices.Concat(history.Steps, pending[i:])}, false))
		m.Claim.PendingStep = s.Name
		found, err := reconciler.Reconcile(ctx, m)
		switch {
		case err != nil:
			return Effects{}, recorded, err
		case found.found == foundNotDone:
			continue
		case found.found == foundUnknown:
			return Effects{}, recorded, errUnknown
		case found.effects.ignored != "":
			return Ignore(found.effects.ignored), append(history.Steps, answered(pending[i:])...), nil
		case found.found == foundDone:
			return found.effects, append(history.Steps, answered(pending[i:])...), nil
		case s.Name == "" || found.step != s.Name:
			return Effects{}, recorded, &unresolvedError{fmt.Sprintf(
				"The reconciler returned StepDone for %q, but Claim.PendingStep is %q.", found.step, s.Name)}
		}

		s.Result, err = encodeResult(s.Name, found.result)
		if err != nil {
			return Effects{}, recorded, err
		}
		s.Supplied = true
		history.Steps = append(history.Steps, s)
	}

	return Effects{}, recorded, &resumeError{history}
}

// answered returns pending steps as [Done] leaves them: no longer in doubt, although it gives no
// result.
func answered(pending []steps.Step) (done []steps.Step) {
	for _, s := range pending {
		if s.Name != "" {
			s.Result = []byte("null")
			s.Supplied = true
			done = append(done, s)
		}
	}
	return done
}
