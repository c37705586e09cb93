package worker

import (
	"context"
	"fmt"
	"slices"
)

var errUnknown = &unresolvedError{"The reconciler cannot determine the outcome of an earlier attempt."}

// A resumeError ends a reconciler's run when nothing is left in doubt and the handler can run.
type resumeError struct{ history claimHistory }

func (*resumeError) Error() string { return "worker: the earlier attempt is reconciled" }

// consult asks a reconciler about each pending step, or about the attempt if it has no steps. It
// expresses the findings as a handler's result, or as a [resumeError].
func consult(ctx context.Context, reconciler Reconciler, m Message, steps []Step) (Effects, error) {
	history := claimHistory{steps: completedSteps(steps)}
	pending := slices.DeleteFunc(slices.Clone(steps), func(s Step) bool { return !s.pending() })
	if len(pending) == 0 {
		pending = []Step{{}}
	}

	for _, s := range pending {
		m.Claim.PendingStep = s.Name
		found, err := reconciler.Reconcile(ctx, m)
		switch {
		case err != nil:
			return Effects{}, err
		case found.found == foundNotDone:
			continue
		case found.found == foundUnknown:
			return Effects{}, errUnknown
		case found.effects.ignored != "": // the claim still has to be completed
			return Effects{resolved: true}, nil
		case found.found == foundDone:
			return found.effects, nil
		case s.Name == "" || found.step != s.Name:
			return Effects{}, &unresolvedError{fmt.Sprintf(
				"The reconciler returned StepDone for %q, but Claim.PendingStep is %q.", found.step, s.Name)}
		}

		s.Result, err = encodeResult(s.Name, found.result)
		if err != nil {
			return Effects{}, err
		}
		history.steps = append(history.steps, s)
		history.supplied = append(history.supplied, s.Name)
	}

	return Effects{}, &resumeError{history}
}
