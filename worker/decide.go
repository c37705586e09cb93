package worker

// A Cause is the outcome of one pass over a message.
type Cause int

// The causes. Two of them allow a message to be completed: [CauseCommitted] and [CauseIgnored].
const (
	// CauseCommitted: the effects are known to be committed, by this pass or an earlier one. See
	// [Judgement].
	CauseCommitted Cause = iota + 1
	// CauseRefused: the message failed admission, for example because it has no key.
	CauseRefused
	// CauseRejected: the handler rejected the message.
	CauseRejected
	// CauseConflict: the stored record does not match this message.
	CauseConflict
	// CauseUnstorable: the store permanently rejects the message.
	CauseUnstorable
	// CauseInvalidEffects: the handler's effects failed validation.
	CauseInvalidEffects
	// CauseHandlerError: the handler failed.
	CauseHandlerError
	// CauseHandlerPanic: the handler panicked.
	CauseHandlerPanic
	// CauseHandlerTimeout: the handler exceeded [Config.HandlerTimeout].
	CauseHandlerTimeout
	// CauseRetryLater: the handler returned [RetryAfter].
	CauseRetryLater
	// CauseUncertain: the commit failed for a reason that is specific to the message and may be
	// transient.
	CauseUncertain
	// CauseUnavailable: the store is temporarily unavailable.
	CauseUnavailable
	// CauseMisconfigured: the store is unusable until an operator fixes its configuration.
	CauseMisconfigured
	// CauseLockTooShort: the lock is too short for a commit and cannot be renewed.
	CauseLockTooShort
	// CauseStopped: processing was interrupted before the commit, usually by shutdown.
	CauseStopped
	// CauseLockLost: the lock was lost before the message was committed.
	CauseLockLost
	// CauseIgnored: the handler ignored the message, and nothing is stored.
	CauseIgnored
	// CauseStateMoved: a document that the handler read has changed, so it must run again.
	CauseStateMoved
	// CauseInProgress: another attempt has claimed the message.
	CauseInProgress
	// CauseClaimExpired: an earlier attempt may have had an effect, and an operator must resolve
	// it.
	CauseClaimExpired
	// CauseHandlerOutage: the message waits for a downstream outage to end.
	CauseHandlerOutage
)

// String returns the name used in logs and metrics, such as "handler_error".
func (c Cause) String() string {
	names := [...]string{
		"none",
		"committed",
		"refused",
		"rejected",
		"conflict",
		"unstorable",
		"invalid_effects",
		"handler_error",
		"handler_panic",
		"handler_timeout",
		"retry_later",
		"uncertain",
		"store_unavailable",
		"store_misconfigured",
		"lock_too_short",
		"stopped",
		"lock_lost",
		"ignored",
		"state_moved",
		"in_progress",
		"claim_expired",
		"handler_outage",
	}
	if c < 0 || int(c) >= len(names) {
		return "unknown"
	}
	return names[c]
}

// An action is the next step for a message.
type action int

const (
	// leave does not settle the message, which is redelivered when its lock expires.
	leave action = iota
	complete
	deadLetter
	// retry waits under the lock and runs again within the same delivery.
	retry
	// hold waits until the store is available.
	hold
	abandon
	// delay waits without a slot before the message is abandoned.
	delay
	// deferMessage leaves the wait to the broker. Only [Worker.plan] chooses it.
	deferMessage
)

func (a action) String() string {
	return [...]string{"leave", "complete", "dead-letter", "retry", "hold", "abandon", "delay", "defer"}[a]
}

// facts are the inputs of [decide]. They are plain values, so the policy can be tested without a
// broker or a clock.
type facts struct {
	cause Cause
	// lockLost is true if the message can no longer be settled.
	lockLost bool
	// stopping is true during shutdown, when nothing may wait.
	stopping bool
	// triesLeft is true if this delivery has attempts left.
	triesLeft bool
	// holdLeft is true if Retry.HoldFor allows another wait.
	holdLeft bool
	// delayed is true if the message has already waited for its next delivery, or cannot.
	delayed bool
	// pinned is true if a claim is held, whose uncommitted result would be lost with this delivery.
	pinned bool
	// spreadLeft is true if this delivery has lasted less than Retry.Spread or Retry.HoldFor.
	spreadLeft bool
	// deliveries is the delivery count, including this delivery, or 0 if unknown.
	deliveries    uint32
	maxDeliveries int
}

// last reports whether the broker will dead-letter the message unless this delivery removes it. It
// returns false if the delivery count is unknown.
func (f facts) last() bool { return f.deliveries > 0 && int64(f.deliveries) >= int64(f.maxDeliveries) }

// spare reports whether the message is known to have at least two more deliveries. It can then be
// abandoned and still survive one lost delivery, as when a receiver is replaced while the message
// is in transit.
func (f facts) spare() bool {
	return f.deliveries > 0 && int64(f.deliveries)+1 < int64(f.maxDeliveries)
}

// decide returns the next action for a message. Every combination of facts has one; an unknown
// cause leaves the message unsettled.
func decide(f facts) action {
	if f.lockLost || f.cause == CauseLockLost {
		return leave
	}

	// The result of a claimed run exists only in this process, so a redelivery could not commit it.
	if f.pinned && !f.stopping && (f.cause == CauseUncertain || f.cause == CauseStateMoved) {
		if f.triesLeft || f.spreadLeft {
			return retry
		}
		return deadLetter
	}

	switch f.cause {
	case CauseCommitted, CauseIgnored:
		return complete
	case CauseRefused, CauseRejected, CauseConflict, CauseUnstorable, CauseInvalidEffects, CauseClaimExpired:
		return deadLetter
	case CauseUncertain, CauseHandlerError, CauseHandlerPanic:
		if f.triesLeft && !f.stopping {
			return retry
		}
		return giveUpLater(f)
	case CauseHandlerTimeout:
		// Another attempt could take the whole timeout again, so it is left to the next delivery.
		return giveUpLater(f)
	case CauseRetryLater, CauseStateMoved, CauseInProgress:
		// The message is not at fault, so retries are limited by hold time instead of attempts.
		switch {
		case f.holdLeft && !f.stopping:
			return retry
		case f.stopping, f.cause == CauseInProgress:
			return abandonOrLeave(f)
		}
		return giveUp(f)
	case CauseHandlerOutage:
		if !f.stopping {
			return retry
		}
		return abandonOrLeave(f)
	case CauseUnavailable, CauseMisconfigured:
		// The last two deliveries are held for as long as the process lives. If the last were
		// abandoned or lost, the broker would dead-letter the message for a fault of the store.
		if !f.stopping && (f.holdLeft || f.pinned || !f.spare()) {
			return hold
		}
		return abandonOrLeave(f)
	case CauseLockTooShort, CauseStopped:
		return abandonOrLeave(f)
	}

	return leave
}

// giveUp ends a delivery that failed because of the message. The last delivery is dead-lettered
// explicitly, to record the real cause.
func giveUp(f facts) action {
	if f.last() {
		return deadLetter
	}
	return abandon
}

// giveUpLater is like giveUp but waits first, because the failure may be transient.
func giveUpLater(f facts) action {
	if !f.last() && !f.delayed && !f.stopping {
		return delay
	}
	return giveUp(f)
}

// abandonOrLeave ends a delivery that failed through no fault of the message. The last delivery is
// left unsettled, because abandoning it would only make the broker dead-letter it sooner.
func abandonOrLeave(f facts) action {
	if f.last() {
		return leave
	}
	return abandon
}
