package consumer

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/internal/flow"
	"github.com/orderworker/orderworker/worker/internal/policy"
	"github.com/orderworker/orderworker/worker/internal/receiver"
	"github.com/orderworker/orderworker/worker/internal/waitlist"
)

// start processes each message on a pool goroutine, with the ticket that admit returns.
func (c *Consumer) receive(
	work context.Context,
	messages []*azservicebus.ReceivedMessage,
	l *receiver.Link,
	track func(sequence int64, size int) *flow.Resources,
) {
	c.starting.Lock()
	defer c.starting.Unlock()

	if c.stopping() { // the receive call outlasted stopLoops
		go c.abandonLate(messages)
		return
	}

	for _, m := range messages {
		d := c.newDelivery(m, c.newMessageLock(m, l), track(SequenceOf(m), len(m.Body)))
		c.deferrals.arrived(d.sequence)

		c.deliveries.Add(1)
		c.config.Pool.Go(func() {
			defer c.deliveries.Done()
			d.settle(work, d.process(work))
		})
	}
}

// process works on the delivery until only its settlement is left. The caller must pass the action
// to [delivery.settle].
func (d *delivery) process(ctx context.Context) policy.Action {
	ctx, d.job = d.c.engine.Begin(ctx, d.message, d.c.flow.InFlight())
	action := d.processLocked(ctx)

	switch d.job.Status().Cause {
	case policy.CauseIgnored, policy.CauseRefused, policy.CauseRejected:
		d.resources.WithoutStore()
	}

	d.job.Conclude(ctx)
	return action
}

