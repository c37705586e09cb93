package worker

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/orderworker/orderworker/internal/oncestep"
	"github.com/orderworker/orderworker/internal/shape"
	"github.com/orderworker/orderworker/worker/internal/jsonmerge"
	"github.com/orderworker/orderworker/worker/internal/steps"
	"github.com/orderworker/orderworker/worker/internal/supervise"
)

// maxStepName keeps a claim well below the size limit of a document.
const maxStepName = 128

// A Step is a call of [Once], as recorded in a claim and kept in the committed record.
type Step struct {
	// Name is empty for an [InDoubt] error that the handler returned outside any step.
	Name string
	// Result is the JSON result, or nil if the call began and its outcome is unknown.
	Result []byte
	// Within names the step whose function called Once for this one, if any.
	Within string
	// Supplied is true if an operator or a [Reconciler] provided Result. If the handler cannot
	// decode it, the step is in doubt again. In a store that does not keep this field, a mistyped
	// result from [Pipeline.ResolveClaim] cannot be corrected.
	Supplied bool
	// Fallback is true if the step began after another had failed. A later run begins no new step
	// before it has reached this one. In a store that does not keep this field, it repeats the
	// failed call.
	Fallback bool
	// Shape describes the type of the result, in an opaque form, until a run has received the result.
	// In a store that does not keep it, an operator's outcome is not checked before it is stored.
	Shape string
	// InDoubtSince is the claim's Since before an operator first acted on it with this step pending.
	// It lasts until a run has received the result or repeats the call. In a store that does not keep
	// it, such an action moves the time that is shown for the call.
	InDoubtSince time.Time
}

func exportSteps(recorded []steps.Step) (all []Step) {
	for _, s := range recorded {
		all = append(all, Step(s))
	}
	return all
}

// history returns the external calls that a claim has recorded.
func (r Record) history() steps.History {
	h := steps.History{Unaccounted: !r.Claim.OnceOnly}
	for _, s := range r.Steps {
		h.Steps = append(h.Steps, steps.Step(s))
	}
	return h
}

// InDoubt reports whether the record is a claim whose attempt may have had an unrecorded external
// effect. A claim whose [Once] steps all have results is not in doubt: the handler can resume.
func (r Record) InDoubt() bool {
	return r.Claim != nil && !r.Claim.Released && r.history().InDoubt()
}

// CalledBy returns a time by which a claim's calls in doubt had begun: that of its last write, not
// counting those that operators have caused since. It is zero for a committed record.
func (r Record) CalledBy() time.Time {
	if r.Claim == nil {
		return time.Time{}
	}

	var latest time.Time
	for _, s := range r.Steps {
		if since := cmp.Or(s.InDoubtSince, r.Claim.Since); steps.Step(s).Pending() && since.After(latest) {
			latest = since
		}
	}
	return cmp.Or(latest, r.Claim.Since)
}

// PendingStep returns the name of the first [Once] step without a result, or "".
func (r Record) PendingStep() string {
	for _, s := range r.Steps {
		if steps.Step(s).Pending() {
			return s.Name
		}
	}
	return ""
}

