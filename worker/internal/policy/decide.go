package policy

// A situation is the input of [decide]: the [Facts], compared with the limits of a [Config].
type situation struct {
	cause Cause
	// lockLost is true if the message can no longer be settled.
	lockLost bool
	// stopping is true during shutdown, when only a claim may wait, and only for the store.
	stopping bool
	// triesLeft is true if this delivery has attempts left.
	triesLeft bool
	// holdLeft is true if Retry.HoldFor allows another wait.
	holdLeft bool
	// delayed is true if the message has already waited for its next delivery, or cannot.
	delayed bool
	// claimed is true if a claim is held, whose uncommitted result would be lost with this
	// delivery.
	claimed bool
	// spreadLeft is true if the message has been held for less than Retry.Spread or Retry.HoldFor.
	spreadLeft bool
	// lastCameEarly is true if the message has reached its last delivery before Retry.Spread has
	// passed.
	lastCameEarly bool
	// deliveries is the delivery count, including this delivery, or 0 if unknown.
	deliveries    uint32
	maxDeliveries int
}

// last reports whether the broker will dead-letter the message unless this delivery removes it. It
// returns false if the delivery count is unknown.
func (s situation) last() bool {
	return s.deliveries > 0 && int64(s.deliveries) >= int64(s.maxDeliveries)
}

func (s situation) lost() bool { return s.lockLost || s.cause == CauseLockLost }

func (s situation) twoDeliveriesLeft() bool {
	return Config{MaxDeliveries: s.maxDeliveries}.TwoDeliveriesLeft(s.deliveries)
}

// decide is the table from the result of a pass to the next step, before deferral and expiry are
// considered. An unknown cause leaves the message unsettled.
func decide(s situation) Action {
	if s.lost() {
		return Leave
	}

	// A final result is settled at once.
	switch s.cause {
	case CauseCommitted, CauseIgnored: // committed includes a duplicate and a redelivery
		return Complete
	case CauseConflict, CauseRefused, CauseRejected, CauseUnstorable, CauseInvalidEffects, CauseClaimExpired:
		return DeadLetter
	}
	return decideRetry(s)
}

// decideRetry is [decide] for a result that another pass or delivery may change.
func decideRetry(s situation) Action {
	// The result of a claimed run exists only in this process, so a redelivery could not commit it.
	commitFailed := s.cause == CauseUncertain || s.cause == CauseStateMoved
	if s.claimed && commitFailed && !s.stopping {
		if s.triesLeft || s.spreadLeft {
			return Retry
		}
		return DeadLetter
	}

	switch s.cause {
	case CauseUncertain, CauseHandlerError, CauseHandlerPanic:
		if s.triesLeft && !s.stopping {
			return Retry
		}
		return giveUpLater(s)
	case CauseHandlerTimeout:
		// Another attempt could take the whole timeout again, so it is left to the next delivery.
		return giveUpLater(s)
	case CauseRetryLater, CauseStateMoved, CauseInProgress:
		// The message is not at fault, so retries are limited by hold time instead of attempts.
		switch {
		case s.holdLeft && !s.stopping:
			return Retry
		case s.stopping, s.cause == CauseInProgress:
			return abandonOrLeave(s)
		}
		return giveUp(s)
	case CauseHandlerOutage:
		if !s.stopping {
			return Retry
		}
		return abandonOrLeave(s)
	case CauseUnavailable, CauseMisconfigured:
		// The last two deliveries are held for as long as the process lives. If the last were
		// abandoned or lost, the broker would dead-letter the message for a fault of the store.
		if !s.stopping && (s.holdLeft || s.claimed || !s.twoDeliveriesLeft()) {
			return Hold
		}
		if s.claimed && s.cause == CauseUnavailable { // until the drain ends
			return Hold
		}
		return abandonOrLeave(s)
	case CauseLockTooShort, CauseStopped:
		return abandonOrLeave(s)
	}

	return Leave
}

// giveUp ends a delivery that failed because of the message. The last delivery is dead-lettered
// explicitly, to record the real cause.
func giveUp(s situation) Action {
	if s.last() {
		return DeadLetter
	}
	return Abandon
}

// giveUpLater is like giveUp but waits first, because the failure may be transient.
func giveUpLater(s situation) Action {
	switch {
	case s.stopping:
	case s.lastCameEarly:
		return Retry
	case !s.last() && !s.delayed:
		return Delay
	}
	return giveUp(s)
}

// abandonOrLeave ends a delivery that failed through no fault of the message. The last delivery is
// left unsettled, because abandoning it would only make the broker dead-letter it sooner.
func abandonOrLeave(s situation) Action {
	if s.last() {
		return Leave
	}
	return Abandon
}
