package servicebus

import (
	"slices"
	"time"

	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/internal/amqp"
)

// defaultSessionWait is how long a receiver waits for a session if it specifies no timeout.
const defaultSessionWait = 65 * time.Second

// A waiter is a receiver waiting for the next available session.
type waiter struct {
	alarm // accept timeout
	store *store
	c     *consumer
}

// onDeadlineLocked rejects a receiver that timed out waiting for a session.
func (w *waiter) onDeadlineLocked(time.Time) {
	w.store.removeWaiterLocked(w)
	rejectSession(
		w.store,
		w.c.link,
		amqp.Errorf(condTimeout,
			"The operation did not complete within the allotted time, and no session of %s is available.",
			w.store.path),
	)
}

// rejectSession fails a request to accept a session.
func rejectSession(s *store, l *amqp.Link, err *amqp.Error) {
	s.recordLocked(history.Event{Op: history.AcceptSession, Error: err.Condition}, nil)
	peerOf(l).remove(l)
	l.Refuse(err)
}

// removeWaiterLocked removes w from the wait list and cancels its timeout.
func (s *store) removeWaiterLocked(w *waiter) {
	s.entity.setDeadlineLocked(w, time.Time{})
	s.sessions.waiting = slices.DeleteFunc(s.sessions.waiting, func(o *waiter) bool { return o == w })
}

// requestedSession returns the session ID in an attach frame's filter, or nil for the next
// available session. wanted is false if there is no session filter.
func requestedSession(a amqp.Attach) (id *string, wanted bool) {
	if a.Source == nil {
		return nil, false
	}
	v, wanted := a.Source.Filter.Get(sessionFilter)
	if d, ok := v.(amqp.Described); ok {
		v = d.Value
	}
	if s, ok := v.(string); ok {
		return &s, true
	}
	return nil, wanted
}

// responseFilter returns the filter that names the accepted session, encoded like the request. The
// Go SDK uses a described value; the other SDKs do not.
func responseFilter(a amqp.Attach, id string) amqp.Map {
	var value any = id
	requested, _ := a.Source.Filter.Get(sessionFilter)
	if d, ok := requested.(amqp.Described); ok {
		value = amqp.Described{Descriptor: d.Descriptor, Value: id}
	}
	return amqp.Map{{Key: amqp.Symbol(sessionFilter), Value: value}}
}

// checkSessionMode rejects a session receiver on an entity without sessions, and vice versa.
func (s *store) checkSessionMode(wantsSession bool) *amqp.Error {
	switch {
	case s.sessions != nil && !wantsSession:
		return amqp.Errorf(amqp.NotAllowed,
			"It is not possible for an entity that requires sessions to create a non-sessionful message "+
				"receiver. Entity: %s.",
			s.path)
	case s.sessions == nil && wantsSession:
		return amqp.Errorf(amqp.NotAllowed,
			"A sessionful message receiver cannot be created on an entity that does not require sessions. Entity: %s.",
			s.path)
	}
	return nil
}

// acceptSession locks the requested session for c, or rejects c if it is already locked. If id is
// nil, c waits for the next available session.
func (s *store) acceptSession(c *consumer, id *string, wait time.Duration) {
	s.entity.mu.Lock()
	defer s.entity.mu.Unlock()

	now := time.Now()
	s.entity.advanceLocked(now)
	if id == nil {
		w := &waiter{store: s, c: c}
		s.sessions.waiting = append(s.sessions.waiting, w)
		s.entity.setDeadlineLocked(w, now.Add(wait))
		s.serveWaitingLocked(now)
		return
	}

	n := s.sessions.getOrCreate(s, *id)
	if n.holder != nil {
		rejectSession(
			s,
			c.link,
			amqp.Errorf(condSessionCannotLocked,
				"The requested session '%s' cannot be accepted. It may be locked by another receiver.",
				n.id),
		)
		return
	}

	n.lockLocked(c, now)
}

// serveWaitingLocked assigns available sessions to waiting receivers.
func (s *store) serveWaitingLocked(now time.Time) {
	for len(s.sessions.waiting) > 0 && len(s.sessions.available) > 0 {
		w := s.sessions.waiting[0]
		s.removeWaiterLocked(w)
		s.sessions.available[0].lockLocked(w.c, now)
	}
}

// sessionWait returns the client's timeout for accepting a session.
func sessionWait(a amqp.Attach) time.Duration {
	v, _ := a.Properties.Get("com.microsoft:timeout")
	if ms, ok := v.(uint32); ok {
		return time.Duration(ms) * time.Millisecond
	}
	return defaultSessionWait
}
