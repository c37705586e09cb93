package consumer

import (
	"context"
	"errors"
	"time"

	"github.com/orderworker/orderworker/worker/internal/flow"
	"github.com/orderworker/orderworker/worker/internal/policy"
	"github.com/orderworker/orderworker/worker/internal/waitlist"
)

// A message that will probably fail, and perhaps slowly, holds nothing that healthy ones queue for.
// It gives up its credit, runs in a limited share of the slots, and goes last in its partition.

var errDeferredWithoutRunning = errors.New("worker: the message was not run because many of its kind wait for an outage")

// Failing implements [Gate]. A message in the lineup has to keep its order instead.
func (d *delivery) Failing() bool {
	hangsAlone := d.note.Diagnosis != waitlist.Outage && d.note.Cause == policy.CauseHandlerTimeout.String()
	return d.isolationPlace == nil && (hangsAlone || d.c.waiting.LikelyToFail(d.kind, d.note))
}

// slotForPass waits for the slot in which a pass begins.
func (d *delivery) slotForPass(ctx context.Context) error {
	priority := flow.Fresh
	switch {
	case d.Failing():
		priority = d.parkAsLikelyToFail()
	case (d.resources.Parked() || d.wasDeferred()) && d.isolationPlace == nil: // shutdown would return a retry unprocessed
		priority = flow.Retried
	}

	stop := d.Cutoff()
	switch {
	case d.job.Status().Claimed: // its result may still be committed
		stop = nil
	case priority == flow.Retried:
		stop = d.c.stop
	}
	return d.acquireSlot(ctx, stop, priority)
}

// slotForRun makes sure that a run has the right slot. An outage may have been found since the pass
// began, and a wait within it may have ended without a slot or with one for healthy messages.
func (d *delivery) slotForRun(ctx context.Context) error {
	if err := d.crashes.begin(ctx); err != nil {
		return err
	}

	priority := flow.Resumed
	if d.Failing() {
		priority = d.parkAsLikelyToFail()
		if d.resources.Priority() != priority {
			d.releaseSlot()
		}
	}

	if !d.resources.AcquireSlotFirst(ctx, d.Cutoff(), priority) { // it may have its partition's turn
		return interruption(ctx)
	}
	return nil
}

// parkAsLikelyToFail lets other messages arrive in the place of a failing one, and returns its priority.
func (d *delivery) parkAsLikelyToFail() flow.Priority {
	if !d.wasDeferred() || !d.c.flow.ManyParked() { // the broker keeps deferred messages at no cost
		d.resources.Park()
	}

	if d.note.Diagnosis == "" {
		return flow.LikelyToFail
	}
	return flow.Retried
}

// shouldDeferWithoutRunning reports whether a failing message is better deferred than queued, because the
// queue would otherwise grow until receiving pauses.
func (d *delivery) shouldDeferWithoutRunning() bool {
	return d.c.flow.HasFailingBacklog() && d.c.deferrals.enabled() && d.note.Diagnosis == "" && !d.resources.Parked() && d.twoDeliveriesLeft() &&
		policy.UsableTTL(d.expires, time.Now()) > d.c.config.Policy.HoldLimit(d.message.DeliveryCount) && d.Failing()
}
