package model_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orderworker/orderworker/worker"
)

// A companion is how the step reserve accompanies a handler's last step. Both can then be in doubt.
type companion string

const (
	noCompanion companion = ""
	nested      companion = "with a nested step"
	concurrent  companion = "beside another step"
	fallback    companion = "or else another step"           // the provider refuses the first try
	heedless    companion = "going on in doubt"              // no other step, but a lost response is ignored
	counted     companion = "and another, counting failures" // the steps' errors are hidden
)

// A stepLimit is where a handler gives its steps a timeout of their own.
type stepLimit string

const (
	noLimit     stepLimit = ""
	limitInside stepLimit = "a timeout inside Once"
	limitAround stepLimit = "a timeout around Once" // which also applies to the step's writes
)

const stepTimeout = 3 * time.Second

// applySteps elaborates the steps of some programs that use Once, and lets more calls fail.
func (d dice) applySteps(s *scenario) {
	usesOnce := slices.ContainsFunc(s.routes, func(r route) bool { return r.call.usesOnce() })
	if !usesOnce || s.focus == slowSteps || !d.percent(50) {
		return
	}

	s.elaborateSteps = true
	for i := range s.routes {
		if r := &s.routes[i]; r.call.usesOnce() {
			r.companion = oneOf(d, noCompanion, nested, concurrent, fallback, heedless, counted)
		}
	}
	if s.callTime > 0 || s.focus == slowCall { // a timeout would be a fault
		return
	}

	for i := range s.routes {
		if r := &s.routes[i]; r.call.usesOnce() {
			r.limit = oneOf(d, noLimit, limitInside, limitAround)
		}
	}

	for range 2 {
		d.failCall(s, oneOf(d, s.messages...).key)
	}

	for _, m := range s.messages {
		if s.routes[m.route].companion == counted && m.Failure == "" && d.percent(30) {
			s.failKey(m.key, callRefused)
		}
	}
}

// failCall lets the last call of a key's healthy messages fail.
func (d dice) failCall(s *scenario, key string) {
	s.failKey(key, oneOf(d, callRefused, responseLost, callDropped, callHangs))
}

func (s *scenario) failKey(key string, f failure) {
	for _, m := range s.messages {
		if m.key == key && m.Failure == "" {
			m.Failure = f
		}
	}
}

// firstOfTwo reports whether another step follows this one after the reads.
func (r route) firstOfTwo(step string) bool { return r.call == twoSteps && step == charge }

// once passes the amount through the steps' results, so a wrong result shows in the documents.
func (u *run) once(ctx context.Context, step string) (err error) {
	switch {
	case u.route.companion == noCompanion || u.route.firstOfTwo(step):
		u.amount, err = u.step(ctx, step, u.calling(step))
	case u.route.companion == nested:
		u.amount, err = u.step(ctx, step, func(ctx context.Context) (int64, error) {
			reserved, err := u.step(ctx, reserve, u.calling(reserve))
			if err != nil {
				return 0, err
			}
			return reserved, u.call(ctx, step)
		})
	case u.route.companion == fallback:
		u.amount, err = u.orReserve(ctx, step)
	case u.route.companion == heedless:
		u.amount, err = u.despiteDoubt(ctx, step)
	case u.route.companion == counted:
		u.amount, err = u.countFailures(ctx, step)
	default:
		u.amount, err = u.besideReserve(ctx, step)
	}

	return err
}

var errAfterFallback = errors.New("the handler's own failure")

// orReserve falls back to a step of its own. While the message's failure lasts, the handler fails
// even after a successful fallback.
func (u *run) orReserve(ctx context.Context, step string) (int64, error) {
	result, first := u.step(ctx, step, u.calling(step))
	if first == nil {
		return result, nil
	}

	_, _, doubt := worker.OnceResult[int64](ctx, u.m, step)
	if doubt != nil {
		return 0, first
	}

	result, err := u.step(ctx, reserve, u.calling(reserve))
	if f := u.arrival.failure(); err == nil && f.temporary() && u.replica.world.elapsed() < f.end() {
		u.noteHidden(step, first)
		return 0, u.ownFailure(errAfterFallback)
	}
	if err != nil && u.arrival.Amount%2 == 0 {
		err = errors.Join(first, err)
	}

	return result, err
}

// countFailures needs two independent calls, and returns only how many have failed. To the worker,
// that looks like orReserve's own failure.
func (u *run) countFailures(ctx context.Context, step string) (int64, error) {
	result, failures := u.amount, 0
	for _, name := range []string{step, reserve} {
		got, err := u.step(ctx, name, u.calling(name))
		if err != nil {
			u.noteHidden(name, err)
			failures++
		}
		result = min(result, got)
	}
	if failures > 0 {
		return 0, u.ownFailure(fmt.Errorf("%d calls failed", failures))
	}

	return result, nil
}

