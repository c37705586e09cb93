package servicebus

import "time"

// SessionSnapshot is the state of one session.
type SessionSnapshot struct {
	ID string
	// Messages counts the session's stored messages, and Active those available for delivery.
	Messages, Active int
	// Locked is true if a receiver holds the session lock, which expires at LockedUntil.
	Locked      bool
	LockedUntil time.Time
	State       []byte // nil: none
}

// Sessions returns the sessions at path that have messages, state or a lock, sorted by ID.
func (b *Broker) Sessions(path string) ([]SessionSnapshot, error) {
	s, err := b.find(path)
	if err != nil || s.sessions == nil {
		return nil, err
	}

	s.entity.mu.Lock()
	defer s.entity.mu.Unlock()

	s.entity.advanceLocked(time.Now())
	var all []SessionSnapshot
	for _, id := range s.sessions.list(func(*session) bool { return true }) {
		n := s.sessions.byID[id]
		one := SessionSnapshot{
			ID:       id,
			Messages: n.messages,
			Active:   n.ready.len(),
			Locked:   n.holder != nil,
			State:    n.state,
		}
		if one.Locked {
			one.LockedUntil = n.lockedUntil
		}
		all = append(all, one)
	}

	return all, nil
}
