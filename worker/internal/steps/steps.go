// Package steps keeps the ledger of a claim: which external calls were made for a message, and
// whether one of them is in doubt. It does no I/O.
//
// A step is one call of worker.Once. Its intent is stored before the call and its result
// afterwards. In between it is pending, and a step that an attempt leaves pending is in doubt: the
// call may or may not have taken effect.
package steps

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// Max keeps a claim well below the size limit of a document.
const Max = 16

// The errors of [Ledger.Begin].
var (
	ErrClosed   = errors.New("steps: the claim has ended")
	ErrStarted  = errors.New("steps: the step has begun and has no result")
	ErrReplaced = errors.New("after a step failed, an earlier run went on to another, which may be its fallback")
	ErrFull     = fmt.Errorf("a message can have at most %d Once steps", Max)
)

// A Step is one external call. It converts to worker.Step.
type Step struct {
	// Name is empty for a doubt that the handler declared outside any step.
	Name string
	// Result is nil if the call began and its outcome is unknown.
	Result []byte
	// Within names the step whose function began this one, if any.
	Within string
	// Supplied is true if an operator or a reconciler provided Result.
	Supplied bool
	// Fallback is true if the step began after another had failed, and so may stand in for it.
	Fallback bool
	// Shape describes the result's type, until a run has received the result.
	Shape string
	// InDoubtSince is set once an operator has acted on the claim with this step pending, until a run
	// has received the result or repeats the call.
	InDoubtSince time.Time
}

// Bare returns the step without the fields that serve an operator's finding.
func (s Step) Bare() Step {
	s.Shape = ""
	s.InDoubtSince = time.Time{}
	return s
}

// Unreceived reports whether an operator has supplied the result, and no run has received it yet.
func (s Step) Unreceived() bool { return s.Supplied && !s.InDoubtSince.IsZero() }

// Pending reports whether the step has no result.
func (s Step) Pending() bool { return s.Result == nil }

// A History holds the external calls of a claim's earlier attempts.
type History struct {
	Steps []Step
	// Unaccounted is true if an earlier attempt may have had an effect that no result records.
	Unaccounted bool
}

// InDoubt reports whether another run could repeat an external effect. A handler that uses steps
// makes all its calls through them, so they decide if there are any.
func (h History) InDoubt() bool {
	if len(h.Steps) > 0 {
		return !h.completed()
	}
	return h.Unaccounted
}

func (h History) completed() bool {
	return len(h.Steps) > 0 && !slices.ContainsFunc(h.Steps, Step.Pending)
}

func (h History) index(name string) int {
	return slices.IndexFunc(h.Steps, func(s Step) bool { return s.Name == name })
}

// Completed returns the steps that have a result.
func Completed(all []Step) []Step { return slices.DeleteFunc(slices.Clone(all), Step.Pending) }

// Bare applies [Step.Bare] to a copy of each step.
func Bare(all []Step) []Step {
	all = slices.Clone(all)
	for i, s := range all {
		all[i] = s.Bare()
	}
	return all
}

// A Ledger tracks the external calls of one handler run. It is safe for concurrent use.
type Ledger struct {
	onceOnly bool

	mu        sync.Mutex
	history   History
	earlier   int             // how many of the steps earlier attempts recorded
	started   map[string]bool // steps that this run has called and that may have taken effect
	reached   map[string]bool // steps whose result this run has received
	known     map[string]bool // steps that this run has begun or read
	read      map[string]bool // steps whose result this run has read without beginning them
	failed    map[string]bool // steps that have failed in this run, until they begin again
	failures  []failure
	usesSteps bool     // the run's steps are its only external effects
	acted     bool     // this run may have had an effect outside its steps
	concluded *History // as a reconciler has left it, or nil
	closed    bool
}

// NewLedger returns the ledger for a run that follows h. onceOnly declares that the handler has no
// effect outside its steps, even before the first.
func NewLedger(h History, onceOnly bool) *Ledger {
	l := &Ledger{
		onceOnly:  onceOnly,
		usesSteps: onceOnly,
		started:   map[string]bool{},
		reached:   map[string]bool{},
		known:     map[string]bool{},
		read:      map[string]bool{},
		failed:    map[string]bool{},
	}
	l.Adopt(h)
	return l
}

