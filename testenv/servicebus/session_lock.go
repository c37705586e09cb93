package servicebus

import (
	"time"

	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/internal/amqp"
)

const (
	condSessionLockLost     = "com.microsoft:session-lock-lost"
	condSessionCannotLocked = "com.microsoft:session-cannot-be-locked"
	condTimeout             = "com.microsoft:timeout"
)

// recordLocked appends an event about a session.
func (n *session) recordLocked(op string) {
	n.store.recordLocked(history.Event{Op: op, Effect: true, Key: n.id, Session: n.id}, nil)
}

// lockLocked locks the session for c and completes the attach. It returns false if c has detached.
func (n *session) lockLocked(c *consumer, now time.Time) bool {
	n.holder = c
	c.session = n
	n.extendLocked(now)
	n.store.sessions.refreshLocked(n, now)
	n.store.addConsumerLocked(c)
	n.recordLocked(history.AcceptSession)
	accepted := c.link.Accept(amqp.Terms{
		Properties: amqp.Map{{Key: amqp.Symbol("com.microsoft:locked-until-utc"), Value: ticks(n.lockedUntil)}},
		Filter:     responseFilter(c.link.Attach(), n.id),
	})
	if !accepted {
		n.store.removeConsumerLocked(c.link)
		n.releaseLocked(now)
	}

	return accepted
}

// ticks converts t to .NET ticks: 100 ns intervals since year 1.
func ticks(t time.Time) int64 {
	const unixEpoch = 621_355_968_000_000_000
	return unixEpoch + t.UnixMilli()*10_000
}

// extendLocked extends the session lock and its message locks to LockDuration from now.
func (n *session) extendLocked(now time.Time) {
	n.lockedUntil = now.Add(n.store.entity.cfg.LockDuration)
	n.store.entity.setDeadlineLocked(n, n.lockedUntil)
	for _, m := range n.held {
		m.lockedUntil = n.lockedUntil
	}
}

// renewLocked extends a session lock.
func (n *session) renewLocked(now time.Time) {
	n.extendLocked(now)
	n.recordLocked(history.RenewSession)
	for _, m := range n.heldInOrder() {
		n.store.recordLocked(effect(history.Renew), m)
	}
}

// onDeadlineLocked expires the session lock. Each locked message counts as a failed delivery and, as
// in Azure, the holder's link is detached.
func (n *session) onDeadlineLocked(now time.Time) {
	s := n.store
	n.recordLocked(history.SessionLockExpired)
	lost := n.holder.link
	for _, m := range n.heldInOrder() {
		s.expireLockLocked(m, now)
	}
	n.freeLocked(now)
	s.entity.broker.spawn(func() {
		lost.Detach(
			amqp.Errorf(condSessionLockLost,
				"The session lock has expired on the MessageSession. Session: '%s', entity: %s.",
				n.id, s.path),
		)
	})
}

// releaseLocked releases a detached receiver's session. Its messages become available with
// unchanged delivery counts, as Azure documents for a closed session.
func (n *session) releaseLocked(now time.Time) {
	s := n.store
	n.recordLocked(history.ReleaseSession)
	for _, m := range n.heldInOrder() {
		s.recordLocked(effect(history.Release), m)
		s.unlockLocked(m)
		s.requeueLocked(m, now)
	}
	n.freeLocked(now)
}

// freeLocked clears the session's holder. Call it last, so that all messages are requeued before
// the next holder gets the session.
func (n *session) freeLocked(now time.Time) {
	n.holder.session = nil
	n.holder = nil
	n.store.entity.setDeadlineLocked(n, time.Time{})
	n.store.sessions.refreshLocked(n, now)
}