// processLocked runs the message and sends its outbox while renewing its lock.
func (d *delivery) processLocked(ctx context.Context) policy.Action {
	// By the local clock a lock may arrive nearly or fully expired. A renewal shows whether it is
	// still valid.
	if !d.lock.fresh() && !d.lock.renew(ctx) && d.lock.left() == 0 {
		d.job.Interrupt(ErrLockLost)
		d.queueForSettlement()
		return policy.Leave
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	stopRenewing := keepLocked(ctx, d.lock, &d.c.deliveries, cancel)
	defer stopRenewing()

	action := d.attempt(ctx)
	d.job.Release(ctx, action == policy.DeadLetter)
	if hung := d.job.Status().Hung; hung != nil {
		d.resources.LeaveSlotToHungCall(hung)
	}
	d.resources.ReleaseSlot()
	d.queueForSettlement()

	err := d.job.Send(ctx)
	if d.c.sessions != nil && !d.awaitOutbox(ctx, err) {
		return policy.Leave
	}
	return action
}

// attempt makes passes until this delivery is over, and returns how to settle it.
func (d *delivery) attempt(ctx context.Context) policy.Action {
	d.awaitCrashIsolation(ctx)
	due := d.admit(ctx)
	for passes := 1; ; passes++ {
		runs := d.job.Status().Runs
		if due {
			d.pass(ctx)
		}
		s := d.job.Status()
		d.crashes.passed(ctx, s.Cause, s.Runs > runs)

		switch plan := d.decide(passes); plan.Action {
		case policy.Hold:
			d.leaveIsolationBeforeWait()
			due = d.hold(ctx, plan.Wait)
		case policy.Retry, policy.Delay:
			d.leaveIsolationBeforeWait()
			due = d.wait(ctx, plan.Action)
		case policy.Expire:
			d.job.Interrupt(d.expired())
			return policy.DeadLetter
		default:
			return plan.Action
		}

		if err := context.Cause(ctx); err != nil && !due {
			d.job.Interrupt(err)
		}
	}
}

// pass makes one pass in a slot.
func (d *delivery) pass(ctx context.Context) {
	if d.shouldDeferWithoutRunning() {
		d.job.Interrupt(&Denial{Cause: policy.CauseHandlerOutage, Err: errDeferredWithoutRunning})
		d.recordPass(d.job.Status())
		return
	}

	if err := d.slotForPass(ctx); err != nil {
		d.job.Interrupt(err)
		return
	}

	if d.recheck {
		d.job.Recheck()
	}
	d.recheck = d.c.sessions != nil // the session may change hands before the next pass

	d.faultUnclear = false
	d.job.Pass(ctx, d)
	d.recordPass(d.job.Status())
	d.releaseSlot()
}

// plan returns the next step for the message, and records its due time in the note.
func (d *delivery) decide(passes int) policy.Plan {
	c, m, s := d.c, d.message, d.job.Status()
	f := policy.Facts{
		Cause:        s.Cause,
		RetryAfter:   s.RetryAfter,
		Violation:    s.Violation,
		Passes:       passes,
		Runs:         s.Runs,
		Claimed:      s.Claimed,
		Unanswered:   s.Unanswered,
		Hung:         s.Hung != nil,
		Deliveries:   m.DeliveryCount,
		HeldSince:    d.heldSince,
		Expires:      d.expires,
		Note:         d.note,
		Deferrable:   c.deferrals.enabled() && d.sequence != 0,
		WasDeferred:  d.wasDeferred(),
		Delayed:      d.delayed,
		FaultUnclear: d.faultUnclear,
		Probe:        d.probe,
		LockLost:     d.lock.left() == 0,
		Stopping:     c.stopping(),
		ManyParked:   c.flow.ManyParked(),
		Now:          time.Now(),
		Jitter:       rand.Float64(),
	}

	plan := c.config.Policy.Next(f)
	d.note.Due = f.Now.Add(plan.Wait)
	return plan
}

// settle carries out the action and ends the delivery.
func (d *delivery) settle(ctx context.Context, action policy.Action) Settlement {
	ctx = context.WithoutCancel(ctx) // shutdown must not interrupt a settlement

	s := Unconfirmed
	switch action {
	case policy.Complete:
		s = d.lock.settle(ctx, d.original, action, Note{})
	case policy.Abandon, policy.Defer:
		d.note.Delivery = d.message.DeliveryCount
		s = d.lock.settle(ctx, d.original, action, Note{Properties: retryProperties(d.note)})
	case policy.DeadLetter:
		s = d.lock.settle(ctx, d.original, action, d.job.DeadLetterNote())
	}

	d.job.End(Ending{
		Action:     action,
		Settlement: s,
		LockLost:   d.lock.left() == 0,
		Due:        d.note.Due,
		InFlight:   d.c.flow.InFlight(),
	})
	d.reschedule(action, s)
	d.leaveIsolation()
	d.resources.Close()
	return s
}

// A delivery is one message in flight. Except for its lock, one goroutine uses it at a time.
type delivery struct {
	c       *Consumer
	message *azservicebus.ReceivedMessage
	// original is the object that the client delivered, or nil once the body has been dropped.
	original *azservicebus.ReceivedMessage
	sequence int64 // 0 if the broker did not set one
	received time.Time
	lockedAt time.Time // when the message or its session was locked
	expires  time.Time // see [policy.Facts.Expires]; a peek does not show the entity's time to live

	lock           lock
	crashes        *crashCounter // nil unless crashes are counted
	resources      *flow.Resources
	job            Job
	isolationPlace chan struct{} // in the [lineup], or nil

	kind         string // the route before any run, or else the subject: see [waitlist.List.LikelyToFail]
	note         waitlist.Note
	heldSince    time.Time // see [policy.Facts.HeldSince]
	began        time.Time // when the latest handler run began
	probe        bool      // the message is probing a downstream outage
	dropped      bool      // see [delivery.dropBody]
	ran          func()    // ends [breaker.Breaker.Running]; nil outside the handler step
	faultUnclear bool      // see [policy.Facts.FaultUnclear]
	recheck      bool      // see [Job.Recheck]
	delayed      bool      // the delay before the next delivery has passed
	warned       bool      // see [delivery.warnOfRestarts]
}

// newDelivery puts a message in flight.
func (c *Consumer) newDelivery(m *azservicebus.ReceivedMessage, l lock, resources *flow.Resources) *delivery {
	d := &delivery{c: c, message: m, original: m, sequence: SequenceOf(m), received: time.Now(), lock: l}
	d.lockedAt = d.received
	d.heldSince = d.received
	d.expires = expiresAt(m)
	d.note, _ = waitlist.ParseNote(d.sequence, m.ApplicationProperties[PropertyRetry])
	d.note.Sequence = d.sequence
	d.resources = resources
	if d.unsafeToReturn() {
		resources.ExcludeFromReceiveAhead()
	}
	return d
}

// admit reports whether the message is fit for a pass.
func (d *delivery) admit(ctx context.Context) bool {
	if err := d.crashes.begin(ctx); err != nil {
		d.job.Interrupt(err)
		return false
	}

	d.job.Admit(d.message, d.lockedAt)
	d.crashes.admitted(ctx)

	s := d.job.Status()
	d.kind = s.Route
	if d.kind == "" && d.message.Subject != nil {
		d.kind = textfmt.Clip(*d.message.Subject, maxNoteDetail)
	}
	return s.Cause == policy.CauseNone
}

// queueForSettlement waits until another message may be settled. Sessions have a separate limit,
// and at shutdown all parked messages are abandoned concurrently.
func (d *delivery) queueForSettlement() {
	if d.c.sessions != nil || d.resources.Parked() && d.c.stopping() {
		return
	}
	d.resources.BeginSettlement()
}

// recalled reports whether the message was deferred and received by its sequence number.
func (d *delivery) wasDeferred() bool { return d.message.State == azservicebus.MessageStateDeferred }

// spare reports whether the message has at least two more deliveries.
func (d *delivery) twoDeliveriesLeft() bool {
	return d.c.config.Policy.TwoDeliveriesLeft(d.message.DeliveryCount)
}

// fragile reports whether returning the message to the queue might end it for good.
func (d *delivery) unsafeToReturn() bool {
	return !d.twoDeliveriesLeft() || policy.UsableTTL(d.expires, time.Now()) <= 0
}

func (d *delivery) waiter() waitlist.Message { return waiterOf(d.message, d.note) }

// SequenceOf returns the sequence number of m, or 0 if the broker did not set one.
func SequenceOf(m *azservicebus.ReceivedMessage) int64 {
	if m.SequenceNumber == nil {
		return 0
	}
	return *m.SequenceNumber
}