// Adopt replaces the history with one that a reconciler has established.
func (l *Ledger) Adopt(h History) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.history = h
	l.history.Steps = slices.Clone(h.Steps)
	l.earlier = len(h.Steps)
}

// Begin returns the result of a step. If there is none, it records the intent to make the call,
// which stays in doubt until [Ledger.Finish] or [Ledger.Undo]. within is as in [Step].
func (l *Ledger) Begin(name, within string) ([]byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if !l.usesSteps {
		l.usesSteps = true
		l.acted = false // any failed read preceded the first external call
	}

	l.known[name] = true
	delete(l.failed, name)

	// A fallback of an earlier run may stand in for this step; see failure.go.
	unreached := func(s Step) bool { return s.Fallback && s.Within == within && !l.known[s.Name] }
	h := &l.history
	switch i := h.index(name); {
	case i >= 0 && !h.Steps[i].Pending():
		l.markWithNested(l.known, name)
		return h.Steps[i].Result, nil
	case l.closed:
		return nil, ErrClosed
	case l.started[name]:
		return nil, ErrStarted
	case i < 0 && len(h.Steps) >= Max:
		return nil, ErrFull
	case i < 0 && slices.ContainsFunc(h.Steps, unreached):
		return nil, ErrReplaced
	case i < 0:
		h.Steps = append(h.Steps, Step{Name: name, Within: within, Fallback: len(l.failed) > 0})
	}

	l.started[name] = true
	return nil, nil
}

// Expect records the shape of the result of a call that is about to be made. Any earlier call of the
// step is then no longer the latest.
func (l *Ledger) Expect(name, shape string) {
	l.update(name, func(s *Step) {
		*s = s.Bare()
		s.Shape = shape
	})
}

// update changes a step, if there is one.
func (l *Ledger) update(name string, change func(*Step)) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if i := l.history.index(name); i >= 0 {
		change(&l.history.Steps[i])
	}
}

// UsesSteps reports whether the run is known to make all its external calls through steps.
func (l *Ledger) UsesSteps() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.usesSteps
}

// Read returns a step without beginning it, and reports whether there is one. A run that has read a
// result has not skipped its step.
func (l *Ledger) Read(name string) (Step, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	i := l.history.index(name)
	if i < 0 {
		return Step{}, false
	}

	step := l.history.Steps[i]
	if !step.Pending() {
		l.markWithNested(l.known, name)
		l.markWithNested(l.read, name)
	}
	return step, true
}

// markWithNested adds a step to a set, with the completed steps within it. Its result stands for
// theirs, because its function is not called again.
func (l *Ledger) markWithNested(set map[string]bool, name string) {
	set[name] = true
	for _, s := range l.history.Steps {
		if s.Within == name && !s.Pending() && !set[s.Name] {
			l.markWithNested(set, s.Name)
		}
	}
}

// AllRead reports whether there are steps, and [Ledger.Read] has returned the result of each. A step
// that has failed in this run has none.
func (l *Ledger) AllRead() bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	unread := func(s Step) bool { return !l.read[s.Name] }
	return len(l.failed) == 0 && l.history.completed() && !slices.ContainsFunc(l.history.Steps, unread)
}

// Conclude records that a reconciler has accounted for every step, and has left them as in found.
func (l *Ledger) Conclude(found []Step) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.concluded = &History{Steps: found}
	for _, s := range l.history.Steps {
		l.known[s.Name] = true
	}
}

// ToCommit returns the steps for the committed record.
func (l *Ledger) ToCommit() []Step {
	l.mu.Lock()
	defer l.mu.Unlock()
	return Bare(cmp.Or(l.concluded, &l.history).Steps)
}

// Unresolved returns the names of the steps in doubt that no reconciler has accounted for.
func (l *Ledger) Unresolved() (names []string) {
	for _, s := range l.ToCommit() {
		if s.Name != "" && s.Pending() {
			names = append(names, s.Name)
		}
	}
	return names
}

