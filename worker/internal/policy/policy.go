// Package policy chooses the next step for a message: how to settle it, or how long it waits. It is
// pure: the time, the load of the worker and the jitter are among the [Facts].
package policy

import (
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/worker/internal/breaker"
	"github.com/orderworker/orderworker/worker/internal/waitlist"
)

const (
	// movedBase and movedMax bound the wait before a handler reruns because its read set changed.
	// Many messages may contend for a document, and only one wins each round.
	movedBase = 20 * time.Millisecond
	movedMax  = 2 * time.Second

	// violationTime is how long a message that writes a [BadRow] is retried. That covers a race,
	// and a change that a slightly later message makes.
	violationTime = 3 * time.Minute
)

// An Action is the next step for a message.
type Action int

const (
	// Leave does not settle the message, which is redelivered when its lock expires.
	Leave Action = iota
	// Complete removes the message from the queue.
	Complete
	// DeadLetter moves the message to the dead-letter queue.
	DeadLetter
	// Retry waits under the lock and runs again within the same delivery.
	Retry
	// Hold waits until the store is available.
	Hold
	// Abandon returns the message to the queue.
	Abandon
	// Delay waits without a slot before the message is abandoned.
	Delay
	// Defer leaves the wait to the broker.
	Defer
	// Expire dead-letters a message that the broker would discard instead of redelivering it.
	Expire
)

func (a Action) String() string {
	return [...]string{"leave", "complete", "dead-letter", "retry", "hold", "abandon", "delay", "defer", "expire"}[a]
}

// A Plan is an action, and the time until the message is due again.
type Plan struct {
	Action Action
	Wait   time.Duration
}

// Facts describe a message, its delivery and the worker after a pass.
type Facts struct {
	// Cause is the result of the pass, and RetryAfter the delay that the handler or store
	// requested.
	Cause      Cause
	RetryAfter time.Duration
	// Violation is the kind of constraint on which the pass failed, if any.
	Violation Violation
	// Passes and Runs count the passes and handler calls of this delivery.
	Passes int
	Runs   int
	// Claimed is true if a claim is held, whose uncommitted result would be lost with this
	// delivery.
	Claimed bool
	// Unanswered is true while a write without a response may still commit the message. Only a
	// counted delivery tells the next process to wait for it.
	Unanswered bool
	// Hung is true while a call that ignored its context is still running.
	Hung bool

	// Deliveries is the delivery count, including this delivery, or 0 if unknown.
	Deliveries uint32
	// HeldSince is when this delivery began, or last waited for a downstream outage.
	HeldSince time.Time
	// Expires is when the message's time to live ends, or zero.
	Expires time.Time
	// Note is the message's retry state, with this pass recorded.
	Note waitlist.Note
	// Deferrable is true if a deferred message would be found again. WasDeferred is true if this one
	// was.
	Deferrable  bool
	WasDeferred bool
	// Delayed is true if the wait before the next delivery has passed.
	Delayed bool
	// Probe is true if the message is probing a downstream outage.
	Probe bool
	// Rejected is true if the store has long rejected this message, and no other shows who is at
	// fault.
	FaultUnclear bool
	// LockLost is true if the message can no longer be settled.
	LockLost bool

	// Stopping is true during shutdown, when only a claim may wait, and only for the store.
	Stopping bool
	// ManyParked is true if the worker should avoid parking more messages.
	ManyParked bool
	Now        time.Time
	// Jitter is a random number in [0, 1).
	Jitter float64
}

// inOutage reports whether the pass's failure is put down to a downstream outage.
func (f Facts) inOutage() bool {
	return f.Note.Diagnosis == waitlist.Outage && (f.Cause.MayBeDownstream() || f.Violation.MayBeOutage())
}

// brief reports whether the message is retried only for violationTime.
func (f Facts) briefViolation() bool {
	return f.Violation == BadRow || f.Violation == NoValue && !f.inOutage()
}

