package amqp

type linkState int

const (
	linkAttaching linkState = iota // the handler has not decided
	linkAttached
	linkGone
)

// Link is the server's end of a link. The connection's mutex guards all fields except Data and
// attach.
type Link struct {
	// Data belongs to the handler, which sets it before it accepts the link.
	Data any

	session       *Session
	attach        Attach
	state         linkState
	credit        uint32
	deliveryCount uint32
	drain         bool

	// The remaining fields apply when the peer is the sender.
	grant      uint32 // credit to restore once half is used
	maxMessage uint64
	partial    Incoming // incomplete multi-frame message; reader goroutine only
	assembling bool
	oversized  bool // the partial message is above maxMessage, and its payload is dropped
}

// Incoming is a message that arrived on a link.
type Incoming struct {
	ID      uint32
	Tag     []byte
	Format  uint32
	Settled bool
	Payload []byte
}

func newLink(s *Session, a *Attach) *Link {
	l := &Link{session: s, attach: *a}
	if !a.Receiver && a.InitialDeliveryCount != nil {
		l.deliveryCount = *a.InitialDeliveryCount
	}
	return l
}

// Session returns the link's session.
func (l *Link) Session() *Session { return l.session }

// Conn returns the link's connection.
func (l *Link) Conn() *Conn { return l.session.conn }

// Attach returns the peer's attach frame.
func (l *Link) Attach() Attach { return l.attach }

// Name returns the link name.
func (l *Link) Name() string { return l.attach.Name }

// PeerReceives reports whether the peer is the receiver of this link.
func (l *Link) PeerReceives() bool { return l.attach.Receiver }

// Attached reports whether the link is attached.
func (l *Link) Attached() bool {
	c := l.session.conn
	return c.stateOf(l) == linkAttached && !c.isEnded()
}

// Terms holds the parameters of an accepted link.
type Terms struct {
	// Credit is granted to a sending peer and replenished once half is used. Zero grants none.
	Credit uint32
	// MaxMessageSize limits a sending peer's messages, in bytes.
	MaxMessageSize uint64
	Properties     Map
	// Filter, if set, replaces the source filter in the response.
	Filter Map
}

// Accept attaches the link. It returns false if the peer has already detached or disconnected.
func (l *Link) Accept(t Terms) bool {
	c := l.session.conn
	c.mu.Lock()
	defer c.mu.Unlock()

	if l.state != linkAttaching || c.closing || c.ended {
		return false
	}

	l.state = linkAttached
	l.attach.Properties = t.Properties
	if t.Filter != nil && l.attach.Source != nil {
		source := *l.attach.Source
		source.Filter = t.Filter
		l.attach.Source = &source
	}

	l.maxMessage = t.MaxMessageSize
	l.replyLocked(l.attach.Source, l.attach.Target, t.MaxMessageSize)
	if !l.attach.Receiver && t.Credit > 0 {
		l.grant = t.Credit
		l.credit = t.Credit
		l.session.flowLocked(l)
	}

	return true
}

// replyLocked responds to an attach. A nil source and target signal rejection.
func (l *Link) replyLocked(src *Source, dst *Target, maxMessage uint64) {
	a := l.attach
	reply := &Attach{
		Name: a.Name, Handle: a.Handle, Receiver: !a.Receiver, SenderSettleMode: a.SenderSettleMode,
		ReceiverSettleMode: a.ReceiverSettleMode, Source: src, Target: dst,
	}
	if l.state == linkAttached {
		reply.Properties = a.Properties
		reply.MaxMessageSize = maxMessage
	}
	if a.Receiver {
		zero := uint32(0)
		reply.InitialDeliveryCount = &zero
	}

	l.session.conn.sendLocked(l.session.channel, reply)
}

// Refuse rejects the link by attaching it without a terminus and immediately detaching it with e.
func (l *Link) Refuse(e *Error) {
	c := l.session.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.state != linkAttaching {
		return
	}
	l.replyLocked(nil, nil, 0)
	l.detachLocked(e)
}

// Detach detaches the link with an error. The handler's Detached is called before it returns.
func (l *Link) Detach(e *Error) {
	c := l.session.conn
	c.mu.Lock()
	if l.state != linkAttached {
		c.mu.Unlock()
		return
	}
	l.detachLocked(e)
	c.mu.Unlock()
	c.cfg.Handler.Detached(l)
}