// ownFailure asks for a retry in one of the three ways.
func (u *run) ownFailure(err error) error {
	switch u.arrival.Amount % 3 {
	case 1:
		return worker.RetryAfter(15*time.Second, err)
	case 2:
		return worker.Unavailable("reservations", err)
	}

	return err
}

// opDropsEffects is a run that returns effects with its rejection.
const opDropsEffects = "handler.drop"

// besideRejection returns the effects of a run that rejects. Some runs first read the steps that they
// have made, and some try a refund that fails, or return one, which cannot be committed.
func (u *run) besideRejection(ctx context.Context) worker.Effects {
	if !u.route.call.usesOnce() {
		return worker.Effects{}
	}

	if skips := u.route.call.lastStep() != ""; u.arrival.Amount%2 == 0 && (u.route.compensates || !skips) {
		for _, step := range []string{charge, u.route.call.lastStep(), reserve} {
			if result, done, _ := worker.OnceResult[int64](ctx, u.m, step); done {
				u.replica.log(opReadStep, u.arrival, step, fmt.Sprint(result))
			}
		}
	}
	if u.arrival.Amount%5 == 0 {
		_, _ = worker.Once(ctx, u.m, "refund", func(context.Context) (int64, error) { return 0, u.refusal() })
		u.replica.log(opStepFailed, u.arrival, "refund", "")
	}
	if u.arrival.Amount%3 != 0 {
		return worker.Effects{}
	}

	u.replica.log(opDropsEffects, u.arrival, "", "")
	return worker.Apply(worker.Patch(total, worker.Increment("/n", -u.amount)))
}

// opWithheld is a run that was refused the step Key, and fails with an error of its own.
const opWithheld = "test.withheld"

// noteHidden is for the error of a step that the handler does not return.
func (u *run) noteHidden(step string, err error) {
	if strings.Contains(err.Error(), "was not called") {
		u.replica.log(opWithheld, u.arrival, step, "")
	}
}

// despiteDoubt takes a call without a response for a success.
func (u *run) despiteDoubt(ctx context.Context, step string) (int64, error) {
	result, err := u.step(ctx, step, u.calling(step))
	if _, lost := errors.AsType[noResponseError](err); lost && ctx.Err() == nil {
		return u.amount, nil
	}

	return result, err
}

func (u *run) besideReserve(ctx context.Context, step string) (int64, error) {
	var reserved int64
	reserveErr := make(chan error)
	go func() {
		var err error
		reserved, err = u.step(ctx, reserve, u.calling(reserve))
		reserveErr <- err
	}()

	result, err := u.step(ctx, step, u.calling(step))
	err = errors.Join(err, <-reserveErr)

	return min(result, reserved), err
}

type stepFunc = func(context.Context) (int64, error)

func (u *run) calling(step string) stepFunc {
	return func(ctx context.Context) (int64, error) { return u.amount, u.call(ctx, step) }
}

// step calls Once, under the route's timeout.
func (u *run) step(ctx context.Context, name string, f stepFunc) (int64, error) {
	if u.route.limit == limitInside {
		f = limited(f)
	}

	once := func(ctx context.Context) (int64, error) { return worker.Once(ctx, u.m, name, f) }
	if u.route.limit == limitAround {
		once = limited(once)
	}

	result, err := once(ctx)
	if err != nil {
		u.replica.log(opStepFailed, u.arrival, name, "")
	}

	return result, err
}

func limited(f stepFunc) stepFunc {
	return func(ctx context.Context) (int64, error) {
		ctx, cancel := context.WithTimeout(ctx, stepTimeout)
		defer cancel()

		return f(ctx)
	}
}

// skip leaves out a step that an earlier run may have made, and its companion. The result of a step
// accounts for those nested in it.
func (u *run) skip(ctx context.Context, step string) error {
	done, err := u.skipOne(ctx, step)
	if err == nil && u.route.companion != noCompanion && (u.route.companion != nested || !done) {
		_, err = u.skipOne(ctx, reserve)
	}

	return err
}

func (u *run) skipOne(ctx context.Context, step string) (done bool, err error) {
	if !u.route.compensates {
		u.replica.log(opSkip, u.arrival, step, "")
		return false, nil
	}

	result, done, err := worker.OnceResult[int64](ctx, u.m, step)
	if err == nil {
		u.replica.log(opReadStep, u.arrival, step, fmt.Sprint(result))
	}

	return done, err
}
