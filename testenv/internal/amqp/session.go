package amqp

// handleMax is the highest link handle that is accepted in a session.
const handleMax = 4095

// Session is the server's end of one session. Its fields are guarded by the connection's mutex.
type Session struct {
	conn    *Conn
	channel uint16
	closed  bool
	links   map[uint32]*Link
	// detachesDue counts, by handle, the Detach frames expected from the peer for links that we
	// detached.
	detachesDue map[uint32]int

	// The windows of amqp-core-transport section 2.5.6.
	nextIncoming uint32
	sinceFlow    uint32 // transfers received since the last flow
	nextOutgoing uint32
	peerWindow   uint32
	nextDelivery uint32

	unsettled map[uint32]delivery // deliveries awaiting a disposition, by ID
	waiting   []waitingFrame      // frames that wait for the peer's window
}

type delivery struct {
	link *Link
	tag  []byte
}

type waitingFrame struct {
	link     *Link
	transfer Transfer
}

func newSession(c *Conn, channel uint16, b *Begin) *Session {
	return &Session{
		conn: c, channel: channel, links: map[uint32]*Link{}, detachesDue: map[uint32]int{},
		nextIncoming: b.NextOutgoingID, peerWindow: b.IncomingWindow, unsettled: map[uint32]delivery{},
	}
}

// End ends the session with an error.
func (s *Session) End(e *Error) {
	c := s.conn
	c.mu.Lock()
	if s.closed || c.closing || c.ended {
		c.mu.Unlock()
		return
	}

	links := s.closeLocked()
	delete(c.sessions, s.channel)
	c.endsDue[s.channel]++
	c.sendLocked(s.channel, &End{Error: e})
	c.mu.Unlock()
	for _, l := range links {
		c.cfg.Handler.Detached(l)
	}
}

// Settle responds to a disposition for an unknown delivery. Use [Link.Settle] if the link is known.
func (s *Session) Settle(id uint32, st State) {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	if !s.closed {
		s.conn.sendLocked(s.channel, &Disposition{First: id, Settled: true, State: st})
	}
}

// closeLocked marks the session and its links as gone, and returns the links that had been
// accepted.
func (s *Session) closeLocked() []*Link {
	s.closed = true
	var accepted []*Link
	for _, l := range s.links {
		if l.state == linkAttached {
			accepted = append(accepted, l)
		}
		l.state = linkGone
		delete(s.conn.starved, l)
	}

	s.links = nil
	s.unsettled = nil
	s.waiting = nil
	return accepted
}

func (s *Session) handle(b Body) error {
	switch b := b.(type) {
	case *Attach:
		return s.onAttach(b)
	case *Flow:
		return s.onFlow(b)
	case *Transfer:
		return s.onTransfer(b)
	case *Disposition:
		return s.onDisposition(b)
	case *Detach:
		return s.onDetach(b)
	}

	return Errorf(NotImplemented, "frame %T", b)
}

func (s *Session) onAttach(a *Attach) error {
	c := s.conn
	c.mu.Lock()
	if a.Handle > handleMax || s.links[a.Handle] != nil {
		c.mu.Unlock()
		s.End(
			Errorf(HandleInUse, "handle %d of link %q is in use, or above the maximum %d", a.Handle, a.Name, handleMax))
		return nil
	}
	l := newLink(s, a)
	s.links[a.Handle] = l
	c.mu.Unlock()
	c.cfg.Handler.Attach(l)
	return nil
}

func (s *Session) onFlow(f *Flow) error {
	c := s.conn
	c.mu.Lock()
	if s.closed {
		c.mu.Unlock()
		return nil
	}

	next := uint32(0)
	if f.NextIncomingID != nil {
		next = *f.NextIncomingID
	}

	s.peerWindow = next + f.IncomingWindow - s.nextOutgoing
	s.pumpLocked()
	var l *Link
	if f.Handle != nil {
		l = s.links[*f.Handle]
		if l == nil {
			due := s.detachesDue[*f.Handle] > 0
			c.mu.Unlock()
			if !due {
				s.End(Errorf(UnattachedHandle, "flow for handle %d, which is not attached", *f.Handle))
			}
			return nil
		}
		l.creditLocked(f)
	}

	if f.Echo && (l == nil || l.state == linkAttached) {
		s.flowLocked(l)
	}

	ready := l != nil && l.attach.Receiver && l.state == linkAttached
	c.mu.Unlock()
	if ready {
		c.cfg.Handler.Credit(l)
		l.endDrain()
	}

	c.resumeLinks()
	return nil
}

