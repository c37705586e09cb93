package policy

import "time"

// takeoverTime is less than another receiver needs to accept a session, get past one message and
// start the next.
const takeoverTime = 250 * time.Millisecond

// Progress is how far the current message of a session has come.
//
// Two things can make a session's handlers run out of order, and the delivery count shows neither.
// A session that is closed returns its committed but uncompleted messages as if they were new. And
// a dropped connection frees a session for other receivers, while its holder notices nothing.
type Progress struct {
	Cause Cause
	// Runs counts the handler calls of this delivery.
	Runs int
	// Applied is true if this delivery committed the message, and Recorded if a lookup would find
	// it.
	Applied  bool
	Recorded bool
	// Held is the time since the session turned to the message.
	Held time.Duration
}

// MayBeOvertaken reports whether another receiver has had the time to go past the message.
func (p Progress) MayBeOvertaken() bool { return p.Held >= takeoverTime }

// CompletesBehind reports whether the next message may start before this one's completion is
// confirmed. That needs an inbox record, by which the message is recognised if the completion
// fails. It also needs a quick commit by this very delivery. A duplicate or a slow message suggests
// that the session has changed hands, and only the confirmation can show that it has not.
func (p Progress) CompletesBehind() bool { return p.Applied && p.Recorded && !p.MayBeOvertaken() }

// CaughtUp reports whether the next message needs no lookup. Every receiver works in order, so if
// none had committed this message, none has started the next.
func (p Progress) CaughtUp() bool { return p.Applied || p.Runs > 0 && p.Cause != CauseCommitted }