// Once calls fn and records its result in the message's claim. Later runs for the same key get the
// recorded result without calling fn, so the handler can run again after a conflict or a crash. A
// handler that uses Once must make all its external effects through it. It requires claims, which
// [AtMostOnce] turns on.
//
// The intent is recorded before fn is called. If the store cannot record it, the call is not made,
// and the run is repeated whatever the handler does with the error.
//
// If fn fails, the step is in doubt, unless its error is marked [NoEffect] or it provably never
// connected. A [Reconciler] or an operator then finds out what happened. That is the rule of
// AtMostOnce. Any other [ClaimConfig] takes an error to mean that nothing happened, unless ctx has
// ended or [InDoubt] applies to it, and so can repeat a call.
//
// Once returns fn's error unchanged. Return it, wrapped or joined with others, and the retry makes
// the call again unless it is in doubt. If the handler goes on and commits, a step in doubt is
// listed for an operator, and the worker logs the event call_in_doubt.
//
// To fall back to a second provider, try both in one fn. A separate step that begins after a failed
// one also counts as its fallback, unless the handler returns the failed step's error: later runs
// get an error in place of that call. If the handler then keeps failing with an error of its own,
// [TakeOver] makes the call. Under any other policy, a message or request is retried for
// [RetryConfig.Spread], even after [Unavailable], and then fails as StepSkipped. A [Reconciler]
// changes neither result.
//
// The name identifies the call: a second Once with the same name gets the first one's result, so
// calls in a loop need a name each. fn may itself call Once, with the context that it is given.
//
// The name and the result's type are stored data, which a later release reads. To the worker, a
// renamed step is a new call. A release that no longer makes the call, including one that you roll
// back to, must still read the step with [OnceResult] for as long as a claim may hold it.
//
// A later run may read other state and take a branch without the step. It must then call
// [OnceResult] and deal with the call that was made, or the message is dead-lettered as
// StepSkipped.
//
// In the second half of [Config.DrainTimeout], Once returns [ErrStopping] instead of calling fn.
// The run is then discarded, and the next one continues after the completed steps. The same holds,
// with another error, while the step is paused: see [AtMostOnce].
//
// The result is stored as JSON of at most [MaxOutcome] bytes, and every run gets the decoded value.
// A message can have 16 steps. Outside a worker or pipeline, as in a unit test, Once just calls fn.
func Once[T any](ctx context.Context, m Message, name string, fn func(context.Context) (T, error)) (T, error) {
	var value T
	r := runOf(ctx, m)
	switch {
	case r.forbidsOnce(ctx):
		return value, errOnceUnclaimed
	case r == nil:
		return fn(ctx)
	case r.lease == nil:
		return value, errors.New("worker: Once requires a claim: set Claim: worker.AtMostOnce() in the program, " +
			"and call Once from Handle")
	case name == "" || len(name) > maxStepName || !utf8.ValidString(name):
		return value, fmt.Errorf("worker: Once requires a UTF-8 name of 1 to %d bytes", maxStepName)
	}

	result, err := r.step(ctx, name, shapeOf[T](), func(ctx context.Context) (any, error) { return fn(ctx) })
	if err != nil {
		r.lease.ledger.Fail(name, err)
		return value, err
	}

	// This is not an error, because middleware may call the handler again within a run.
	if r.lease.ledger.Reach(name) {
		r.pipeline.config.Logger.LogAttrs(ctx, slog.LevelWarn, "step name reused in one run; Once skipped the call",
			slog.String("message_id", m.MessageID),
			slog.String("fix", "Give each external call its own name; see docs/guides/external-calls.md."))
	}

	if err := checkFinding[T](r.lease.ledger, name); err != nil {
		return value, err
	}
	return decodeResult[T](r.lease.ledger, name, result)
}

// OnceResult returns the result of a [Once] step without making its call. done is false if the call
// has not been made for this message, and always without claims. A [Reconciler] may call it too.
//
// Call it where a handler returns without reaching a step, to compensate for the call of an earlier
// run. If it is unknown whether that call took effect, the error leaves the claim in doubt.
//
// A rejection commits nothing, so a request that is rejected after a completed step is listed for
// an operator. Commit a decline or a refund instead. The only exception is a run that reads the
// result of every step with OnceResult, so that none may have failed, and has no effects or writes
// beside its rejection. It declares that no call needs attention.
//
// After Once has failed, OnceResult returns an error exactly if that step is in doubt. Return the
// error of Once then, so that the [Reconciler] or the [ClaimPolicy] applies.
func OnceResult[T any](ctx context.Context, m Message, name string) (value T, done bool, err error) {
	r := runOf(ctx, m)
	ledger := r.ledger()
	if ledger == nil || name == "" {
		return value, false, nil
	}

	step, ok := ledger.Read(name)
	switch {
	case !ok:
		return value, false, nil
	case step.Pending():
		return value, false, stepInDoubt(name)
	case step.Shape == "": // otherwise the command has checked it, and T may be only a part of the type
		if err := checkFinding[T](ledger, name); err != nil {
			return value, false, err
		}
	}

	value, err = decodeResult[T](ledger, name, step.Result)
	return value, err == nil, err
}

// ledger returns the steps that the run can see, or nil. r may be nil.
func (r *run) ledger() *steps.Ledger {
	if r == nil {
		return nil
	}
	if reconciled := r.reconciled.Load(); reconciled != nil {
		return reconciled
	}
	if r.lease == nil {
		return nil
	}
	return r.lease.ledger
}

func stepInDoubt(name string) *unresolvedError {
	return &unresolvedError{fmt.Sprintf("Step %q began and has no result, and the handler did not repeat it.", name)}
}

// resultShapes caches [jsonmerge.ShapeOf] by type, because every call of a step stores it.
var resultShapes sync.Map

func shapeOf[T any]() string {
	t := reflect.TypeFor[T]()
	cached, _ := resultShapes.Load(t)
	encoded, ok := cached.(string)
	if !ok {
		encoded = jsonmerge.ShapeOf[T]()
		resultShapes.Store(t, encoded)
	}
	return encoded
}

