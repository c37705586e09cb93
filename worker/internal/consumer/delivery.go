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

// This file takes one message from its receipt to its settlement, in four steps:
//
//  1. receive starts a goroutine for the message, which keeps its lock renewed.
//  2. pass has the engine run the handler and commit. The result is a [policy.Cause].
//  3. decide turns that cause into an action. A new order and a duplicate both have CauseCommitted,
//     which becomes Complete. A conflict has CauseConflict, which becomes DeadLetter. The table is
//     in policy/decide.go.
//  4. settle sends the action to Service Bus.
//
// Most messages take each step once. The detours are:
//
//   - Retry waits (delivery_wait.go), if decide chooses another pass.
//   - Deferral (deferral.go), if Retry.Defer is on and a wait is long.
//   - Crash isolation (delivery_isolation.go), if an earlier delivery may have killed the process.
//   - Sessions (session.go), if the queue has them. A session replaces receive with its own loop.

// receive takes the messages that [receiver.Receiver.Run] has received, and processes and settles
// each on its own goroutine. track takes a message's link credit. l is the link that delivered
// them. It is nil for a deferred message, which [deferrals] passes in when it is due.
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

			action := d.process(work)
			d.settle(work, action)
		})
	}
}

// process does everything but the settlement, and returns the action that the caller must pass to
// [delivery.settle]. The two are separate so that a session can overlap a completion with its next
// message.
func (d *delivery) process(ctx context.Context) policy.Action {
	ctx, d.job = d.c.engine.Begin(ctx, d.message, d.c.flow.InFlight())
	action := d.processLocked(ctx)

	// A new process receives one message at a time until its first commit. These results need no
	// commit, so they must not hold it back.
	switch d.job.Status().Cause {
	case policy.CauseIgnored, policy.CauseRefused, policy.CauseRejected:
		d.resources.WithoutStore()
	}

	d.job.Conclude(ctx)
	return action
}

