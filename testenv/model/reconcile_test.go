package model_test

import (
	"context"
	"slices"

	"github.com/orderworker/orderworker/worker"
)

// applyOnceOnly sets ClaimConfig.OnceOnly in some of the scenarios that make every call through
// Once. Half of these also reconcile their steps, and must then never need an operator.
func (d dice) applyOnceOnly(s *scenario) {
	unrecorded := func(r route) bool { return r.call == directCall || r.call == reconciledCall }

	s.onceOnly = s.claims && !slices.ContainsFunc(s.routes, unrecorded) && d.percent(60)
	s.reconcilesSteps = s.onceOnly && d.percent(50)
}

type reconciling struct{ generated }

func (h reconciling) Reconcile(ctx context.Context, m worker.Message) (worker.Reconciliation, error) {
	arrival := h.arrivalOf(m)
	h.replica.log(opDoubt, arrival, "", "reconciler")
	if err := h.replica.crashIf(ctx, arrival, crashInReconciler); err != nil {
		return worker.Unknown(), err
	}
	if !h.replica.world.provider.knowsKey(arrival, charge, m.ScopedIdempotencyKey(charge)) {
		return worker.NotDone(), nil
	}

	h.route.call = noCall
	effects, err := h.Handle(ctx, m)

	return worker.Done(effects), err
}

type stepReconciling struct{ generated }

func (h stepReconciling) Reconcile(ctx context.Context, m worker.Message) (worker.Reconciliation, error) {
	arrival, step := h.arrivalOf(m), m.Claim.PendingStep
	h.replica.log(opDoubt, arrival, step, "reconciler")
	if err := h.replica.crashIf(ctx, arrival, crashInReconciler); err != nil {
		return worker.Unknown(), err
	}
	if !h.replica.world.provider.knowsKey(arrival, step, m.ScopedIdempotencyKey(step)) {
		return worker.NotDone(), nil
	}

	// A reconciler may also finish the work itself, which is safe if that work never skips the call.
	r := h.route
	plain := r.call == onceLast && r.companion == noCompanion && len(r.rules) == 1 && r.rules[0].then.verb == commit
	if plain {
		return reconciling(h).Reconcile(ctx, m)
	}

	return worker.StepDone(step, arrival.Amount), nil
}