// flowLocked sends the session windows and a link's credit.
func (s *Session) flowLocked(l *Link) {
	next := s.nextIncoming
	f := &Flow{
		NextIncomingID: &next,
		IncomingWindow: s.conn.cfg.Window,
		NextOutgoingID: s.nextOutgoing,
		OutgoingWindow: s.conn.cfg.Window,
	}
	if l != nil {
		handle, count, credit := l.attach.Handle, l.deliveryCount, l.credit
		f.Handle = &handle
		f.DeliveryCount = &count
		f.LinkCredit = &credit
		f.Drain = l.drain
	}

	s.sinceFlow = 0
	s.conn.sendLocked(s.channel, f)
}

func (s *Session) onTransfer(t *Transfer) error {
	c := s.conn
	c.mu.Lock()
	if s.closed {
		c.mu.Unlock()
		return nil
	}

	s.nextIncoming++
	s.sinceFlow++
	if s.sinceFlow >= c.cfg.Window/2 {
		s.flowLocked(nil)
	}

	l := s.links[t.Handle]
	due := s.detachesDue[t.Handle] > 0
	c.mu.Unlock()
	switch {
	case l != nil:
		return l.onTransfer(t)
	case !due:
		s.End(Errorf(UnattachedHandle, "transfer for handle %d, which is not attached", t.Handle))
	}

	return nil
}

// A Decision is the peer's disposition of one delivery.
type Decision struct {
	// Link is the delivery's link, or nil when no such delivery is known.
	Link *Link
	ID   uint32
	Tag  []byte
	// State is nil when the peer settled without an outcome.
	State State
	// Settled is true if the peer expects no response. Otherwise, call [Link.Settle] once.
	Settled bool
}

func (s *Session) onDisposition(d *Disposition) error {
	if !d.Receiver {
		return nil // we settle incoming transfers first, so a sender's disposition adds nothing
	}
	if _, ok := d.State.(*Received); ok {
		return nil // no outcome
	}

	last := d.First
	if d.Last != nil {
		last = *d.Last
	}

	for _, dec := range s.decisions(d.First, last) {
		dec.State = d.State
		dec.Settled = d.Settled
		s.conn.cfg.Handler.Decided(s, dec)
	}

	return nil
}

// decisions removes and returns the unsettled deliveries from first to last. IDs are serial numbers
// and may wrap. A single unknown ID is returned with a nil link; unknown IDs in a range are
// skipped, because the range may be huge.
func (s *Session) decisions(first, last uint32) []Decision {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()

	var ds []Decision
	take := func(id uint32) bool {
		u, ok := s.unsettled[id]
		if ok {
			delete(s.unsettled, id)
			ds = append(ds, Decision{Link: u.link, ID: id, Tag: u.tag})
		}
		return ok
	}
	if last-first <= uint32(len(s.unsettled))+1 {
		for id := first; ; id++ {
			if !take(id) && first == last {
				ds = append(ds, Decision{ID: id})
			}
			if id == last {
				return ds
			}
		}
	}

	for id := range s.unsettled {
		if id-first <= last-first {
			take(id)
		}
	}

	return ds
}

func (s *Session) onDetach(d *Detach) error {
	c := s.conn
	c.mu.Lock()
	if s.detachesDue[d.Handle] > 0 {
		s.detachesDue[d.Handle]--
		if s.detachesDue[d.Handle] == 0 {
			delete(s.detachesDue, d.Handle)
		}
		c.mu.Unlock()
		return nil
	}

	l := s.links[d.Handle]
	if l == nil {
		c.mu.Unlock()
		s.End(Errorf(UnattachedHandle, "detach of handle %d, which is not attached", d.Handle))
		return nil
	}

	accepted := l.state == linkAttached
	if !accepted { // the peer detached before we responded, but still expects an attach
		l.replyLocked(nil, nil, 0)
	}

	l.removeLocked()
	c.sendLocked(s.channel, &Detach{Handle: d.Handle, Closed: true})
	c.mu.Unlock()
	if accepted {
		c.cfg.Handler.Detached(l)
	}

	return nil
}