// checkFinding checks an operator's result against T before a run first receives it. The command
// could not do that if the claim had no shape or that of another release's type, or if T decodes
// itself.
func checkFinding[T any](ledger *steps.Ledger, name string) error {
	step := ledger.Step(name)
	if !step.Unreceived() {
		return nil
	}

	if err := jsonmerge.CheckResult[T](step.Result); err != nil {
		ledger.MarkUndecodable(name, shapeOf[T]())
		return fmt.Errorf("worker: the result of step %q does not fit its type: %w", name, err)
	}
	return nil
}

func decodeResult[T any](ledger *steps.Ledger, name string, result []byte) (value T, err error) {
	err = jsonmerge.Unmarshal(result, &value)
	if err != nil && ledger.Step(name).Supplied {
		var text T
		if quoted, ok := shape.QuoteScalar(result); ok && jsonmerge.Unmarshal(quoted, &text) == nil {
			value, err = text, nil
		}
	}
	if err != nil {
		ledger.MarkUndecodable(name, shapeOf[T]())
		return value, fmt.Errorf("worker: the result of step %q %w", name, err)
	}

	ledger.MarkReceived(name)
	return value, nil
}

// step returns the recorded result of a step, calling fn if there is none.
func (r *run) step(
	ctx context.Context, name, resultShape string, fn func(context.Context) (any, error),
) ([]byte, error) {
	l := r.lease
	result, err := l.ledger.Begin(name, oncestep.Name(ctx))
	switch {
	case errors.Is(err, steps.ErrClosed):
		return nil, ErrClaimLost
	case errors.Is(err, steps.ErrStarted):
		return nil, InDoubt(fmt.Errorf("worker: step %q has already begun and has no result", name))
	case errors.Is(err, steps.ErrReplaced), errors.Is(err, steps.ErrFull):
		return nil, fmt.Errorf("worker: step %q was not called: %w", name, err)
	case result != nil:
		return result, nil
	}

	// A nested step is part of a call that has already begun.
	if oncestep.Name(ctx) == "" {
		if err := r.enterStep(ctx, name); err != nil {
			l.ledger.Undo(name)
			return nil, err
		}
		defer r.stepGate.leave(l.ledger, name)
	}

	if r.turn != nil {
		r.turn.Limit(turnLimit)
	}

	l.ledger.Expect(name, resultShape)
	err = r.saveIntent(ctx, name)
	if err == nil && l.lost.Err() != nil {
		err = ErrClaimLost
	}
	if err != nil {
		l.ledger.Undo(name)
		return nil, err
	}

	defer oncestep.Enter(ctx)()

	var trace callTrace
	value, err := fn(trace.attach(oncestep.With(ctx, name)))
	if err != nil {
		if !r.failureLeavesDoubt(ctx, name, &trace, err) {
			l.ledger.Undo(name)
		}
		return nil, err
	}

	result, err = encodeResult(name, value)
	if err != nil {
		return nil, err
	}

	l.ledger.Finish(name, result)
	_, _ = l.save(ctx) // on failure, the next renewal or the release records it
	return result, nil
}

// enterStep returns an error if a graceful stop or a pause keeps a step from beginning.
func (r *run) enterStep(ctx context.Context, name string) error {
	if supervise.Closed(r.drain.Halfway()) {
		r.stopped.Store(true)
		return ErrStopping
	}
	return r.stepGate.enter(ctx, r.observed().route, name)
}

// failureLeavesDoubt reports whether a step that has failed with err is in doubt.
func (r *run) failureLeavesDoubt(ctx context.Context, name string, trace *callTrace, err error) bool {
	c := r.pipeline.config
	switch {
	case c.Claim.OnExpired != atMostOnce:
		return trace.leavesDoubt(ctx, err)
	case trace.provesNoEffect(err):
		return false
	case !trace.leavesDoubt(ctx, err): // the handler's author may not expect the doubt
		c.Logger.LogAttrs(ctx, slog.LevelWarn, "a step has failed, and its call may have had an effect",
			slog.String("step", name),
			slog.String("fix", "If such a failure rules out an effect, as a status of 429 does, make the step return "+
				"worker.NoEffect(err). Return a decline as the step's result, and a failure to connect with one %w. "+
				"For gRPC, see the documentation of worker.AtMostOnce."))
	}
	return true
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

	// A RawMessage may not be UTF-8. The first run must get what a store returns to later ones.
	return bytes.ToValidUTF8(result, []byte("\uFFFD")), nil
}

// saveIntent stores the intent to run a step. It fails after another store call has failed, because
// the run will be discarded and may have reached this step only as a fallback.
func (r *run) saveIntent(ctx context.Context, name string) error {
	call := handlerCall{step: name}
	r.noteCall(ctx, call, nil) // the handler may be retrying this step

	err := cmp.Or(r.storeError(), r.queryError())
	if err == nil {
		_, err = r.lease.savePaced(ctx)
	}
	if isStoreError(err) {
		r.noteCall(ctx, call, err)
	}
	return err
}
