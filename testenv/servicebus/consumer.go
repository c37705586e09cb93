package servicebus

import (
	"sync"
	"time"

	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/internal/amqp"
)

// A consumer is a client's receiver link.
type consumer struct {
	link *amqp.Link
	node *node
	// receiveAndDelete is true if messages are deleted on delivery rather than locked.
	receiveAndDelete bool
	// session is the session that the link has locked. It is nil if the entity has no sessions or
	// the lock was lost.
	session *session
}

// payloads pools buffers for encoding messages.
type payloads struct{ pool sync.Pool }

func (p *payloads) get() *[]byte {
	if b, ok := p.pool.Get().(*[]byte); ok {
		return b
	}
	return new([]byte)
}

func (p *payloads) put(b *[]byte) {
	if cap(*b) <= 64<<10 {
		*b = (*b)[:0]
		p.pool.Put(b)
	}
}

// newConsumer returns a consumer that is not yet registered with a store.
func newConsumer(l *amqp.Link, a amqp.Attach, n *node) *consumer {
	return &consumer{link: l, node: n, receiveAndDelete: a.SenderSettleMode != nil && *a.SenderSettleMode == 1}
}

func (s *store) addConsumerLocked(c *consumer) { s.consumers = append(s.consumers, c) }

func (s *store) removeConsumerLocked(l *amqp.Link) *consumer {
	for i, c := range s.consumers {
		if c.link == l {
			s.consumers = append(s.consumers[:i:i], s.consumers[i+1:]...)
			return c
		}
	}
	return nil
}

// detached removes a detached receiver and releases its session.
func (s *store) detached(l *amqp.Link) {
	s.entity.mu.Lock()
	defer s.entity.mu.Unlock()
	c := s.removeConsumerLocked(l)
	if c != nil && c.session != nil && !s.entity.closed {
		now := time.Now()
		s.entity.advanceLocked(now)
		if c.session != nil { // advanceLocked may have expired the lock
			c.session.releaseLocked(now)
		}
	}
}

// nextLocked picks, round-robin, a consumer that has credit and an available message, and reserves
// one credit. It returns nil if there is none.
func (s *store) nextLocked() (*consumer, *message) {
	n := len(s.consumers)
	for range n {
		s.next = (s.next + 1) % n
		c := s.consumers[s.next]
		if ready := s.readyFor(c); ready != nil && c.link.Reserve() {
			return c, ready.first()
		}
	}
	return nil, nil
}

// readyFor returns the messages available to c, or nil if there are none.
func (s *store) readyFor(c *consumer) *heap[*message] {
	ready := &s.ready
	if s.sessions != nil {
		if c.session == nil || c.session.sending > 0 {
			return nil
		}
		ready = &c.session.ready
	}
	if ready.len() == 0 {
		return nil
	}
	return ready
}

// dispatchLocked delivers available messages for as long as there are messages and credit.
func (s *store) dispatchLocked(now time.Time) {
	if s.entity.closed || !s.entity.mayReceiveLocked() {
		return
	}
	for {
		c, m := s.nextLocked()
		if c == nil {
			return
		}
		s.readyOf(m).remove(m)
		c.deliverLocked(s, m, now)
	}
}

func (e *entity) mayReceiveLocked() bool { return e.status == Active || e.status == SendDisabled }

func (e *entity) maySendLocked() bool { return e.status == Active || e.status == ReceiveDisabled }

func (c *consumer) op() string {
	if c.receiveAndDelete {
		return history.Take
	}
	return history.Lock
}

// deliverLocked delivers one message, subject to the fault plan. A credit must already be reserved.
func (c *consumer) deliverLocked(s *store, m *message, now time.Time) {
	b := s.entity.broker
	before := b.opts.Faults.At(fault.Point{Op: c.op(), Key: m.key, Entity: s.path, Phase: fault.Before})
	if isNone(before) {
		c.lockAndSendLocked(s, m, now)
		return
	}

	s.entity.setDeadlineLocked(m, time.Time{}) // neither available nor locked during the delay
	held := c.session
	held.beginLocked()
	b.afterFault(before, func() {
		s.entity.mu.Lock()
		defer s.entity.mu.Unlock()
		now := time.Now()
		s.entity.advanceLocked(now)
		held.doneLocked()
		if before.Kind == fault.None && c.link.Attached() && c.session == held {
			c.lockAndSendLocked(s, m, now)
			s.dispatchLocked(now)
			return
		}
		c.cancelDeliveryLocked(s, m, now)
		b.spawn(func() { b.applyFault(c.link, before, nil) })
	})
}

// cancelDeliveryLocked requeues a message that a fault kept from being locked. The credit is not
// returned, and the client is not notified.
func (c *consumer) cancelDeliveryLocked(s *store, m *message, now time.Time) {
	s.requeueLocked(m, now)
	s.dispatchLocked(now)
}

// lockAndSendLocked locks or deletes m, then sends it subject to the fault plan's After phase.
func (c *consumer) lockAndSendLocked(s *store, m *message, now time.Time) {
	if s.expireLocked(m, now) {
		c.link.Unreserve()
		return
	}
	if c.receiveAndDelete {
		s.recordLocked(effect(history.Take), m)
	} else {
		s.lockLocked(m, now)
		s.recordLocked(effect(history.Lock), m)
	}

	b := s.entity.broker
	buf := b.payloads.get()
	*buf = m.encodeTo(*buf, !c.receiveAndDelete)
	tag := deliveryTag(newToken())
	if c.receiveAndDelete {
		s.removeLocked(m)
	} else {
		tag = deliveryTag(m.token)
	}

	c.node.touch()
	after := b.opts.Faults.At(fault.Point{Op: c.op(), Key: m.key, Entity: s.path, Phase: fault.After})
	if isNone(after) {
		c.link.Deliver(tag, c.receiveAndDelete, *buf)
		b.payloads.put(buf)
		return
	}

	held := c.session
	held.beginLocked()
	b.afterFault(after, func() {
		if after.Kind == fault.None {
			c.link.Deliver(tag, c.receiveAndDelete, *buf)
		} else {
			b.applyFault(c.link, after, nil)
		}
		s.entity.mu.Lock()
		defer s.entity.mu.Unlock()
		held.doneLocked()
		s.dispatchLocked(time.Now())
	})
}
