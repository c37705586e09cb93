package worker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"unicode/utf8"
)

// These limits keep a claim well below the size limit of a document.
const (
	maxSteps    = 16
	maxStepName = 128
)

// A Step is a call of [Once], as recorded in a claim.
type Step struct {
	// Name is empty for an [InDoubt] error that the handler returned outside any step.
	Name string
	// Result is the JSON result, or nil if the call began and its outcome is unknown.
	Result []byte
}

func (s Step) pending() bool { return s.Result == nil }

func replayable(steps []Step) bool {
	return len(steps) > 0 && !slices.ContainsFunc(steps, Step.pending)
}

func completedSteps(steps []Step) []Step { return slices.DeleteFunc(slices.Clone(steps), Step.pending) }

// InDoubt reports whether the record is a claim whose attempt may have had an unrecorded external
// effect. A claim whose [Once] steps all have results is not in doubt: the handler can resume.
func (r Record) InDoubt() bool {
	switch {
	case r.Claim == nil, r.Claim.Released:
		return false
	case len(r.Steps) == 0:
		return !r.Claim.OnceOnly
	}
	return !replayable(r.Steps)
}

// PendingStep returns the name of the first [Once] step without a result, or "".
func (r Record) PendingStep() string {
	if i := slices.IndexFunc(r.Steps, Step.pending); i >= 0 {
		return r.Steps[i].Name
	}
	return ""
}

// Once calls fn and records its result in the message's claim. Later runs for the same key get the
// recorded result without calling fn, so the handler can run again after a conflict or a crash. A
// handler that uses Once must make all its external effects through it. It requires [ClaimConfig];
// see also [ClaimConfig.OnceOnly].
//
// The intent is recorded before fn is called. An error from fn means that nothing happened, unless
// it is marked [InDoubt] or ctx has ended. An intent without a result goes to the [Reconciler] or
// the [ClaimPolicy].
//
// The name identifies the call: a second Once with the same name gets the first one's result, so
// calls in a loop need a name each.
//
// The result is stored as JSON of at most [MaxOutcome] bytes, and every run gets the decoded value.
// A message can have 16 steps. Outside a worker or pipeline, as in a unit test, Once just calls fn.
func Once[T any](ctx context.Context, m Message, name string, fn func(context.Context) (T, error)) (T, error) {
	var value T
	u := runOf(ctx, m)
	switch {
	case u == nil:
		return fn(ctx)
	case u.lease == nil:
		return value, errors.New("worker: Once requires a claim: set ClaimConfig.Lease and call it from Handle")
	case name == "" || len(name) > maxStepName || !utf8.ValidString(name):
		return value, fmt.Errorf("worker: Once requires a UTF-8 name of 1 to %d bytes", maxStepName)
	}

	result, err := u.step(ctx, name, func() (any, error) { return fn(ctx) })
	if err != nil {
		return value, err
	}

	// This is not an error, because middleware may call the handler again within a run.
	if u.lease.reach(name) {
		u.pipeline.logger.LogAttrs(ctx, slog.LevelWarn, "step name reused in one run; Once skipped the call",
			slog.String("message_id", m.MessageID),
			slog.String("fix", "Give each external call its own name; see docs/claims.md."))
	}

	if err := json.Unmarshal(result, &value); err != nil {
		u.lease.discardSupplied(name)
		return value, fmt.Errorf("worker: the result of step %q does not decode as %T: %w", name, value, err)
	}
	return value, nil
}

// step returns the recorded result of a step, calling fn if there is none.
func (u *run) step(ctx context.Context, name string, fn func() (any, error)) ([]byte, error) {
	l := u.lease
	result, undo, err := l.beginStep(name)
	if result != nil || err != nil {
		return result, err
	}

	err = u.saveIntent(ctx, name)
	if err == nil && l.lost.Err() != nil {
		err = ErrClaimLost
	}
	if err != nil {
		undo()
		return nil, err
	}

	value, err := fn()
	if err != nil {
		if !isInDoubt(err) && ctx.Err() == nil {
			undo()
		}
		return nil, err
	}

	result, err = encodeResult(name, value)
	if err != nil {
		return nil, err
	}

	l.setResult(name, result)
	_, _ = l.save(ctx) // on failure, the next renewal or the release records it
	return result, nil
}

func encodeResult(name string, value any) ([]byte, error) {
	result, err := json.Marshal(value)
	if err == nil && len(result) > MaxOutcome {
		err = fmt.Errorf("it has %d bytes, and the limit is %d", len(result), MaxOutcome)
	}
	if err != nil { // a retry would repeat the call and fail again
		detail := fmt.Sprintf("Step %q succeeded, but its result cannot be recorded: %v.", name, err)
		return nil, &unresolvedError{detail}
	}
	return result, nil
}

// saveIntent stores the intent to run a step. It fails after another store call has failed, because
// the run will be discarded and may have reached this step only as a fallback.
func (u *run) saveIntent(ctx context.Context, name string) error {
	call := storeCall{step: name}
	u.noteCall(ctx, call, nil) // the handler may be retrying this step

	err := u.storeError()
	if err == nil {
		_, err = u.lease.save(ctx)
	}
	if isStoreError(err) {
		u.noteCall(ctx, call, err)
	}
	return err
}

// reach records that the run has received a step's result, and reports whether it had before.
func (l *lease) reach(name string) (again bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	again = l.reached[name]
	l.reached[name] = true
	return again
}

// beginStep returns a step's result, or adds its intent and returns a function that withdraws it.
func (l *lease) beginStep(name string) (result []byte, undo func(), err error) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if !l.usesOnce {
		l.usesOnce = true
		l.acted = false // any failed read preceded the first external call
	}

	named := func(s Step) bool { return s.Name == name }
	i := slices.IndexFunc(l.history.steps, named)
	switch {
	case i >= 0 && !l.history.steps[i].pending():
		return l.history.steps[i].Result, nil, nil
	case l.claim.Lease == 0:
		return nil, nil, ErrClaimLost
	case l.started[name]:
		return nil, nil, InDoubt(fmt.Errorf("worker: step %q has already begun and has no result", name))
	case i < 0 && len(l.history.steps) >= maxSteps:
		return nil, nil, fmt.Errorf("worker: a message can have at most %d Once steps", maxSteps)
	case i < 0:
		l.history.steps = append(l.history.steps, Step{Name: name})
	}

	l.started[name] = true
	return nil, func() {
		l.mu.Lock()
		defer l.mu.Unlock()

		delete(l.started, name)
		if i < 0 { // an earlier attempt's intent stays in doubt
			l.history.steps = slices.DeleteFunc(l.history.steps, named)
		}
	}, nil
}

func (l *lease) setResult(name string, result []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for i, s := range l.history.steps {
		if s.Name == name {
			l.history.steps[i].Result = result
		}
	}
}

// discardSupplied reopens a step whose result was just supplied, so that a mistyped result can be
// corrected.
func (l *lease) discardSupplied(name string) {
	l.mu.Lock()
	supplied := slices.Contains(l.history.supplied, name)
	l.started[name] = true
	l.mu.Unlock()

	if supplied {
		l.setResult(name, nil)
	}
}
