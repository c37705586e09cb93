package servicebus

import (
	"strconv"
	"time"

	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/internal/amqp"
)

// onDeadlineLocked handles lock expiry, scheduled delivery, message expiry and forwarding retries.
func (m *message) onDeadlineLocked(now time.Time) {
	s := m.home
	switch {
	case m.locked:
		s.expireLockLocked(m, now)
	case m.state == scheduled:
		s.entity.activateLocked(m, now)
	default:
		s.requeueLocked(m, now) // expired, or due for a forwarding retry
	}
	s.dispatchLocked(now)
}

// expireLockLocked counts an unsettled delivery as failed. The client is not notified.
func (s *store) expireLockLocked(m *message, now time.Time) {
	s.recordLocked(effect(history.LockExpired), m)
	s.unlockLocked(m)
	s.failDeliveryLocked(m, now)
}

// failDeliveryLocked counts a failed delivery and dead-letters m at MaxDeliveryCount.
func (s *store) failDeliveryLocked(m *message, now time.Time) {
	if s.dead { // MaxDeliveryCount does not apply in a dead-letter queue
		s.requeueLocked(m, now)
		return
	}
	m.failed++
	if limit := s.entity.cfg.MaxDeliveryCount; int(m.failed) >= limit {
		s.entity.deadLetterLocked(m, "MaxDeliveryCountExceeded",
			"Message could not be consumed after "+strconv.Itoa(limit)+" delivery attempts.",
			now)
		return
	}
	s.requeueLocked(m, now)
}

// activateLocked enqueues a scheduled message that is due.
func (e *entity) activateLocked(m *message, now time.Time) {
	e.main.removeLocked(m)
	e.arriveLocked(m, now)
}

// expireLocked removes m if its time to live has passed, and reports whether it did. As in Azure,
// the available messages of the same session expire with it.
func (s *store) expireLocked(m *message, now time.Time) bool {
	if s.dead || m.expires.IsZero() || m.expires.After(now) {
		return false
	}

	expired := []*message{m}
	if m.session != nil {
		s.all.each(0, func(other *message) bool {
			if other != m && other.session == m.session && other.state == active && !other.locked {
				expired = append(expired, other)
			}
			return true
		})
	}

	for _, m := range expired {
		if s.entity.cfg.DeadLetteringOnMessageExpiration {
			s.entity.deadLetterLocked(m, "TTLExpiredException", "The message expired and was dead lettered.", now)
			continue
		}
		s.recordLocked(effect(history.Expired), m)
		s.removeLocked(m)
	}

	return true
}

// deadLetterLocked dead-letters m with a system-generated reason.
func (e *entity) deadLetterLocked(m *message, reason, description string, now time.Time) {
	application, err := m.modified(deadLetterProperties(reason, description))
	if err == nil {
		e.replaceApplicationLocked(m, application)
	}
	e.moveToDeadLocked(m, reason, now)
}

func deadLetterProperties(reason, description string) amqp.Map {
	return amqp.Map{{Key: "DeadLetterReason", Value: reason}, {Key: "DeadLetterErrorDescription", Value: description}}
}

func (e *entity) replaceApplicationLocked(m *message, section []byte) {
	grown := int64(len(section) - len(m.application))
	m.application = section
	m.size += grown
	e.bytes += grown
}

func (e *entity) moveToDeadLocked(m *message, reason string, now time.Time) {
	ev := effect(history.DeadLetter)
	ev.Note = reason
	e.main.recordLocked(ev, m)
	e.main.removeLocked(m)
	m.source = e.cfg.Name
	e.dead.addLocked(m)
	e.dead.requeueLocked(m, now)
	e.dead.dispatchLocked(now)
}
