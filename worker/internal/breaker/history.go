package breaker

import "time"

const (
	// ownFailures is how many times a message must fail, with another message committed in between
	// each time, before it is blamed instead of the store. It is high because a store that sheds
	// load rejects some writes and accepts others.
	ownFailures = 10
	// ownFailureTime is the minimum time that those failures must span.
	ownFailureTime = 20 * time.Minute
	// writeFailureTime is how long the rejected writes of a few messages count as an outage.
	writeFailureTime = 5 * time.Minute
	// Once maxRemembered messages are tracked, those that have not failed for failureTTL are
	// dropped.
	failureTTL    = time.Hour
	maxRemembered = 1000
)

// blame attributes a failed write to the message or the store. A single response often cannot tell
// them apart, so blame checks whether the store has accepted other messages in the meantime. By the
// error that the store returned:
//
//   - UnstorableError: the message, which is dead-lettered immediately.
//   - UncertainError: the message, which is dead-lettered on its last delivery.
//   - UncertainError with WriteFailed: the store, until it accepts another message. Then as above.
//     If only a few messages are rejected, either of the two after writeFailureTime, and the
//     consumer limits how long that lasts.
//   - UnavailableError or an unclassified error: the store, until ownFailures and ownFailureTime
//     are both reached. The message is then dead-lettered immediately, because any further delivery
//     could be lost in transit.
//
// Only a write that created documents counts as accepted: a store that rejects every write can
// still report duplicates and conflicts. No message is dead-lettered for a failure blamed on the
// store.
//
// A message that failed alone, or while others were stored, is a suspect. It lets others try first,
// does not open the breaker while they succeed, and does not use their capacity.
//
// The breaker's mutex guards blame.
type history struct {
	inFlight func(message int64) bool
	seen     map[int64]*failures // by sequence number
	// writes counts the writes that the store has accepted.
	writes int
	// waiting counts suspects that wait for a permit.
	waiting int
}

// failures is the failure history of one message.
type failures struct {
	first, last time.Time
	firstWrites int // blame.writes at the first failure
	writes      int // blame.writes at the last failure
	own         int // failures with an accepted write since the previous failure
	failsAlone  bool
}

// loneFailuresInFlight counts the suspects in flight.
func (b *history) loneFailuresInFlight() int {
	n := 0
	for message, p := range b.seen {
		if p.failsAlone && b.inFlight(message) {
			n++
		}
	}
	return n
}

// failsAlone reports whether a message is a suspect.
func (b *history) failsAlone(message int64) bool {
	p := b.seen[message]
	return p != nil && p.failsAlone
}

// failed records an in-flight message's failure. alone is true if it was the only attempt after a
// successful probe. failed reports whether other messages committed since this one last failed, in
// which case the failure is not evidence against the store.
func (b *history) failed(message int64, alone bool, now time.Time) (others bool) {
	p := b.seen[message]
	if p == nil {
		p = b.remember(message, now)
	}
	if p == nil {
		return false
	}

	others = b.writes > p.writes
	if others {
		p.own++
	}

	p.last = now
	p.writes = b.writes
	p.failsAlone = p.failsAlone || alone || p.own > 0
	return others
}

// remember starts a history for a message. It returns nil if too many are tracked.
func (b *history) remember(message int64, now time.Time) *failures {
	if len(b.seen) >= maxRemembered {
		for n, p := range b.seen {
			if !b.inFlight(n) && now.Sub(p.last) > failureTTL {
				delete(b.seen, n)
			}
		}
		if len(b.seen) >= maxRemembered {
			return nil
		}
	}

	p := &failures{first: now, firstWrites: b.writes, writes: b.writes}
	b.seen[message] = p
	return p
}

// own reports whether a message has failed often and long enough to be blamed.
func (b *history) messageAtFault(message int64, now time.Time) bool {
	p := b.seen[message]
	return p != nil && p.own >= ownFailures && now.Sub(p.first) >= ownFailureTime
}

// cleared records that the store responded for a message, and whether it accepted the write.
func (b *history) responded(message int64, wrote bool) {
	delete(b.seen, message)
	if wrote {
		b.writes++
	}
}

// othersWroteSinceFirstFailure reports whether a rejection is known to be specific to the message. The first never
// is.
func (b *history) othersWroteSinceFirstFailure(message int64) bool {
	p := b.seen[message]
	return p != nil && b.writes > p.firstWrites
}

// isolated reports whether a message has failed for writeFailureTime, and fewer than limit messages have
// failed since the last accepted write. That is too few to tell an outage from bad messages on a
// quiet queue. Messages that are not in flight count too, because a long wait ends in an abandon.
func (b *history) tooFewToTell(message int64, limit int, now time.Time) bool {
	if p := b.seen[message]; p == nil || now.Sub(p.first) < writeFailureTime {
		return false
	}

	failing := 1
	for other, p := range b.seen {
		if other != message && p.writes == b.writes && (b.inFlight(other) || now.Sub(p.last) < failureTTL) {
			failing++
		}
	}
	return failing < limit
}
