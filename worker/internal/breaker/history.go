package breaker

import "time"

const (
	// ownFailures is how many times a message must fail, with another message committed in between
	// each time, before it is at fault instead of the store. It is high because a store that sheds
	// load fails some writes and accepts others.
	ownFailures = 10
	// ownFailureTime is the minimum time that those failures must span.
	ownFailureTime = 20 * time.Minute
	// writeFailureTime is how long the failed writes of a few messages count as an outage.
	writeFailureTime = 5 * time.Minute
	// Once maxRemembered messages are tracked, those that have not failed for failureTTL are
	// dropped.
	failureTTL    = time.Hour
	maxRemembered = 1000
)

// history attributes a failed write to the message or the store. A single response often cannot
// tell them apart, so it checks whether the store has accepted other messages in the meantime. Who
// is at fault depends on the error that the store returned:
//
//   - UnstorableError: the message, which is dead-lettered immediately.
//   - UncertainError: the message, which is dead-lettered on its last delivery.
//   - UncertainError with Refused, which is reported as [WriteFailed]: the store, until it accepts
//     another message. Then as above. If the writes of only a few messages fail, it is [Either]
//     after writeFailureTime, and the consumer limits how long that lasts.
//   - UnavailableError or an unclassified error: the store, until ownFailures and ownFailureTime
//     are both reached. The message is then dead-lettered immediately, because any further delivery
//     could be lost in transit.
//
// Only a write that created documents counts as accepted: a store that fails every write can still
// report duplicates and conflicts. No message is dead-lettered while the store is at fault.
//
// A lone failure is a message that has failed while others were stored, or as the only write after
// a successful probe. It lets others try first, does not open the breaker while they succeed, and
// does not use their capacity.
//
// The breaker's mutex guards history.
type history struct {
	inFlight func(message int64) bool
	seen     map[int64]*failures // by sequence number
	// writes counts the writes that the store has accepted.
	writes int
	// waiting counts the lone failures that wait for a permit.
	waiting int
}

// failures is the failure history of one message.
type failures struct {
	first, last time.Time
	firstWrites int // history.writes at the first failure
	writes      int // history.writes at the last failure
	own         int // failures with an accepted write since the previous failure
	failsAlone  bool
}

// loneFailuresInFlight counts the lone failures in flight.
func (h *history) loneFailuresInFlight() int {
	n := 0
	for message, p := range h.seen {
		if p.failsAlone && h.inFlight(message) {
			n++
		}
	}
	return n
}

// failsAlone reports whether a message is a lone failure.
func (h *history) failsAlone(message int64) bool {
	p := h.seen[message]
	return p != nil && p.failsAlone
}

// failed records an in-flight message's failure. alone is true if it was the only attempt after a
// successful probe. failed reports whether other messages committed since this one last failed, in
// which case the failure is not evidence against the store.
func (h *history) failed(message int64, alone bool, now time.Time) (others bool) {
	p := h.seen[message]
	if p == nil {
		p = h.remember(message, now)
	}
	if p == nil {
		return false
	}

	others = h.writes > p.writes
	if others {
		p.own++
	}

	p.last = now
	p.writes = h.writes
	p.failsAlone = p.failsAlone || alone || p.own > 0
	return others
}

// remember starts a history for a message. It returns nil if too many are tracked.
func (h *history) remember(message int64, now time.Time) *failures {
	if len(h.seen) >= maxRemembered {
		for n, p := range h.seen {
			if !h.inFlight(n) && now.Sub(p.last) > failureTTL {
				delete(h.seen, n)
			}
		}
		if len(h.seen) >= maxRemembered {
			return nil
		}
	}

	p := &failures{first: now, firstWrites: h.writes, writes: h.writes}
	h.seen[message] = p
	return p
}

// messageAtFault reports whether a message has failed often and long enough to rule out the store.
func (h *history) messageAtFault(message int64, now time.Time) bool {
	p := h.seen[message]
	return p != nil && p.own >= ownFailures && now.Sub(p.first) >= ownFailureTime
}

// responded records that the store responded for a message, and whether it accepted the write.
func (h *history) responded(message int64, wrote bool) {
	delete(h.seen, message)
	if wrote {
		h.writes++
	}
}

// othersWroteSinceFirstFailure reports whether the store has accepted a write since the message
// first failed, which shows that the failure is specific to the message.
func (h *history) othersWroteSinceFirstFailure(message int64) bool {
	p := h.seen[message]
	return p != nil && h.writes > p.firstWrites
}

// tooFewToTell reports whether a message has failed for writeFailureTime, and fewer than limit
// messages have failed since the last accepted write. That is too few to tell an outage from bad
// messages on a quiet queue. Messages that are not in flight count too, because a long wait ends in
// an abandon.
func (h *history) tooFewToTell(message int64, limit int, now time.Time) bool {
	if p := h.seen[message]; p == nil || now.Sub(p.first) < writeFailureTime {
		return false
	}

	failing := 1
	for other, p := range h.seen {
		if other == message || p.writes != h.writes {
			continue
		}
		if h.inFlight(other) || now.Sub(p.last) < failureTTL {
			failing++
		}
	}
	return failing < limit
}
