package servicebus

import (
	"fmt"
	"strings"
	"time"

	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/internal/amqp"
)

// maxHops is Azure's limit on auto-forwarding hops.
const maxHops = 4

// forwardRetry is the retry interval when the target rejects a message. Azure eventually moves such
// a message to the transfer dead-letter queue, which is not emulated.
const forwardRetry = 10 * time.Second

// forwardPath returns the path of a forwarding target. Administration clients send a full URL.
func forwardPath(target string) string {
	if strings.Contains(target, "://") {
		return audiencePath(target)
	}
	return normalizePath(target)
}

// target returns the path to which the store forwards messages, or "".
func (s *store) target() string {
	if s.dead {
		return forwardPath(s.entity.cfg.ForwardDeadLetteredMessagesTo)
	}
	return forwardPath(s.entity.cfg.ForwardTo)
}

// forwardLocked forwards m if the store has a target, and reports whether m left the store. If the
// target rejects m, it schedules a retry.
func (s *store) forwardLocked(m *message, now time.Time) bool {
	path := s.target()
	if path == "" {
		return false
	}
	if m.hops >= maxHops {
		if !s.dead {
			s.entity.deadLetterLocked(m, "MaxTransferHopCountExceeded",
				"The maximum number of allowed hops when forwarding between queues exceeded the limit. This "+
					"value is set to 4.",
				now)
		}
		return !s.dead
	}

	c := m.copy()
	c.hops = m.hops + 1
	target := s.entity.entities[path]
	if target == nil || target.main.checkDirection(false) != nil || target.admitLocked([]*message{c}) != nil {
		s.entity.setDeadlineLocked(m, now.Add(forwardRetry))
		return false
	}

	ev := effect(history.Forward)
	ev.Note = target.cfg.Name
	s.recordLocked(ev, m)
	s.removeLocked(m)
	target.enqueueLocked(c, now)
	target.main.dispatchLocked(now)
	return true
}

// checkNotForwarding rejects receivers on a store with auto-forwarding.
func (s *store) checkNotForwarding() *amqp.Error {
	if s.target() == "" {
		return nil
	}
	return amqp.Errorf(amqp.NotAllowed,
		"Cannot create a message receiver on an entity with auto-forwarding enabled. Entity: %s.",
		s.path)
}

// forwardProblems validates the forwarding settings. known reports whether a path names a queue or
// topic.
func (q Queue) forwardProblems(known func(path string) bool) []string {
	var problems []string
	for name, target := range map[string]string{
		"ForwardTo":                     q.ForwardTo,
		"ForwardDeadLetteredMessagesTo": q.ForwardDeadLetteredMessagesTo,
	} {
		if target != "" && !known(forwardPath(target)) {
			problems = append(problems, fmt.Sprintf("%s: there is no queue or topic %q", name, target))
		}
	}
	if q.ForwardTo != "" && q.RequiresSession {
		problems = append(problems, "ForwardTo cannot be combined with RequiresSession")
	}
	return problems
}