// processLocked makes the passes and sends the outgoing messages, while it keeps the lock renewed.
func (d *delivery) processLocked(ctx context.Context) policy.Action {
	if d.lockExpiredOnArrival(ctx) {
		d.job.Interrupt(ErrLockLost)
		d.queueForSettlement()
		return policy.Leave
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	stopRenewing := keepLocked(ctx, d.lock, &d.c.deliveries, cancel)
	defer stopRenewing()

	action := d.passUntilDecided(ctx)

	d.job.Release(ctx, action == policy.DeadLetter)
	if hung := d.job.Status().Hung; hung != nil {
		d.resources.LeaveSlotToHungCall(hung)
	}
	d.resources.ReleaseSlot()
	d.queueForSettlement()

	// Outside a session, a failed send is left to the relay.
	err := d.job.Send(ctx)
	if d.c.sessions != nil && !d.awaitOutbox(ctx, err) {
		return policy.Leave
	}
	return action
}

// passUntilDecided alternates pass and decide until decide chooses a settlement, and returns that.
//
// It is the outermost retry loop. It repeats a whole pass, with a wait in between. The policy
// bounds it: by Retry.Attempts if the message fails, and by the hold time if the message waits
// through no fault of its own. Package policy names the waits that last longer, such as a
// downstream outage. A lost lock ends them all, and so does the end of the drain.
//
// The next loop inwards, in the transaction's pass, repeats runs at once and keeps its slot. It
// cannot back off instead, because only the consumer knows the lock, the deliveries left and the
// expiry, and can weigh a wait against abandoning or deferring the message.
func (d *delivery) passUntilDecided(ctx context.Context) policy.Action {
	d.awaitCrashIsolation(ctx) // only if an earlier delivery may have killed the process

	// A message that admission refuses, or whose wait is cut short, goes straight to decide.
	passDue := d.admit(ctx)
	for passes := 1; ; passes++ {
		runsBefore := d.job.Status().Runs
		if passDue {
			d.pass(ctx)
		}
		d.resources.LeaveLine() // only with a concurrency of one

		s := d.job.Status()
		d.crashes.passed(ctx, s.Cause, s.Runs > runsBefore) // only in a session that counts crashes

		plan := d.decide(passes)
		switch plan.Action {
		case policy.Retry, policy.Hold, policy.Delay:
			passDue = d.waitAsPlanned(ctx, plan)
		case policy.Expire: // Service Bus would discard the message instead of delivering it again
			d.job.Interrupt(d.expired())
			return policy.DeadLetter
		default: // Complete, DeadLetter, Abandon, Defer or Leave
			return plan.Action
		}
	}
}

// pass takes a slot, and has the engine run the handler and commit. The job keeps the result.
func (d *delivery) pass(ctx context.Context) {
	if d.shouldDeferWithoutRunning() { // only with deferral, during a downstream outage
		d.job.Interrupt(&NotStarted{Cause: policy.CauseHandlerOutage, Err: errDeferredWithoutRunning})
		d.recordPass(d.job.Status())
		return
	}

	if err := d.slotForPass(ctx); err != nil {
		d.job.Interrupt(err)
		return
	}

	d.recheckInSession()
	d.faultUnclear = false

	d.job.Pass(ctx, d) // the transaction of package worker, with d as its [Gate]

	d.recordPass(d.job.Status())
	d.releaseSlot()
}

// decide asks the policy for the next step after a pass: a settlement, or a wait. It records the
// end of that wait in the retry note.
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

// settle completes, dead-letters, abandons or defers the message, and ends the delivery. For Leave
// it sends nothing, and Service Bus delivers the message again once its lock has expired.
func (d *delivery) settle(ctx context.Context, action policy.Action) Settlement {
	ctx = context.WithoutCancel(ctx) // shutdown must not interrupt a settlement

	s := Unconfirmed
	switch action {
	case policy.Complete: // committed, by this delivery or an earlier one, or ignored
		s = d.lock.settle(ctx, d.original, action, Note{})
	case policy.DeadLetter: // a conflict, for example; the note tells an operator why
		s = d.lock.settle(ctx, d.original, action, d.job.DeadLetterNote())
	case policy.Abandon, policy.Defer: // the retry note goes with it to the next delivery
		d.note.Delivery = d.message.DeliveryCount
		s = d.lock.settle(ctx, d.original, action, Note{Properties: retryProperties(d.note)})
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
	// expires is [policy.Facts.Expires]. It is kept because a peeked copy of the message does not
	// show the entity's time to live.
	expires time.Time

	lock      lock
	resources *flow.Resources // its link credit and its slot
	job       Job             // the engine's side of this delivery
	runBegan  time.Time       // when the latest handler run began
	// endRun ends [breaker.Breaker.Running]. It is nil unless the handler is running.
	endRun func()

	// These are for retries.
	note         waitlist.Note // the retry note
	kind         string        // the route, or else the subject; see [waitlist.List.LikelyToFail]
	heldSince    time.Time     // see [policy.Facts.HeldSince]
	probe        bool          // the message is probing a downstream outage
	bodyDropped  bool          // see [delivery.dropBody]
	faultUnclear bool          // see [policy.Facts.FaultUnclear]
	delayed      bool          // the delay before the next delivery has passed
	warned       bool          // see [delivery.warnOfRestarts]

	// isolationPlace is nil unless the message is in [crashIsolation].
	isolationPlace chan struct{}

	// These are for sessions.
	crashes *crashCounter // nil unless crashes are counted
	recheck bool          // see [Job.Recheck]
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

// lockExpiredOnArrival reports whether the lock was lost before the work could begin. By the local
// clock a lock may arrive nearly or fully expired, so it tries a renewal to find out.
func (d *delivery) lockExpiredOnArrival(ctx context.Context) bool {
	if d.lock.fresh() || d.lock.renew(ctx) {
		return false
	}
	return d.lock.left() == 0
}

// admit has the engine derive the message's key and content hash. It returns false if the
// message already has a result, such as a refusal, and so needs no pass.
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

// queueForSettlement waits until the limit on concurrent settlements has room for this message.
func (d *delivery) queueForSettlement() {
	// A session has its own limit, and at shutdown all parked messages are abandoned at once.
	parkedAtShutdown := d.resources.Parked() && d.c.stopping()
	if d.c.sessions == nil && !parkedAtShutdown {
		d.resources.BeginSettlement()
	}
}

// wasDeferred reports whether the message was deferred, and so received by its sequence number.
func (d *delivery) wasDeferred() bool { return d.message.State == azservicebus.MessageStateDeferred }

// twoDeliveriesLeft is [policy.Config.TwoDeliveriesLeft] for this message.
func (d *delivery) twoDeliveriesLeft() bool {
	return d.c.config.Policy.TwoDeliveriesLeft(d.message.DeliveryCount)
}

// unsafeToReturn reports whether the message might never be delivered again if it were returned,
// because it is nearly out of deliveries or about to expire.
func (d *delivery) unsafeToReturn() bool {
	return !d.twoDeliveriesLeft() || policy.UsableTTL(d.expires, time.Now()) <= 0
}

// waiter returns the message as the wait list records it.
func (d *delivery) waiter() waitlist.Message { return waiterOf(d.message, d.note) }

// SequenceOf returns the sequence number of m, or 0 if the broker did not set one.
func SequenceOf(m *azservicebus.ReceivedMessage) int64 {
	if m.SequenceNumber == nil {
		return 0
	}
	return *m.SequenceNumber
}
