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

var errSwamped = errors.New("worker: the message was not run because many of its kind wait for an outage")

// Failing implements [Gate]. A message in the lineup has to keep its order instead.
func (d *delivery) Failing() bool {
	hangsAlone := d.note.Blame != waitlist.Outage && d.note.Cause == policy.CauseHandlerTimeout.String()
	return d.place == nil && (hangsAlone || d.c.waiting.Failing(d.kind, d.note))
}

// slotForPass waits for the slot in which a pass begins.
func (d *delivery) slotForPass(ctx context.Context) error {
	priority := flow.Fresh
	switch {
	case d.Failing():
		priority = d.standBack()
	case (d.ticket.Parked() || d.recalled()) && d.place == nil: // shutdown would return a retry unprocessed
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
		priority = d.standBack()
		if d.ticket.Priority() != priority {
			d.pause()
		}
	}

	if !d.ticket.RunFirst(ctx, d.Cutoff(), priority) { // it may have its partition's turn
		return interruption(ctx)
	}
	return nil
}

// standBack lets other messages arrive in the place of a failing one, and returns its priority.
func (d *delivery) standBack() flow.Priority {
	if !d.recalled() || !d.c.flow.Crowded() { // the broker keeps deferred messages at no cost
		d.ticket.Park()
	}

	if d.note.Blame == "" {
		return flow.Suspect
	}
	return flow.Retried
}

// shouldDeferUnrun reports whether a failing message is better deferred than queued, because the
// queue would otherwise grow until receiving pauses.
func (d *delivery) shouldDeferUnrun() bool {
	return d.c.flow.Swamped() && d.c.deferrals.enabled() && d.note.Blame == "" && !d.ticket.Parked() && d.spare() &&
		policy.Life(d.expires, time.Now()) > d.c.config.Policy.HoldLimit(d.message.DeliveryCount) && d.Failing()
}
