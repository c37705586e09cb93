package servicebus

import (
	"cmp"
	"strings"
	"time"

	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/internal/amqp"
)

const (
	cbsAddress       = "$cbs"
	managementSuffix = "/$management"
	sessionFilter    = "com.microsoft:session-filter"
)

// resolve returns the node at an address, or the error to send to the client. unsupported is true
// if the address names an Azure feature that the emulator does not implement.
func (b *Broker) resolve(address string) (n *node, err *amqp.Error, unsupported bool) {
	path := normalizePath(address)
	if strings.Contains(path, "://") { // Python and Proton address a node by its full URL
		path = audiencePath(path)
	}
	if path == cbsAddress {
		return &node{kind: nodeCBS, path: path}, nil, false
	}

	n = &node{path: path}
	if p, ok := strings.CutSuffix(path, managementSuffix); ok {
		n.kind = nodeManagement
		n.path = p
	}
	n.store = b.namespace.lookup(n.path)
	if n.store != nil {
		return n, nil, false
	}
	if feature := unimplementedPath(n.path); feature != "" {
		return nil, amqp.Errorf(amqp.NotAllowed, "the embedded Service Bus does not implement %s: %s",
			feature, address), true
	}

	return nil, amqp.Errorf(amqp.NotFound, "The messaging entity '%s' could not be found.", address), false
}

// unimplementedPath returns the unimplemented Azure feature that path refers to, or "".
func unimplementedPath(path string) string {
	if strings.Contains(path, "/$transfer") {
		return "transfer dead-letter queues"
	}
	return ""
}

// Opened implements [amqp.Handler].
func (b *Broker) Opened(c *amqp.Conn) {
	b.opts.History.Add(effect(history.Connect))
	b.authenticatePlain(c)
	a := b.opts.Faults.At(fault.Point{Op: history.Connect, Phase: fault.After})
	if isNone(a) || !b.awaitFault(a) {
		return
	}

	switch a.Kind {
	case fault.None, fault.Silence:
		if a.Kind == fault.Silence {
			c.SetMute(amqp.MuteFrames)
		}
	case fault.Drop:
		c.Drop()
	case fault.Garble:
		c.SendRaw([]byte{0, 0, 0, 12, 2, 0, 0, 0, 0xde, 0xad, 0xbe, 0xef})
	case fault.Lag:
		b.recordUnsupported("fault.Lag on a connection")
	default:
		c.Close(injectedError(a, amqp.ConnectionForced))
	}
}

// Attach implements [amqp.Handler].
func (b *Broker) Attach(l *amqp.Link) {
	a := l.Attach()
	address := ""
	switch {
	case a.Receiver && a.Source != nil:
		address = a.Source.Address
	case !a.Receiver && a.Target != nil:
		address = a.Target.Address
	}

	b.perform(step{
		point:   fault.Point{Op: history.Attach, Key: address, Entity: address},
		link:    l,
		do:      func() { b.attach(l, a, address) },
		respond: func() {},
		refuse: func(f fault.Action) {
			l.Refuse(injectedError(f, condServerBusy))
			l.Detach(injectedError(f, condServerBusy)) // in the After phase, the link is already attached
		},
	})
}

// attach accepts or rejects a link.
func (b *Broker) attach(l *amqp.Link, a amqp.Attach, address string) {
	n, err := b.admit(l, a, address)
	ev := history.Event{Op: history.Attach, Entity: address, Effect: err == nil}
	if err != nil {
		ev.Error = err.Error()
		b.opts.History.Add(ev)
		l.Refuse(err)
		return
	}

	b.opts.History.Add(ev)
	l.Data = n
	p := peerOf(l)
	if !p.add(l, n) {
		return
	}
	if id, session := requestedSession(a); session && n.kind == nodeEntity && l.PeerReceives() {
		n.store.acceptSession(newConsumer(l, a, n), id, sessionWait(a))
		return
	}

	terms := amqp.Terms{}
	switch {
	case !l.PeerReceives():
		terms.MaxMessageSize = uint64(b.maxMessageSize(n))
		terms.Properties = amqp.Map{{Key: propertyBatchSize, Value: min(terms.MaxMessageSize, maxBatchSize)}}
		terms.Credit = uint32(b.opts.SenderCredit)
		if b.opts.WithholdCredit && n.kind == nodeEntity {
			terms.Credit = 0
		}
	case n.kind == nodeEntity:
		b.consume(l, a, n)
	default:
		b.addReplyLink(l, a, n)
	}

	if !l.Accept(terms) {
		b.Detached(l)
		return
	}

	b.Credit(l)
}

