package steps

import (
	"errors"
	"maps"
	"slices"
	"strings"
)

// A step that begins after another has failed may be its fallback, as when a second provider charges
// the card. A later run must then not call the first provider, so [Ledger.Begin] withholds every new
// step until the run has reached the fallback. A handler that needs both calls says so by returning
// the failed step's error, which frees that step: the later ones no longer count as its fallbacks.

// A failure is an error that a step has returned to the handler.
type failure struct {
	step string
	err  error
	// after holds the steps that the run had begun or read by then. They cannot be its fallbacks.
	after map[string]bool
}

// withheld reports whether the ledger has kept the call from being made, as it will in every later
// run.
func (f failure) withheld() bool { return errors.Is(f.err, ErrReplaced) || errors.Is(f.err, ErrFull) }

// causes reports whether the handler's error passes the failure on. Only the error of a withheld
// step has a text that cannot occur by chance.
func (f failure) causes(err error) bool {
	quoted := f.withheld() && strings.Contains(err.Error(), f.err.Error())
	return errors.Is(err, f.err) || quoted
}

// Fail records that a step has returned an error, so that the next may be its fallback.
func (l *Ledger) Fail(name string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()

	// If two steps fail with one error value, the handler may mean the later one.
	ambiguous := func(f failure) bool { return !f.withheld() && errors.Is(err, f.err) }
	l.failures = append(slices.DeleteFunc(l.failures, ambiguous), failure{name, err, maps.Clone(l.known)})
	l.failed[name] = true
}

// Retry records that the handler has returned err, which is not nil. If that is the error of a step,
// the steps that followed have not stood in for it, and the next run may begin it again. Retry reports
// whether it has freed a step.
func (l *Ledger) Retry(err error) (freed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for _, f := range l.failures {
		if f.causes(err) {
			freed = l.free(f) || freed
		}
	}
	return freed
}

// Withheld returns the error of the first step that was withheld from the run, or nil. alone is
// true if no call has failed, so that nothing else could explain a failure of the run.
func (l *Ledger) Withheld() (alone bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()

	alone = true
	for _, f := range l.failures {
		nested := func(s Step) bool { return s.Fallback && s.Within == f.step }
		switch {
		case f.withheld() && err == nil:
			err = f.err
		case !f.withheld() && !slices.ContainsFunc(l.history.Steps, nested):
			alone = false
		}
	}
	return alone, err
}

// FreeFailed lets the next run begin every step that has failed in this one, and reports whether it
// has freed a step.
func (l *Ledger) FreeFailed() (freed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for _, f := range l.failures {
		freed = l.free(f) || freed
	}
	return freed
}

// free records that the steps which the run has reached after f are not its fallbacks, and reports
// whether any was marked as one.
//
// A step in doubt stays marked. Suppose that provider 1 declines, and provider 2 charges the card
// but its response is lost. The handler returns both errors, yet calling provider 1 again could
// charge twice.
func (l *Ledger) free(f failure) (freed bool) {
	for i, s := range l.history.Steps {
		if s.Fallback && !s.Pending() && l.known[s.Name] && !f.after[s.Name] {
			l.history.Steps[i].Fallback = false
			freed = true
		}
	}
	return freed
}
