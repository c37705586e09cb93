package amqp

// transferOverhead is an upper bound on the size of a transfer frame's header and fields.
const transferOverhead = 128

// creditLocked applies the link credit in a receiving peer's flow frame.
func (l *Link) creditLocked(f *Flow) {
	if !l.attach.Receiver || f.LinkCredit == nil {
		return
	}

	count := uint32(0)
	if f.DeliveryCount != nil {
		count = *f.DeliveryCount
	}

	// Subtract in-flight deliveries. Counts are serial numbers that wrap, and credit can be as high
	// as the maximum uint.
	inFlight := l.deliveryCount - count
	l.credit = 0
	if int32(inFlight) < 0 || *f.LinkCredit > inFlight {
		l.credit = *f.LinkCredit - inFlight
	}

	l.drain = f.Drain
}

// endDrain completes a drain by discarding unused credit.
func (l *Link) endDrain() {
	c := l.session.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if !l.drain || l.state != linkAttached {
		return
	}
	l.deliveryCount += l.credit
	l.credit = 0
	l.session.flowLocked(l)
	l.drain = false
}

// Reserve takes one credit for a later Deliver. It returns false if there is no credit or the
// connection is backed up; the handler's Credit is called when that changes.
func (l *Link) Reserve() bool {
	c := l.session.conn
	c.mu.Lock()
	defer c.mu.Unlock()

	if l.state != linkAttached || l.credit == 0 || c.closing || c.ended {
		return false
	}
	if len(c.out) >= highWater || len(l.session.waiting) > 0 {
		c.starved[l] = struct{}{}
		return false
	}

	l.credit--
	l.deliveryCount++
	return true
}

// Unreserve returns an unused credit.
func (l *Link) Unreserve() {
	c := l.session.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	l.credit++
	l.deliveryCount--
}

// Deliver sends a message for which a credit was reserved. It reports false, and sends nothing,
// when the link is gone. The payload is copied.
func (l *Link) Deliver(tag []byte, settled bool, payload []byte) bool {
	c := l.session.conn
	c.mu.Lock()
	defer c.mu.Unlock()

	if l.state != linkAttached || c.closing || c.ended {
		return false
	}

	s := l.session
	id, format := s.nextDelivery, uint32(0)
	s.nextDelivery++
	if !settled {
		s.unsettled[id] = delivery{link: l, tag: tag}
	}

	t := Transfer{Handle: l.attach.Handle, DeliveryID: &id, DeliveryTag: tag, MessageFormat: &format, Settled: settled}
	size := int(c.peerMaxFrame) - transferOverhead
	for {
		n := min(size, len(payload))
		t.Payload = payload[:n]
		t.More = n < len(payload)
		payload = payload[n:]
		s.transferLocked(l, t)
		if !t.More {
			return true
		}
		t.DeliveryID = nil
		t.DeliveryTag = nil
		t.MessageFormat = nil
	}
}

// transferLocked sends a frame, or queues it if the peer's session window is full.
func (s *Session) transferLocked(l *Link, t Transfer) {
	if len(s.waiting) > 0 || int32(s.peerWindow) <= 0 {
		t.Payload = append([]byte(nil), t.Payload...)
		s.waiting = append(s.waiting, waitingFrame{link: l, transfer: t})
		return
	}
	s.peerWindow--
	s.nextOutgoing++
	s.conn.sendLocked(s.channel, &t)
}

// pumpLocked sends waiting frames as far as the window allows.
func (s *Session) pumpLocked() {
	waiting := s.waiting
	s.waiting = nil
	for i, w := range waiting {
		if int32(s.peerWindow) <= 0 {
			s.waiting = waiting[i:]
			return
		}
		s.transferLocked(w.link, w.transfer)
	}
}
