package breaker

import "time"

const (
	// ownFailures is how many times a message must fail, with another message committed in between
	// each time, before it is blamed instead of the store. It is high because a store that sheds
	// load rejects some writes and accepts others.
	ownFailures = 10
	// ownFailureTime is how long that must have gone on.
	ownFailureTime = 20 * time.Minute
	// failureTTL is how long a failure is remembered, and maxRemembered how many messages are.
	failureTTL    = time.Hour
	maxRemembered = 1000
)

// blame attributes a failed write to the message or the store, from this process's history. The
// store classifies single responses; blame weighs later outcomes, and the breaker acts on it.
//
//	the store answers                      and since this message's first failure          to blame
//	documents are invalid, or can never    anything                                        the message, at once
//	  be stored (UnstorableError)
//	a cause that may pass, known to be     anything                                        the message, at its last delivery
//	  the message's (UncertainError)
//	a refusal while probes are answered    the store took a write of another message       the message, at its last delivery
//	  (UncertainError.Refused)             it took none                                    the store
//	it cannot be used, or an error of no   writes of others were taken between 10 of the   the message, at once: each delivery
//	  class (UnavailableError)             failures, over at least 20 minutes                more may get lost on its way
//	                                       anything else                                   the store
//
// Only a write that created documents counts as accepted: a store that rejects every write can
// still report duplicates and conflicts. No message is settled for a failure blamed on the store. A
// message that failed alone, or while others were stored, is a suspect: it lets others try first,
// does not open the breaker while they succeed, and does not use their capacity. The breaker's
// mutex guards blame.
type blame struct {
	inFlight func(message int64) bool
	seen     map[int64]*failures // by sequence number
	// proofs counts writes that the store took.
	writes int
	// waiting counts suspects that wait for a permit.
	waiting int
}

// failures are those of one message.
type failures struct {
	first, last time.Time
	firstWrites int // writes taken at its first failure
	writes      int // and at its last
	own         int // failures with a proof since the one before
	suspect     bool
}

// suspectsInFlight counts the suspects in flight.
func (b *blame) suspectsInFlight() int {
	n := 0
	for message, p := range b.seen {
		if p.suspect && b.inFlight(message) {
			n++
		}
	}
	return n
}

// isSuspect reports whether a message is a suspect.
func (b *blame) isSuspect(message int64) bool {
	p := b.seen[message]
	return p != nil && p.suspect
}

// failed records an in-flight message's failure. alone is true if it was the only attempt after a
// successful probe. failed reports whether other messages committed since this one last failed, in
// which case the failure is not evidence against the store.
func (b *blame) failed(message int64, alone bool, now time.Time) (others bool) {
	p := b.seen[message]
	if p == nil {
		if p = b.remember(message, now); p == nil {
			return false
		}
	} else if others = b.writes > p.writes; others {
		p.own++
	}
	p.last, p.writes = now, b.writes
	p.suspect = p.suspect || alone || p.own > 0
	return others
}

// remember starts the failures of a message, unless there are too many already.
func (b *blame) remember(message int64, now time.Time) *failures {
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

// own reports whether the failures of a message are known to be its own.
func (b *blame) own(message int64, now time.Time) bool {
	p := b.seen[message]
	return p != nil && p.own >= ownFailures && now.Sub(p.first) >= ownFailureTime
}

// cleared records that the store responded for a message, and whether it accepted the write.
func (b *blame) cleared(message int64, wrote bool) {
	delete(b.seen, message)
	if wrote {
		b.writes++
	}
}

// ownRefusal reports whether a rejection is known to be specific to the message. The first never
// is.
func (b *blame) ownRefusal(message int64) bool {
	p := b.seen[message]
	return p != nil && b.writes > p.firstWrites
}
