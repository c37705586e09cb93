package servicebus

import "time"

// A scheduler tracks deadlines: lock expiry, message expiry and scheduled delivery.
type scheduler struct {
	deadlines heap[timed]
	timer     *time.Timer
	armed     time.Time // when timer fires; zero if it is not running
}

// A timed value is notified once when its deadline passes, after it is removed from the scheduler.
type timed interface {
	slot() *alarm
	onDeadlineLocked(now time.Time)
}

// An alarm is a scheduler entry.
type alarm struct {
	deadline time.Time
	index    int
}

func (a *alarm) slot() *alarm { return a }

func newScheduler() scheduler {
	return scheduler{deadlines: heap[timed]{
		less: func(a, b timed) bool { return a.slot().deadline.Before(b.slot().deadline) },
		at:   func(t timed) *int { return &t.slot().index },
	}}
}

// setDeadlineLocked sets or replaces t's deadline. The zero time clears it.
func (n *namespace) setDeadlineLocked(t timed, at time.Time) {
	n.deadlines.remove(t)
	if at.IsZero() || n.closed {
		return
	}
	t.slot().deadline = at
	n.deadlines.push(t)
	n.armLocked()
}

// armLocked makes the timer fire no later than the earliest deadline. Firing early is harmless.
func (n *namespace) armLocked() {
	if n.deadlines.len() == 0 || n.closed {
		return
	}

	at := n.deadlines.first().slot().deadline
	if !n.armed.IsZero() && !at.Before(n.armed) {
		return
	}

	n.armed = at
	d := max(0, time.Until(at))
	if n.timer == nil {
		n.timer = time.AfterFunc(d, n.tick)
		return
	}

	n.timer.Reset(d)
}

func (n *namespace) tick() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return
	}
	n.armed = time.Time{}
	n.advanceLocked(time.Now())
	n.armLocked()
}

// advanceLocked processes every deadline that has passed. Each operation calls it first, so results
// do not depend on when the timer goroutine runs.
func (n *namespace) advanceLocked(now time.Time) {
	for n.deadlines.len() > 0 {
		t := n.deadlines.first()
		if t.slot().deadline.After(now) {
			return
		}
		n.deadlines.remove(t)
		t.onDeadlineLocked(now)
	}
}
