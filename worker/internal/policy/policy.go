// Package policy chooses the next step for a message: how to settle it, or how long it waits. It is
// pure: the time, the load of the worker and the jitter are among the [Facts].
//
// [Config.Next] is the entry point. At its centre is [decide], a table from the [Cause] of a pass
// to an [Action]: a commit is completed, and a conflict is dead-lettered. The rest of the package
// concerns failures that a retry may cure.
//
// # Retries
//
// Service Bus dead-letters a message that has used up its deliveries, and redelivers an abandoned
// one at once. So every wait happens under the lock or by deferral, and the policy spends
// deliveries sparingly.
//
//   - A message that fails gets Config.Attempts passes in each delivery. The waits between them are
//     random, below a bound that grows as Config.Backoff says.
//   - It then waits once more, and is abandoned. These delays between deliveries double, and add up
//     to Config.Spread. On its last delivery it is dead-lettered.
//   - Some waits are not the message's fault: RetryAfter, a contended document, another worker's
//     claim and a store outage. They are limited by the hold time, [Config.HoldLimit], instead of
//     by attempts.
//
// Some messages keep their lock for longer than that:
//
//   - One that waits for a downstream outage does until the outage ends. See package waitlist.
//   - During a store outage, one on its last two deliveries or within MaxHold of its expiry does
//     until the store is back, because nothing is received meanwhile.
//   - One whose uncommitted result exists only in this process, under a claim, is not abandoned for
//     a failed commit.
//   - One near its expiry is not returned at all. See [UsableTTL].
//
// With deferral on, long waits are left to Service Bus. See [Config.deferral].
//
// # Restarts
//
// Each restart of a worker costs the messages that it has locked a delivery. Three rules keep a
// restart loop from dead-lettering them:
//
//   - Once restarts have spent half of a message's deliveries, a stopping worker leaves it locked
//     instead of abandoning it, so that the next process cannot receive it at once. The loop then
//     costs at most one delivery in each half of the lock duration.
//   - Restarts do not shorten Config.Spread. A failing message that reaches its last delivery early
//     is retried within that delivery for the rest of the time, unless many others are parked. A
//     restart during that delivery dead-letters it.
//   - A deferred message that has spent half its deliveries waits before it probes an outage again.
//     See [Config.WaitBeforeProbe].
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
	// Hold waits under the lock until the store is available, without being parked.
	Hold
	// Abandon returns the message to the queue.
	Abandon
	// Delay waits under the lock before the message is abandoned.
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
	// Unanswered is true while a write without a response may still commit the message. The next
	// process waits for such a write only if the delivery count shows an earlier delivery.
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
	// Deferrable is true if deferral is on, and a deferred message would be found again.
	// WasDeferred is true if this delivery is of a deferred message.
	Deferrable  bool
	WasDeferred bool
	// Delayed is true if the wait before the next delivery has passed.
	Delayed bool
	// Probe is true if the message is probing a downstream outage.
	Probe bool
	// FaultUnclear is true if this message's write has failed for minutes, and too few others have
	// been tried to show whether the message or the store is at fault.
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

// inOutage reports whether the pass's failure is attributed to a downstream outage.
func (f Facts) inOutage() bool {
	return f.Note.Diagnosis == waitlist.Outage && (f.Cause.MayBeDownstream() || f.Violation.MayBeOutage())
}

// briefViolation reports whether the pass violated a constraint that is retried only for
// violationTime.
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
		// A message that was deferred stays so until this wait ends, and must not expire meanwhile.
		p.Wait = min(p.Wait, max(f.usableTTL(), 0))
	}
	return p
}

