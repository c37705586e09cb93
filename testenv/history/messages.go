package history

import (
	"fmt"
	"slices"
	"time"
)

// describe identifies the message in a violation.
func (m *message) describe() string {
	return fmt.Sprintf("message %q (sequence number %d of %s)", m.key, m.sequence, m.entity)
}

func (m *message) removals() []Event {
	var found []Event
	for _, e := range m.events {
		if removes(e) {
			found = append(found, e)
		}
	}
	return found
}

func everyMessageIsSettled(v *view, expect Expect) (checked int, violations []Violation) {
	for _, m := range v.messages {
		if !m.sent || !expect.Drained {
			continue
		}
		checked++
		removals := m.removals()
		switch {
		case len(removals) == 0:
			violations = append(violations,
				Violation{What: m.describe() + " is still on the queue", Events: m.events[len(m.events)-1:]})
		case removals[0].Op == Take || removals[0].Op == Expired:
			violations = append(
				violations,
				Violation{What: m.describe() + " was removed without settlement", Events: removals},
			)
		}
	}

	return checked, violations
}

func noMessageIsRemovedTwice(v *view, _ Expect) (checked int, violations []Violation) {
	for _, m := range v.messages {
		removals := m.removals()
		if len(removals) > 0 {
			checked++
		}
		if len(removals) > 1 {
			violations = append(
				violations,
				Violation{What: m.describe() + " left the queue more than once", Events: removals},
			)
		}
	}
	return checked, violations
}

func everyDeadLetterHasAReason(v *view, expect Expect) (checked int, violations []Violation) {
	for _, m := range v.messages {
		for _, e := range m.events {
			if e.Op != DeadLetter || !e.Effect {
				continue
			}
			checked++
			switch {
			case e.Note == "":
				violations = append(violations,
					Violation{What: m.describe() + " was dead-lettered without a reason", Events: []Event{e}})
			case expect.Poison != nil && expect.Poison(m.key):
			case expect.Reasons != nil && !slices.Contains(expect.Reasons, e.Note):
				violations = append(violations, Violation{
					What:   fmt.Sprintf("%s was dead-lettered for %s", m.describe(), e.Note),
					Events: []Event{e},
				})
			}
		}
	}

	return checked, violations
}

// clockSlack allows for the delay between a broker operation and its log entry.
const clockSlack = time.Second

// lockState tracks the lock of one message.
type lockState struct {
	token string
	since Event
}

func nothingSettledAfterItsLock(v *view, expect Expect) (checked int, violations []Violation) {
	for _, m := range v.messages {
		var lock lockState
		for _, e := range m.events {
			settled, problem := lock.next(e, expect.LockDuration)
			if settled {
				checked++
			}
			if problem != "" {
				violations = append(violations, Violation{What: m.describe() + problem, Events: []Event{e}})
			}
		}
	}

	return checked, violations
}

// next applies an event. It reports whether the event uses a lock, and any problem with that use.
func (l *lockState) next(e Event, duration time.Duration) (uses bool, problem string) {
	if !e.Effect && e.Op != LockExpired {
		return false, ""
	}

	switch e.Op {
	case Lock, ReceiveDeferred:
		l.token = e.Lock
		l.since = e
		return false, ""
	case LockExpired:
		l.token = ""
		return false, ""
	case Complete, Abandon, DeadLetter, Defer, Release, Renew:
	default:
		return false, ""
	}

	if e.Op == DeadLetter && e.Lock == "" {
		l.token = "" // by the broker itself
		return false, ""
	}

	problem = l.validate(e, duration)
	if e.Op == Renew {
		l.since = e
	} else {
		l.token = ""
	}

	return true, problem
}

func (l *lockState) validate(e Event, duration time.Duration) string {
	switch {
	case l.token == "":
		return " was settled or renewed without a lock"
	case e.Lock != l.token:
		return " was settled or renewed with the lock of another delivery"
	case duration > 0 && e.At.Sub(l.since.At) > duration+clockSlack:
		return fmt.Sprintf(" was settled or renewed %v after its lock began", e.At.Sub(l.since.At))
	}
	return ""
}
