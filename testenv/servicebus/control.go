package servicebus

import (
	"fmt"
	"time"

	"github.com/orderworker/orderworker/testenv/internal/amqp"
)

// SetStatus enables or disables a queue. Links that the new status forbids are detached with
// com.microsoft:entity-disabled.
func (b *Broker) SetStatus(queue string, st Status) error {
	s, err := b.find(queue)
	if err != nil {
		return err
	}

	e := s.entity
	e.mu.Lock()
	e.status = st
	e.mu.Unlock()
	forbidden := func(l *amqp.Link, n *node) bool { return e.open(n.kind, l.PeerReceives()) != nil }
	for _, l := range b.linksOf(e, forbidden) {
		l.Detach(e.disabledError())
	}

	e.main.dispatch()
	e.dead.dispatch()
	return nil
}

// SetRights limits the rights that any token grants on a queue. Links that lose their authorization
// are detached with amqp:unauthorized-access.
func (b *Broker) SetRights(queue string, r Rights) error {
	s, err := b.find(queue)
	if err != nil {
		return err
	}

	e := s.entity
	e.mu.Lock()
	e.rights = r
	e.mu.Unlock()
	for _, l := range b.linksOf(e, func(_ *amqp.Link, n *node) bool { return n.kind == nodeEntity }) {
		need := Send
		if l.PeerReceives() {
			need = Listen
		}
		if err := peerOf(l).authorize(nodeOf(l), need); err != nil {
			l.Detach(err)
		}
	}

	return nil
}

// linksOf returns the attached links of a queue and its dead-letter queue that f selects.
func (b *Broker) linksOf(e *entity, f func(*amqp.Link, *node) bool) []*amqp.Link {
	var ls []*amqp.Link
	for _, p := range b.connections() {
		ls = append(
			ls,
			p.links(func(l *amqp.Link, n *node) bool { return n.store != nil && n.store.entity == e && f(l, n) })...)
	}
	return ls
}

// EndSessionLock expires a session lock immediately. The holder is detached with
// com.microsoft:session-lock-lost. It returns an error if the session is not locked.
func (b *Broker) EndSessionLock(path, session string) error {
	s, err := b.find(path)
	if err != nil {
		return err
	}

	s.entity.mu.Lock()
	defer s.entity.mu.Unlock()

	now := time.Now()
	s.entity.advanceLocked(now)
	if s.sessions == nil || s.sessions.byID[session] == nil || s.sessions.byID[session].holder == nil {
		return fmt.Errorf("servicebus: session %q of %s is not locked", session, s.path)
	}

	s.sessions.byID[session].onDeadlineLocked(now)
	return nil
}

// LinkKind selects links by role.
type LinkKind int

// Link kinds.
const (
	Receivers LinkKind = iota
	Senders
	ManagementLinks
)

// Detach detaches the links of the given kind at path with an error condition such as
// "amqp:link:detach-forced". It returns the number of links detached.
func (b *Broker) Detach(path string, kind LinkKind, condition string) (int, error) {
	s, err := b.find(path)
	if err != nil {
		return 0, err
	}

	ls := b.linksOf(s.entity, func(l *amqp.Link, n *node) bool {
		switch {
		case n.store != s:
			return false
		case kind == ManagementLinks:
			return n.kind == nodeManagement
		}
		return n.kind == nodeEntity && l.PeerReceives() == (kind == Receivers)
	})

	for _, l := range ls {
		l.Detach(amqp.Errorf(condition, "The link '%s' is detached by the test.", l.Name()))
	}

	return len(ls), nil
}

// Links returns how many links of a kind are attached at a path.
func (b *Broker) Links(path string, kind LinkKind) (int, error) {
	s, err := b.find(path)
	if err != nil {
		return 0, err
	}
	return len(b.linksOf(s.entity, func(l *amqp.Link, n *node) bool {
		if kind == ManagementLinks {
			return n.store == s && n.kind == nodeManagement
		}
		return n.store == s && n.kind == nodeEntity && l.PeerReceives() == (kind == Receivers)
	})), nil
}

// Connections returns how many connections are open.
func (b *Broker) Connections() int { return len(b.connections()) }

// CloseConnections closes every connection with an error condition such as
// "amqp:connection:forced".
func (b *Broker) CloseConnections(condition string) {
	for _, p := range b.connections() {
		p.conn.Close(amqp.Errorf(condition, "The connection is closed by the test."))
	}
}

// DropConnections closes every connection without sending a close frame.
func (b *Broker) DropConnections() {
	for _, p := range b.connections() {
		p.conn.Drop()
	}
}

// EndSessions ends every AMQP session that has a link at path, with an error condition.
func (b *Broker) EndSessions(path, condition string) error {
	s, err := b.find(path)
	if err != nil {
		return err
	}
	for _, l := range b.linksOf(s.entity, func(_ *amqp.Link, n *node) bool { return n.store == s }) {
		l.Session().End(amqp.Errorf(condition, "The session is ended by the test."))
	}
	return nil
}

// SetMute makes current and future connections buffer outgoing frames. The frames are sent when the
// mode is reset to [Speaking].
func (b *Broker) SetMute(m amqp.Mute) {
	b.mu.Lock()
	b.mute = m
	b.mu.Unlock()
	for _, p := range b.connections() {
		p.conn.SetMute(m)
	}
}

// MostUnsettled returns the largest number of messages that one receiver of a queue has been sent
// and has not settled on its link.
func (b *Broker) MostUnsettled(queue string) (most int, err error) {
	s, err := b.find(queue)
	if err != nil {
		return 0, err
	}

	isReceiver := func(l *amqp.Link, n *node) bool { return n.kind == nodeEntity && n.store == s && l.PeerReceives() }
	for _, l := range b.linksOf(s.entity, isReceiver) {
		most = max(most, l.Unsettled())
	}
	return most, nil
}

// GrantCredit gives n link credits to every sender on a queue. See [Options.WithholdCredit].
func (b *Broker) GrantCredit(queue string, n int) error {
	s, err := b.find(queue)
	if err != nil {
		return err
	}

	isSender := func(l *amqp.Link, n *node) bool { return n.kind == nodeEntity && !l.PeerReceives() }
	for _, l := range b.linksOf(s.entity, isSender) {
		l.Grant(uint32(max(0, n)))
	}
	return nil
}
