package servicebus

import (
	"time"

	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/internal/amqp"
)

// The error conditions of Service Bus.
const (
	condLockLost       = "com.microsoft:message-lock-lost"
	condNotFound       = "com.microsoft:message-not-found"
	condEntityDisabled = "com.microsoft:entity-disabled"
	condServerBusy     = "com.microsoft:server-busy"
	condDeadLetter     = "com.microsoft:dead-letter"
	condOutOfRange     = "com.microsoft:argument-out-of-range"
)

// Size limits for message properties, in bytes and characters.
const (
	maxPropertiesSize  = 64 << 10
	maxDeadLetterChars = 4096
)

// A settlement is a receiver's disposition of a locked message. op is a settlement operation from
// package history.
type settlement struct {
	op      string
	changes amqp.Map
	// reason is the dead-letter reason, for the history.
	reason string
}

// settlementOf converts a client's delivery state to a settlement.
func settlementOf(st amqp.State) (settlement, *amqp.Error) {
	switch st := st.(type) {
	case *amqp.Accepted:
		return settlement{op: history.Complete}, nil
	case *amqp.Modified:
		if st.UndeliverableHere {
			return settlement{op: history.Defer, changes: st.Annotations}, nil
		}
		return settlement{op: history.Abandon, changes: st.Annotations}, nil
	case *amqp.Rejected:
		return deadLetterSettlement(st.Error), nil
	case *amqp.Released, nil:
		return settlement{op: history.Release}, nil
	}

	return settlement{}, amqp.Errorf(amqp.NotImplemented,
		"the embedded Service Bus does not implement the delivery state %T",
		st)
}

// deadLetterSettlement reads the reason and description from the error's info map, where the SDKs
// put them. For other conditions, it falls back to the error itself.
func deadLetterSettlement(e *amqp.Error) settlement {
	v := settlement{op: history.DeadLetter}
	if e == nil {
		return v
	}
	v.changes = e.Info
	if len(e.Info) == 0 && e.Condition != condDeadLetter {
		v.changes = deadLetterProperties(e.Condition, e.Description)
	}
	reason, _ := v.changes.Get("DeadLetterReason")
	v.reason, _ = reason.(string)
	return v
}

// byTokenLocked returns the message in this store that token currently locks, or nil.
func (s *store) byTokenLocked(token amqp.UUID) *message {
	m := s.entity.locks[token]
	if m == nil || m.home != s {
		return nil
	}
	return m
}

// lockLost returns the error for an expired message or session lock.
func (s *store) lockLost(token amqp.UUID) *amqp.Error {
	condition := condLockLost
	if s.sessions != nil {
		condition = condSessionLockLost
	}
	return amqp.Errorf(condition,
		"The lock supplied is invalid. Either the lock expired, or the message has already been removed from "+
			"the queue. Lock token: %s, entity: %s.",
		token, s.path)
}

// keyOf returns the ID of the message that token locks, or "".
func (s *store) keyOf(token amqp.UUID) string {
	s.entity.mu.Lock()
	defer s.entity.mu.Unlock()
	if m := s.entity.locks[token]; m != nil {
		return m.key
	}
	return ""
}

// settle applies a settlement to the message that token locks. The error is sent to the client.
func (s *store) settle(token amqp.UUID, v settlement) *amqp.Error {
	e := s.entity
	e.mu.Lock()
	defer e.mu.Unlock()

	now := time.Now()
	e.advanceLocked(now)
	m := s.byTokenLocked(token)
	if m == nil {
		err := s.lockLost(token)
		s.recordLocked(history.Event{Op: v.op, Lock: token.String(), Error: err.Condition}, nil)
		return err
	}
	if err := s.applyLocked(m, v, now); err != nil {
		s.recordLocked(history.Event{Op: v.op, Error: err.Error()}, m)
		return err
	}

	s.dispatchLocked(now)
	return nil
}

// applyLocked changes the state of a locked message. On an error nothing has changed.
func (s *store) applyLocked(m *message, v settlement, now time.Time) *amqp.Error {
	application, err := s.changeLocked(m, v)
	if err != nil {
		return err
	}

	s.entity.replaceApplicationLocked(m, application)
	if v.op == history.DeadLetter {
		s.entity.moveToDeadLocked(m, v.reason, now)
		return nil
	}

	s.recordLocked(effect(v.op), m)
	switch v.op {
	case history.Complete:
		s.removeLocked(m)
	case history.Abandon:
		s.unlockLocked(m)
		s.failDeliveryLocked(m, now)
	case history.Defer:
		s.unlockLocked(m)
		s.setStateLocked(m, deferred)
		// Azure counts a deferral as a delivery, so deferring the last one dead-letters the
		// message: https://github.com/Azure/azure-service-bus/issues/375
		s.failDeliveryLocked(m, now)
	case history.Release:
		s.unlockLocked(m)
		s.requeueLocked(m, now)
	}

	return nil
}

// changeLocked validates a settlement and returns the resulting application properties.
func (s *store) changeLocked(m *message, v settlement) ([]byte, *amqp.Error) {
	if v.op == history.DeadLetter && s.dead {
		return nil, amqp.Errorf(amqp.NotAllowed, "a message in %s cannot be dead-lettered again", s.path)
	}

	for _, name := range []string{"DeadLetterReason", "DeadLetterErrorDescription"} {
		value, _ := v.changes.Get(name)
		if text, ok := value.(string); ok && v.op == history.DeadLetter && len([]rune(text)) > maxDeadLetterChars {
			return nil, amqp.Errorf(condOutOfRange, "%s has %d characters; at most %d are allowed", name,
				len([]rune(text)), maxDeadLetterChars)
		}
	}

	application, err := m.modified(v.changes)
	if err != nil {
		return nil, amqp.Errorf(amqp.DecodeError, "the properties to modify cannot be applied: %v", err)
	}
	if len(application)+len(m.properties) > maxPropertiesSize {
		return nil, amqp.Errorf(condOutOfRange, "the properties would have %d bytes; at most %d are allowed",
			len(application)+len(m.properties), maxPropertiesSize)
	}

	return application, nil
}

// renew extends the locks of all tokens, or of none when one of them is lost.
func (s *store) renew(tokens []amqp.UUID) ([]time.Time, *amqp.Error) {
	e := s.entity
	e.mu.Lock()
	defer e.mu.Unlock()

	now := time.Now()
	e.advanceLocked(now)
	for _, t := range tokens {
		if s.byTokenLocked(t) == nil {
			err := s.lockLost(t)
			s.recordLocked(history.Event{Op: history.Renew, Lock: t.String(), Error: err.Condition, Status: 410}, nil)
			return nil, err
		}
	}

	until := make([]time.Time, len(tokens))
	for i, t := range tokens {
		m := e.locks[t]
		m.lockedUntil = now.Add(e.cfg.LockDuration)
		e.setDeadlineLocked(m, m.lockedUntil)
		until[i] = m.lockedUntil
		s.recordLocked(effect(history.Renew), m)
	}

	return until, nil
}
