package consumer

import (
	"context"
	"errors"
	"time"

	"github.com/orderworker/orderworker/worker/internal/flow"
	"github.com/orderworker/orderworker/worker/internal/policy"
	"github.com/orderworker/orderworker/worker/internal/waitlist"
)

// This file gives a delivery its slot. A healthy message simply queues for one. During a downstream
// outage, a message that is likely to fail, and perhaps slowly, must not keep the healthy ones
// waiting. So it is parked, runs in a limited share of the slots, and goes last in its partition.

var errDeferredWithoutRunning = errors.New(
	"worker: the message was not run because many of its kind wait for an outage")

// LikelyToFail implements [Gate].
func (d *delivery) LikelyToFail() bool {
	if d.isolated() { // it has to keep its place in that order
		return false
	}

	timedOut := d.note.Cause == policy.CauseHandlerTimeout.String()
	timedOutAlone := timedOut && d.note.Diagnosis != waitlist.Outage
	return timedOutAlone || d.c.waiting.LikelyToFail(d.kind, d.note)
}

// slotForPass waits for the slot in which a pass begins.
func (d *delivery) slotForPass(ctx context.Context) error {
	if !d.resources.AwaitLine(ctx, d.Cutoff()) {
		return interruption(ctx)
	}

	// An isolated message is no retry, or shutdown would return it without a run.
	hasWaited := d.resources.Parked() || d.wasDeferred()
	retry := hasWaited && !d.isolated()

	priority := flow.Fresh
	switch {
	case d.LikelyToFail():
		priority = d.parkAsLikelyToFail()
	case retry:
		priority = flow.Retried
	}

	stop := d.Cutoff()
	switch {
	case d.job.Status().Claimed: // its result may still be committed, so shutdown waits for it
		stop = nil
	case priority == flow.Retried:
		stop = d.c.stop
	}
	return d.acquireSlot(ctx, stop, priority)
}

// slotForRun makes sure that the message has the right kind of slot just before its handler runs.
// It got one when the pass began, but may have lost that while it waited for its turn, or an outage
// may have been found since.
func (d *delivery) slotForRun(ctx context.Context) error {
	if err := d.crashes.begin(ctx); err != nil {
		return err
	}

	priority := flow.Resumed
	if d.LikelyToFail() {
		priority = d.parkAsLikelyToFail()
		if d.resources.Priority() != priority {
			d.releaseSlot()
		}
	}

	// It goes first, because it may have its partition's turn, for which others wait.
	if !d.resources.AcquireSlotFirst(ctx, d.Cutoff(), priority) {
		return interruption(ctx)
	}
	return nil
}

// parkAsLikelyToFail lets another message be received in the place of one that is likely to fail,
// and returns the priority with which that one queues for a slot.
func (d *delivery) parkAsLikelyToFail() flow.Priority {
	d.resources.LeaveLine()

	// Parking a deferred message would only bring in the next deferred one, which the broker keeps
	// at no cost.
	if !d.wasDeferred() || !d.c.flow.ManyParked() {
		d.resources.Park()
	}

	if d.note.Diagnosis == "" {
		return flow.LikelyToFail
	}
	return flow.Retried
}

// shouldDeferWithoutRunning reports whether to defer a new message of a kind that is failing.
// Queued for a slot, such messages would accumulate until the worker stops receiving.
func (d *delivery) shouldDeferWithoutRunning() bool {
	if !d.c.flow.HasFailingBacklog() || !d.c.deferrals.enabled() {
		return false
	}

	untried := d.note.Diagnosis == "" && !d.resources.Parked()

	// Deferring costs a delivery, and the message must not expire meanwhile.
	wait := d.c.config.Policy.HoldLimit(d.message.DeliveryCount)
	affordable := d.twoDeliveriesLeft() && policy.UsableTTL(d.expires, time.Now()) > wait

	return untried && affordable && d.LikelyToFail()
}
