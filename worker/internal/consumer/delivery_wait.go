package consumer

import (
	"cmp"
	"context"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/internal/body"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/internal/drain"
	"github.com/orderworker/orderworker/worker/internal/flow"
	"github.com/orderworker/orderworker/worker/internal/policy"
	"github.com/orderworker/orderworker/worker/internal/waitlist"
)

const (
	// smallBody is the size up to which keeping a body is cheaper than fetching it again.
	smallBody = 4 << 10
	// causeUnsent is the cause in the note of a message that waits for its outbox.
	causeUnsent = "left_unsent"
)

// waitAsPlanned carries out a plan that waits within the delivery, and reports whether another pass
// is due. None is after a Delay, which precedes an abandon, or if the wait is cut short.
func (d *delivery) waitAsPlanned(ctx context.Context, plan policy.Plan) (passDue bool) {
	d.leaveIsolationBeforeWait()

	if plan.Action == policy.Hold {
		passDue = d.waitForStore(ctx, plan.Wait)
	} else {
		passDue = d.waitParked(ctx, plan.Action)
	}

	if err := context.Cause(ctx); err != nil && !passDue {
		d.job.Interrupt(err)
	}
	return passDue
}

// waitParked parks the message until its retry note is due or the wait list wakes it, and reports
// whether another pass is due.
func (d *delivery) waitParked(ctx context.Context, action policy.Action) bool {
	switch {
	case d.note.Diagnosis == waitlist.Outage:
		d.warnOfRestarts()
	case action == policy.Retry:
		d.job.Retrying()
	}

	d.resources.Park()
	if d.shouldDropBody() {
		d.dropBody()
	}

	due := d.c.waiting.Wait(ctx, d.c.stop, d.waiter())
	if d.note.Diagnosis == waitlist.Outage && !d.faultUnclear {
		// The hold time starts again. Otherwise a long downstream outage would use it up, and the
		// briefest wait for the store afterwards would end the delivery.
		d.heldSince = time.Now()
	}

	switch {
	case !due:
		return false
	case action == policy.Delay:
		d.delayed = true
		return false
	case !d.bodyDropped:
		return true
	}

	if err := d.reloadBody(ctx); err != nil {
		d.job.Interrupt(err)
		return false
	}
	return d.admit(ctx)
}

// waitForStore waits during a store outage, and reports whether another pass is due. The message is
// not parked, because new messages could not be committed either. Shutdown ends the wait, unless
// the message holds a claim whose result only this process knows.
func (d *delivery) waitForStore(ctx context.Context, wait time.Duration) bool {
	if d.c.stopping() && d.job.Status().Claimed {
		return backoff.Sleep(ctx, min(wait, drain.RetryEvery))
	}
	return backoff.SleepUnless(ctx, d.c.stop, wait)
}

// warnOfRestarts reports, once per delivery, that a few more restarts would dead-letter the
// message.
func (d *delivery) warnOfRestarts() {
	if restarts, few := d.c.config.Policy.RestartsLeft(d.message.DeliveryCount); few && !d.warned {
		d.warned = true
		d.job.DeliveriesLow(restarts)
	}
}

// shouldDropBody reports whether to free the body's memory during the coming wait, and peek it
// again afterwards.
func (d *delivery) shouldDropBody() bool {
	c, s := d.c, d.job.Status()

	longWait := time.Until(d.note.Due) > c.config.Policy.Backoff.Max
	worthwhile := len(d.message.Body) > smallBody && (longWait || c.flow.ManyParked())
	inUse := s.Claimed || s.Hung != nil

	// A peek may miss a message of a session or of a partitioned entity. Any peek may fail, and the
	// message must then survive being abandoned.
	peekable := c.sessions == nil && !c.deferrals.partitioned.Load()
	returnable := d.twoDeliveriesLeft() && policy.UsableTTL(d.expires, d.note.Due) > 0

	return worthwhile && !inUse && peekable && returnable
}

// dropBody frees the message, and keeps only the fields that [delivery.decide] and the wait list
// read.
func (d *delivery) dropBody() {
	d.job.Drop()
	d.resources.SetBodySize(0)

	m := d.message
	d.bodyDropped = true
	d.original = nil
	d.message = &azservicebus.ReceivedMessage{
		MessageID:     body.MessageID(m),
		DeliveryCount: m.DeliveryCount,
		State:         m.State,
	}
}

// reloadBody peeks a dropped message, which spends no delivery. If that fails, the message is
// abandoned so that the broker sends it again.
func (d *delivery) reloadBody(ctx context.Context) error {
	// The slot comes first, or the end of an outage would load every body at the same time.
	if err := d.acquireSlot(ctx, d.c.stop, flow.Retried); err != nil {
		return err
	}

	m, err := d.c.deferrals.peekOne(ctx, d.sequence)
	if m == nil {
		return &NotStarted{
			Cause:  policy.CauseStopped,
			Detail: "The message could not be peeked after its wait.",
			Err:    err,
		}
	}

	m.DeliveryCount = d.message.DeliveryCount
	d.resources.SetBodySize(len(m.Body))
	d.bodyDropped = false
	d.message = m
	return nil
}

// awaitOutbox holds up a session until the message's outgoing messages are sent, which keeps them
// in order. unsent is the error of the first send, or nil. It returns false if the wait is cut
// short; the next delivery then sends them.
func (d *delivery) awaitOutbox(ctx context.Context, unsent error) bool {
	pause := backoff.Policy{Base: time.Second, Max: 10 * time.Second, Floor: time.Second / 2}
	for try := 0; unsent != nil; try++ {
		now := time.Now()
		d.note = waitlist.Note{
			Sequence:     d.sequence,
			Due:          now.Add(pause.Wait(try)),
			FirstFailure: cmp.Or(d.note.FirstFailure, now),
			Cause:        causeUnsent,
			Detail:       textfmt.Clip(unsent.Error(), maxNoteDetail),
		}

		d.resources.Park()
		if !d.c.waiting.Wait(ctx, d.c.stop, d.waiter()) {
			return false
		}
		unsent = d.job.Send(ctx)
	}
	return true
}