func (l *Link) detachLocked(e *Error) {
	s := l.session
	l.removeLocked()
	s.detachesDue[l.attach.Handle]++
	s.conn.sendLocked(s.channel, &Detach{Handle: l.attach.Handle, Closed: true, Error: e})
}

// Unsettled returns how many deliveries on the link await a disposition.
func (l *Link) Unsettled() (n int) {
	c := l.session.conn
	c.mu.Lock()
	defer c.mu.Unlock()

	for _, u := range l.session.unsettled {
		if u.link == l {
			n++
		}
	}
	return n
}

// removeLocked removes the link, its unsettled deliveries and its queued frames.
func (l *Link) removeLocked() {
	s := l.session
	l.state = linkGone
	delete(s.links, l.attach.Handle)
	delete(s.conn.starved, l)
	for id, u := range s.unsettled {
		if u.link == l {
			delete(s.unsettled, id)
		}
	}

	kept := s.waiting[:0]
	for _, w := range s.waiting {
		if w.link != l {
			kept = append(kept, w)
		}
	}

	clear(s.waiting[len(kept):])
	s.waiting = kept
}

// Settle sends the final state of an incoming delivery, or confirms the peer's disposition. It does
// nothing on a detached link, because the peer would treat the frame as a protocol error.
func (l *Link) Settle(id uint32, st State) {
	c := l.session.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.state == linkAttached {
		c.sendLocked(l.session.channel, &Disposition{Receiver: !l.attach.Receiver, First: id, Settled: true, State: st})
	}
}

// Grant sets a sending peer's credit to n and sends a flow frame.
func (l *Link) Grant(n uint32) {
	c := l.session.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.state == linkAttached && !l.attach.Receiver {
		l.grant = n
		l.credit = n
		l.session.flowLocked(l)
	}
}

func (l *Link) onTransfer(t *Transfer) error {
	if l.attach.Receiver {
		l.session.End(Errorf(NotAllowed, "transfer on link %q, on which the peer receives", l.attach.Name))
		return nil
	}
	if l.Conn().stateOf(l) != linkAttached {
		return nil
	}
	if !l.assembling {
		if t.DeliveryID == nil {
			l.Detach(Errorf(InvalidField, "the first transfer of a message has no delivery-id"))
			return nil
		}
		l.partial = Incoming{ID: *t.DeliveryID, Tag: t.DeliveryTag}
		if t.MessageFormat != nil {
			l.partial.Format = *t.MessageFormat
		}
		l.assembling = true
	}

	if t.Aborted {
		l.assembling = false
		l.oversized = false
		l.partial = Incoming{}
		return nil
	}

	l.partial.Settled = l.partial.Settled || t.Settled
	l.oversized = l.oversized || l.maxMessage > 0 && uint64(len(l.partial.Payload)+len(t.Payload)) > l.maxMessage
	if !l.oversized {
		l.partial.Payload = append(l.partial.Payload, t.Payload...)
	}
	if t.More {
		return nil
	}

	m, oversized := l.partial, l.oversized
	l.assembling = false
	l.oversized = false
	l.partial = Incoming{}
	if !l.consume() {
		l.Detach(Errorf(TransferLimitExceeded, "a message arrived on link %q without credit", l.attach.Name))
		return nil
	}
	if oversized {
		l.rejectSize(m)
		return nil
	}

	l.Conn().cfg.Handler.Message(l, m)
	return nil
}

// rejectSize rejects an oversized message. Reports on Azure differ: Python and JavaScript clients
// saw a rejected transfer, and older .NET clients a detached link.
func (l *Link) rejectSize(m Incoming) {
	if !m.Settled {
		l.Settle(
			m.ID,
			&Rejected{
				Error: Errorf(MessageSizeExceeded,
					"The received message is larger than the limit of %d bytes on the link '%s'.",
					l.maxMessage, l.attach.Name),
			},
		)
	}
}

func (c *Conn) stateOf(l *Link) linkState {
	c.mu.Lock()
	defer c.mu.Unlock()
	return l.state
}

// consume uses one of a sending peer's credits, and replenishes them once half are used.
func (l *Link) consume() bool {
	c := l.session.conn
	c.mu.Lock()
	defer c.mu.Unlock()

	if l.credit == 0 {
		return false
	}

	l.credit--
	l.deliveryCount++
	if l.state == linkAttached && l.credit <= l.grant/2 {
		l.credit = l.grant
		l.session.flowLocked(l)
	}

	return true
}