// Next returns the plan for a message. The caller carries it out as it is.
func (c Config) Next(f Facts) Plan {
	if f.briefViolation() {
		c.Spread = min(c.Spread, violationTime)
	}

	s, wait := c.assess(f)
	p := c.plan(f, s, wait)

	if !s.lost() && risksExpiry(f, p) {
		return planNearExpiry(f, wait)
	}
	if p.Action == Abandon || p.Action == Leave {
		p.Wait = min(p.Wait, max(f.usableTTL(), 0)) // a recalled message stays deferred until it is due
	}
	return p
}

// plan returns the plan for a message, provided that it can be received again.
func (c Config) plan(f Facts, s situation, wait time.Duration) Plan {
	p := Plan{Action: decide(s), Wait: wait}

	switch {
	case f.briefViolation() && !s.lost() && !f.Stopping && f.Now.Sub(f.Note.FirstFailure) >= violationTime:
		return Plan{Action: DeadLetter} // a claim, or a high delivery limit, would prolong the retries
	case p.Action == Hold && f.FaultUnclear && !f.Stopping:
		p.Action = Retry // other messages may well be committed, so it makes room for them
	case p.Action == Delay:
		p.Wait = c.deliveryDelay(f)
	case p.Action == Abandon && c.Sessions && f.Stopping && (s.cause != CauseStopped || f.Runs == 0) && !f.Unanswered:
		return Plan{Action: Leave} // closing the session returns the message without spending a delivery
	case p.Action == Abandon && f.Stopping:
		p.Wait = max(f.Note.Due.Sub(f.Now), 0)
	case p.Action == Abandon:
		p.Wait = 0
	}

	if long := c.deferral(f, s, p); long > 0 {
		return Plan{Action: Defer, Wait: long}
	}

	// The next process would receive the message at once, so a restart loop would use up its
	// deliveries. While it stays locked, that process takes another.
	if p.Action == Abandon && f.Stopping && c.restartsSpentDeliveries(f, s.cause) && f.usableTTL() >= longestLock {
		p.Action = Leave
	}
	return p
}

// endangered reports whether a message is low on deliveries that its own failures have not spent.
func (c Config) restartsSpentDeliveries(f Facts, cause Cause) bool {
	notItsFault := cause == CauseUnavailable || cause == CauseStopped || cause == CauseHandlerOutage
	tooSoon := f.Now.Sub(f.Note.FirstFailure) < c.delayAfter(f.Deliveries)/2
	return c.lowOnDeliveries(f.Deliveries) && (notItsFault || tooSoon)
}

// assess returns the situation of a message, and the wait before a retry within this delivery.
func (c Config) assess(f Facts) (situation, time.Duration) {
	held := f.Now.Sub(f.HeldSince)
	left := c.HoldLimit(f.Deliveries) - held
	s := situation{
		cause:         f.Cause,
		delayed:       f.Delayed || f.Hung,
		lockLost:      f.LockLost,
		stopping:      f.Stopping,
		triesLeft:     f.Passes < c.Attempts && (!f.WasDeferred || !f.ManyParked),
		deliveries:    f.Deliveries,
		maxDeliveries: c.MaxDeliveries,
		claimed:       f.Claimed,
		spreadLeft:    held < max(c.Spread, c.HoldFor),
	}

	var wait time.Duration
	switch {
	case f.Cause == CauseHandlerOutage, f.inOutage():
		s.cause = CauseHandlerOutage
		wait = c.HoldFor
	case f.Cause == CauseStateMoved:
		wait = backoff.Policy{Base: movedBase, Max: movedMax}.Jittered(f.Runs-1, f.Jitter)
	case f.Cause == CauseRetryLater && f.RetryAfter > 0:
		// A longer request gets the rest of this delivery. If the message were abandoned now it
		// would come straight back and spend all its deliveries.
		wait = max(min(f.RetryAfter, left-1), 1)
	case f.Cause == CauseUnavailable && f.FaultUnclear:
		wait = breaker.MaxHint
	default:
		wait = max(c.Backoff.Jittered(f.Passes-1, f.Jitter), min(f.RetryAfter, breaker.MaxHint))
	}

	// A last delivery cannot be deferred, so a crowded worker does not prolong it.
	if spreadOwed := c.spreadOwed(f); spreadOwed > 0 && s.spreadLeft && !f.ManyParked {
		s.lastCameEarly = true
		if !s.triesLeft || f.Cause == CauseHandlerTimeout {
			wait = min(max(f.Now.Sub(f.Note.FirstFailure), minDelay), spreadOwed) // doubles the time so far
		}
	}

	// Nothing is received during a store outage, which may last for hours.
	storeOutage := f.Cause == CauseUnavailable || f.Cause == CauseMisconfigured
	s.holdLeft = wait < left || storeOutage && f.usableTTL() < MaxHold
	return s, wait
}