// Skipped returns the named steps of earlier attempts that the run has neither begun nor read.
func (l *Ledger) Skipped() (skipped []Step) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for _, s := range l.history.Steps {
		if s.Name != "" && !l.known[s.Name] {
			skipped = append(skipped, s)
		}
	}
	return skipped
}

// Finish records the result of a step.
func (l *Ledger) Finish(name string, result []byte) {
	l.update(name, func(s *Step) {
		*s = s.Bare()
		s.Result = result
	})
}

// Undo withdraws the intent of a call that had no effect. An earlier attempt's intent stays in
// doubt.
func (l *Ledger) Undo(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()

	delete(l.started, name)
	if i := l.history.index(name); i >= l.earlier {
		l.history.Steps = slices.Delete(l.history.Steps, i, i+1)
	}
}

// Reach records that the run has received a step's result, and reports whether it had before.
func (l *Ledger) Reach(name string) (again bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	again = l.reached[name]
	l.reached[name] = true
	return again
}

// Step returns a step, or the zero Step. Unlike [Ledger.Read], it records nothing.
func (l *Ledger) Step(name string) (step Step) {
	l.update(name, func(s *Step) { step = *s })
	return step
}

// LeftDoubt reports whether a step, or one that its function has begun, is pending.
func (l *Ledger) LeftDoubt(name string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	inside := map[string]bool{}
	l.markWithNested(inside, name)
	return slices.ContainsFunc(l.history.Steps, func(s Step) bool {
		return s.Pending() && (inside[s.Name] || inside[s.Within])
	})
}

// MarkReceived records that the run has decoded a step's result.
func (l *Ledger) MarkReceived(name string) { l.update(name, func(s *Step) { *s = s.Bare() }) }

// MarkUndecodable records that the run cannot use a step's result, and so has skipped it after all.
// If the result was supplied, the step is in doubt again, so that a mistyped one can be corrected
// to have the given shape.
func (l *Ledger) MarkUndecodable(name, shape string) {
	l.mu.Lock()
	defer l.mu.Unlock()

	delete(l.known, name)
	delete(l.read, name)
	l.started[name] = true
	if i := l.history.index(name); i >= 0 && l.history.Steps[i].Supplied {
		l.history.Steps[i].Result = nil
		l.history.Steps[i].Supplied = false
		l.history.Steps[i].Shape = shape
	}
}

// MayHaveActed records that the run may have made a call, unless its steps account for all of them.
func (l *Ledger) MayHaveActed() {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.acted = l.acted || !l.usesSteps
}

// Doubt records the handler's own statement that a call may have taken effect. If no step accounts
// for it, an unnamed step keeps the claim in doubt.
func (l *Ledger) Doubt() {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.acted = true
	if l.history.completed() {
		l.history.Steps = append(l.history.Steps, Step{})
	}
}

// Close stops new steps from beginning, and returns the final state.
func (l *Ledger) Close() State {
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()

	return l.State()
}

// A State is a snapshot of a [Ledger].
type State struct {
	Steps []Step
	// Previous is true if an earlier attempt is in doubt.
	Previous bool
	// InDoubt is true if another run could repeat an external effect.
	InDoubt bool
	// Replayable is true if the handler uses steps and none is in doubt, so it can safely run
	// again.
	Replayable bool
	// Named is true if there are steps and each has a name, so a committed record can list any doubt.
	Named bool
	// OnceOnly is true if Steps accounts for every call, even if it is empty.
	OnceOnly bool
}

// Empty reports whether there is nothing to remember, because no call was made.
func (s State) Empty() bool { return len(s.Steps) == 0 && !s.InDoubt }

// State returns the current state.
func (l *Ledger) State() State {
	l.mu.Lock()
	defer l.mu.Unlock()

	h := History{Steps: slices.Clone(l.history.Steps), Unaccounted: l.history.Unaccounted || l.acted}
	return State{
		Steps:      h.Steps,
		Previous:   l.history.Unaccounted,
		InDoubt:    h.InDoubt(),
		Replayable: !h.InDoubt() && (l.usesSteps || len(h.Steps) > 0), // a failed step leaves no entry
		Named:      len(h.Steps) > 0 && h.index("") < 0,
		OnceOnly:   l.onceOnly && !h.Unaccounted,
	}
}