// plan adjusts the action of [decide] for constraint violations, shutdown and deferral. It assumes
// that the message will not expire.
func (c Config) plan(f Facts, s situation, wait time.Duration) Plan {
	p := Plan{Action: decide(s), Wait: wait}

	violationLasted := f.briefViolation() && f.Now.Sub(f.Note.FirstFailure) >= violationTime

	// A run that shutdown cut off, or a write without a response, must show in the delivery count.
	runCutOff := s.cause == CauseStopped && f.Runs != 0
	mustCountDelivery := runCutOff || f.Unanswered

	switch {
	case violationLasted && !s.lost() && !f.Stopping:
		return Plan{Action: DeadLetter} // a claim, or a high delivery limit, would prolong the retries
	case p.Action == Hold && f.FaultUnclear && !f.Stopping:
		p.Action = Retry // which parks it, because other messages may well be committed
	case p.Action == Delay:
		p.Wait = c.deliveryDelay(f)
	case p.Action == Abandon && c.Sessions && f.Stopping && !mustCountDelivery:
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
	outlivesLock := f.usableTTL() >= longestLock
	if p.Action == Abandon && f.Stopping && outlivesLock && c.restartsSpentDeliveries(f, s.cause) {
		p.Action = Leave
	}
	return p
}

// restartsSpentDeliveries reports whether a message is low on deliveries that its own failures have
// not spent: either it is not failing, or it has not been failing for long enough.
func (c Config) restartsSpentDeliveries(f Facts, cause Cause) bool {
	notItsFault := cause == CauseUnavailable || cause == CauseStopped || cause == CauseHandlerOutage
	tooSoon := f.Now.Sub(f.Note.FirstFailure) < c.delayAfter(f.Deliveries)/2
	return c.lowOnDeliveries(f.Deliveries) && (notItsFault || tooSoon)
}

// assess returns the situation of a message, and the wait before a retry within this delivery.
func (c Config) assess(f Facts) (situation, time.Duration) {
	held := f.Now.Sub(f.HeldSince)
	left := c.HoldLimit(f.Deliveries) - held

	// While many messages are parked, a deferred one gets a single pass and is deferred again.
	singlePass := f.WasDeferred && f.ManyParked

	s := situation{
		cause:         f.Cause,
		delayed:       f.Delayed || f.Hung,
		lockLost:      f.LockLost,
		stopping:      f.Stopping,
		triesLeft:     f.Passes < c.Attempts && !singlePass,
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

	// A last delivery that came early lasts for the rest of Spread. It cannot be deferred, so this
	// does not apply while many messages are parked.
	if owed := c.spreadOwed(f); owed > 0 && s.spreadLeft && !f.ManyParked {
		s.lastCameEarly = true
		if !s.triesLeft || f.Cause == CauseHandlerTimeout {
			wait = min(max(f.Now.Sub(f.Note.FirstFailure), minDelay), owed) // doubles the time so far
		}
	}

	// Nothing is received during a store outage, which may last for hours.
	storeOutage := f.Cause == CauseUnavailable || f.Cause == CauseMisconfigured
	s.holdLeft = wait < left || storeOutage && f.usableTTL() < MaxHold
	return s, wait
}

// spreadOwed returns how much longer a message that fails in its last delivery would have been
// retried, had restarts not spent its deliveries.
func (c Config) spreadOwed(f Facts) time.Duration {
	retriable := f.Cause.MayBeDownstream() || f.Cause == CauseHandlerPanic || f.Cause == CauseUncertain
	failingAlone := retriable && !f.inOutage() && !f.Note.FirstFailure.IsZero()
	lastDelivery := int(f.Deliveries) >= c.MaxDeliveries
	if !failingAlone || !lastDelivery || f.Claimed || f.Hung {
		return 0
	}

	// The delays before the last delivery add up to at least this.
	delays := c.Spread - c.Spread>>max(c.MaxDeliveries-1, 0)
	return delays - f.Now.Sub(f.Note.FirstFailure)
}

// deliveryDelay returns the wait between this delivery of a failing message and the next.
func (c Config) deliveryDelay(f Facts) time.Duration {
	nextIsLast := int(f.Deliveries)+1 == c.MaxDeliveries
	spreadNearlyOver := f.Now.Sub(f.Note.FirstFailure) >= c.Spread*3/4
	if f.WasDeferred && nextIsLast && spreadNearlyOver {
		return 0 // the last deferral included this wait
	}
	return c.delayAfter(f.Deliveries)
}

// deferral returns how long to defer a message instead of carrying out p, or 0 not to defer it.
//
// Service Bus counts a deferral as a delivery, so one never lasts less than this delivery's share
// of Spread. Suppose that the share is 14 seconds, and the handler returns RetryAfter with 5
// seconds. The message then keeps its lock. If many messages are parked, it is deferred all the
// same, and waits longer than it asked for.
//
// A message is never deferred on its last two deliveries, beyond its [UsableTTL], or for the retry
// of a claim's uncommitted result. The last deferral therefore includes the delay before the last
// delivery.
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
		// This message was deferred before, and has failed again after the dependency seemed to
		// recover. That may recur, and each time would cost a delivery, so it keeps its lock.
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
