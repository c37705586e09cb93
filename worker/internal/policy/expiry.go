package policy

import "time"

const (
	// expiryMargin is how long before its expiry a returned message must be due, to allow for a
	// restart, a scan by another replica and clock skew.
	expiryMargin = 5 * time.Minute
	// longestLock is the longest lock duration that Service Bus allows.
	longestLock = 5 * time.Minute
	// contendedRuns is how often an expired message may run while it loses races. The messages that
	// an outage has held all resume at once, with their hold time used up.
	contendedRuns = 20
)

// UsableTTL returns how long from now a message may be due and still be received again: its
// remaining time to live less expiryMargin, and at most MaxHold. It is negative if it is too late
// already. expires is as in [Facts].
//
// A message outlives its time to live only while it is locked. Once it is returned, Service Bus
// discards it, unless the entity is set to dead-letter it, which the worker cannot see. So the
// worker does not return a message that would be due any later. See [planNearExpiry].
func UsableTTL(expires, now time.Time) time.Duration {
	if expires.IsZero() {
		return MaxHold
	}
	return min(expires.Add(-expiryMargin).Sub(now), MaxHold)
}

func (f Facts) usableTTL() time.Duration { return UsableTTL(f.Expires, f.Now) }

// risksExpiry reports whether p returns a message too late for another delivery. A deferral never
// does.
func risksExpiry(f Facts, p Plan) bool {
	switch p.Action {
	case Abandon, Leave:
		return f.usableTTL() <= 0
	case Delay:
		return f.usableTTL() <= p.Wait
	default:
		return false
	}
}

// planNearExpiry returns the plan for a message that must not be returned. wait is the wait before
// a retry.
//
// The message is retried under its lock until it expires, and is then dead-lettered. A stopping
// worker dead-letters it at once, and so does one whose handler has ignored its timeout and is
// still running. A message that waits for a claim or for its lock is retried beyond its expiry, and
// one that contends for a document gets contendedRuns. This applies only once [decide] would return
// the message, so a RetryAfter or a contended document may use up the hold time first.
func planNearExpiry(f Facts, wait time.Duration) Plan {
	left := f.Expires.Sub(f.Now)
	switch {
	case f.Stopping:
		return Plan{Action: Expire}
	case f.Cause == CauseInProgress, f.Cause == CauseLockTooShort, f.Cause == CauseStateMoved && f.Runs < contendedRuns:
		return Plan{Action: Retry, Wait: wait} // the message itself has not failed
	case left <= 0, f.Hung:
		return Plan{Action: Expire}
	case f.Cause == CauseRetryLater && f.RetryAfter > 0:
		wait = f.RetryAfter
	case f.Cause != CauseStateMoved && !f.Note.FirstFailure.IsZero():
		wait = max(f.Now.Sub(f.Note.FirstFailure), minDelay) // doubles the time so far
	}
	return Plan{Action: Retry, Wait: min(wait, left, MaxHold)}
}