// owed returns how much longer a message that fails in its last delivery would have been retried,
// had restarts not spent its deliveries.
func (c Config) spreadOwed(f Facts) time.Duration {
	failing := !f.inOutage() && (f.Cause.MayBeDownstream() || f.Cause == CauseHandlerPanic || f.Cause == CauseUncertain)
	if !failing || int(f.Deliveries) < c.MaxDeliveries || f.Claimed || f.Hung || f.Note.FirstFailure.IsZero() {
		return 0
	}

	// The delays before the last delivery add up to at least this.
	delays := c.Spread - c.Spread>>max(c.MaxDeliveries-1, 0)
	return delays - f.Now.Sub(f.Note.FirstFailure)
}

// deliveryDelay returns the wait between this delivery of a failing message and the next.
func (c Config) deliveryDelay(f Facts) time.Duration {
	if f.WasDeferred && int(f.Deliveries)+1 == c.MaxDeliveries && f.Now.Sub(f.Note.FirstFailure) >= c.Spread*3/4 {
		return 0 // the last deferral included this wait
	}
	return c.delayAfter(f.Deliveries)
}

// deferral returns how long to defer a message instead of carrying out p, or 0 not to defer it.
// Deferring spends a delivery, so it never lasts less than this delivery's share of Spread.
func (c Config) deferral(f Facts, s situation, p Plan) time.Duration {
	if !f.Deferrable || !s.twoDeliveriesLeft() || f.Claimed && p.Action == Retry {
		return 0
	}

	share := c.delayAfter(f.Deliveries)
	usableTTL := f.usableTTL()

	wait := p.Wait
	switch a := p.Action; {
	case a != Retry && a != Delay && a != Abandon:
		return 0
	case s.cause == CauseHandlerOutage && a == Retry && f.Probe:
		return 0 // a probe keeps its lock, so that probing spends no deliveries
	case s.cause == CauseHandlerOutage && f.Note.Dependency != "":
		// A recovery that did not help this message may well recur, and each would cost a delivery.
		if a == Retry && f.WasDeferred && (!f.ManyParked || c.lowOnDeliveries(f.Deliveries)) {
			return 0
		}
		wait = usableTTL // until a probe succeeds
	case s.cause == CauseHandlerOutage:
		wait = min(c.HoldLimit(f.Deliveries), usableTTL, waitlist.MaxSuspectedOutage-f.Now.Sub(f.Note.FirstFailure))
	case a == Abandon:
		// At shutdown, defer instead of abandoning. Back at the head of the queue, the same message
		// would lose a delivery with every restart.
		if !f.Stopping || wait < share && f.Deliveries == 1 {
			return 0
		}
	case s.cause == CauseRetryLater && f.RetryAfter >= share:
		wait = min(f.RetryAfter, MaxHold)
	case a == Retry && (!f.ManyParked || s.cause == CauseStateMoved && s.triesLeft):
		return 0 // a short wait under the lock spends no delivery
	case int(f.Deliveries)+2 == c.MaxDeliveries:
		// The next delivery cannot be deferred, so take its wait now.
		wait = share + c.delayAfter(f.Deliveries+1)
	}

	wait = max(wait, share)
	if wait > usableTTL {
		return 0
	}
	return wait
}