// admit validates and authorizes an attach request and returns its node.
func (b *Broker) admit(l *amqp.Link, a amqp.Attach, address string) (*node, *amqp.Error) {
	if a.Coordinator {
		b.recordUnsupported("transactions")
		return nil, amqp.Errorf(amqp.NotAllowed, "the embedded Service Bus does not implement transactions")
	}

	n, err, unsupported := b.resolve(address)
	if err != nil {
		if unsupported {
			b.recordUnsupported(err.Description)
		}
		return nil, err
	}
	if n.kind == nodeCBS {
		return n, b.admitCBS(l)
	}

	if n.kind == nodeEntity {
		if err := n.store.checkDirection(l.PeerReceives()); err != nil {
			return nil, err
		}
		_, session := requestedSession(a)
		err := cmp.Or(n.store.checkSessionMode(session), n.store.checkNotForwarding())
		if l.PeerReceives() && err != nil {
			return nil, err
		}
	}

	need := Listen
	if n.kind == nodeManagement {
		need = 0 // each request is checked
	} else if !l.PeerReceives() {
		need = Send
	}
	if err := peerOf(l).authorize(n, need); err != nil {
		return nil, err
	}

	return n, n.store.entity.open(n.kind, l.PeerReceives())
}

// checkDirection rejects receiving from a topic, and sending to a subscription or dead-letter
// queue.
func (s *store) checkDirection(receives bool) *amqp.Error {
	switch {
	case receives && s.entity.kind == kindTopic:
		return amqp.Errorf(amqp.NotAllowed,
			"Cannot receive from the topic %s; receive from one of its subscriptions.",
			s.path)
	case receives:
		return nil
	case s.dead:
		return amqp.Errorf(amqp.NotAllowed,
			"Cannot send to the dead-letter queue %s; only the service puts messages there.",
			s.path)
	case s.entity.kind == kindSubscription:
		return amqp.Errorf(amqp.NotAllowed, "Cannot send to the subscription %s; messages are sent to its topic.",
			s.path)
	}
	return nil
}

// maxMessageSize returns the size limit for messages sent to n, in bytes.
func (b *Broker) maxMessageSize(n *node) int {
	if n.store == nil {
		return b.opts.MaxMessageSize
	}
	n.store.entity.mu.Lock()
	defer n.store.entity.mu.Unlock()
	return n.store.entity.cfg.MaxMessageSize
}

// admitCBS rejects a second pair of $cbs links if [Options.OneCBSLink] is set.
func (b *Broker) admitCBS(l *amqp.Link) *amqp.Error {
	if !b.opts.OneCBSLink {
		return nil
	}
	others := peerOf(l).links(func(o *amqp.Link, n *node) bool {
		return n.kind == nodeCBS && o.PeerReceives() == l.PeerReceives()
	})
	if len(others) > 0 {
		return amqp.Errorf(amqp.NotAllowed, "the $cbs node has already been opened on this connection")
	}
	return nil
}

// open returns an error if the entity's status forbids the link, and otherwise records the access.
func (e *entity) open(kind nodeKind, receives bool) *amqp.Error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if kind == nodeEntity && (receives && !e.mayReceiveLocked() || !receives && !e.maySendLocked()) ||
		e.status == Disabled {
		return e.disabledError()
	}
	e.accessed = time.Now()
	return nil
}

func (b *Broker) consume(l *amqp.Link, a amqp.Attach, n *node) {
	n.store.entity.mu.Lock()
	defer n.store.entity.mu.Unlock()
	n.store.addConsumerLocked(newConsumer(l, a, n))
}

func (b *Broker) addReplyLink(l *amqp.Link, a amqp.Attach, n *node) {
	r := &replyLink{link: l, node: n, settled: a.SenderSettleMode != nil && *a.SenderSettleMode == 1}
	if a.Target != nil {
		r.address = a.Target.Address
	}
	p := peerOf(l)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reply[l] = r
}

// Credit implements [amqp.Handler].
func (b *Broker) Credit(l *amqp.Link) {
	n := nodeOf(l)
	if n == nil || !l.PeerReceives() {
		return
	}
	if n.kind != nodeEntity {
		p := peerOf(l)
		p.mu.Lock()
		r := p.reply[l]
		p.mu.Unlock()
		if r != nil {
			r.flush()
		}
		return
	}

	n.touch()
	n.store.dispatch()
}

// Detached implements [amqp.Handler].
func (b *Broker) Detached(l *amqp.Link) {
	p := peerOf(l)
	n := p.remove(l)
	if n == nil {
		return
	}
	if n.kind == nodeEntity {
		n.store.detached(l)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.reply, l)
}
