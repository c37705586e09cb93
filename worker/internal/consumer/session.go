package consumer

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/internal/brokerfault"
	"github.com/orderworker/orderworker/worker/internal/policy"
	"github.com/orderworker/orderworker/worker/internal/receiver"
	"github.com/orderworker/orderworker/worker/internal/supervise"
)

const (
	// maxSessionTime is how long a busy session is kept before others get a turn.
	maxSessionTime = time.Minute
	// maxAhead bounds the messages that a session receives in one call, and its pending
	// completions. maxAheadBytes bounds a batch by the size of the previous message.
	maxAhead      = 32
	maxAheadBytes = 1 << 20
	// maxWaitFactor caps how the wait for further messages grows with the length of a session.
	maxWaitFactor = 4
	// aheadWindow is how long a receive call waits to fill its batch after the first message.
	aheadWindow = 10 * time.Millisecond
)

// A session processes the messages of one accepted session. They run and commit strictly in order,
// while receiving runs ahead and completion runs behind.
//
// Whenever the order is in doubt the session is closed, which returns its unsettled messages in
// order without spending a delivery. That includes a receive call that is not filled: it leaves
// link credit, and the SDK releases messages that arrive between calls, so a later message could
// overtake them.
type session struct {
	c          *Consumer
	connection *sessionConnection
	receiver   SessionReceiver
	lock       *sessionLock
	mark       *sessionMark
	accepted   time.Time

	// yielded is closed when the accept loop may move on. No further message starts after that.
	yielded chan struct{}
	buffer  []*azservicebus.ReceivedMessage
	// caughtUp is false while the next message may have been committed under an earlier lock.
	caughtUp bool

	completions sync.WaitGroup
	pending     chan struct{} // one token per completion in flight
	unconfirmed atomic.Bool   // a completion failed
}

func (c *Consumer) newSession(connection *sessionConnection, r SessionReceiver) *session {
	mark := c.newSessionMark(connection, r)

	connection.users.Add(1)
	return &session{
		c:          c,
		connection: connection,
		receiver:   r,
		lock:       c.newSessionLock(r, mark),
		mark:       mark,
		accepted:   time.Now(),
		yielded:    make(chan struct{}),
		pending:    make(chan struct{}, maxAhead),
	}
}

// yield drops the buffer and lets the accept loop take another session.
func (s *session) yield() {
	if !supervise.Closed(s.yielded) {
		clear(s.buffer)
		s.buffer = nil
		close(s.yielded)
	}
}

func (s *session) close() {
	s.yield()
	s.completions.Wait()
	if err := closeBounded(s.receiver.Close); err != nil {
		s.connection.fault.Store(&err)
	}
	s.connection.release()
}

// run processes messages until the session is empty, has had its turn, or meets a failure.
func (s *session) run(ctx, work context.Context) {
	ctx, end := s.c.untilBreakerOpens(ctx)
	defer end()

	releaseAt := time.Now().Add(maxSessionTime)
	var batching sessionBatching
	for {
		n, timeout := batching.next(s.c.sessions.Idle, s.c.sessions.idleAccepts.Load() == 0)
		asked := time.Now()
		s.buffer = s.receive(ctx, n, timeout)
		filled := len(s.buffer) == n
		if filled {
			batching.received(s.buffer, time.Since(asked), s.c.config.Policy.TwoDeliveriesLeft(s.buffer[n-1].DeliveryCount))
		}

		for len(s.buffer) > 0 {
			m := s.buffer[0]
			s.buffer[0] = nil
			s.buffer = s.buffer[1:]
			if ctx.Err() != nil || !s.handle(ctx, work, m) || time.Now().After(releaseAt) {
				return
			}
		}

		if !filled {
			return
		}
	}
}

// A sessionBatching chooses how many messages a session asks for and how long it waits for them.
type sessionBatching struct {
	messages  int
	roundTrip time.Duration // of the first receive call
	streaming bool          // the latest follow-up call did not have to wait for a sender
	batch     int
}

// next returns the size and timeout of the next receive call. A session has no end marker, so if
// other sessions may be waiting, a silence of a few round trips counts as its end.
func (p *sessionBatching) next(idle time.Duration, contended bool) (n int, timeout time.Duration) {
	switch {
	case p.messages == 0:
		return 1, idle
	case contended:
		return p.batch, min(p.prompt()*time.Duration(min(p.messages, maxWaitFactor)), idle)
	case p.streaming:
		return p.batch, idle
	}
	return 1, idle
}

// prompt is the time within which a message arrives if it is already in the session.
func (p *sessionBatching) prompt() time.Duration { return 2 * (p.roundTrip + time.Millisecond) }

func (p *sessionBatching) received(batch []*azservicebus.ReceivedMessage, took time.Duration, twoDeliveriesLeft bool) {
	if p.messages == 0 {
		p.roundTrip = took
	}
	p.streaming = p.messages > 0 && took <= p.prompt()+aheadWindow
	p.messages += len(batch)

	// An expired session lock costs every received message a delivery. Redeliveries are received
	// singly, so a poison message cannot use up the deliveries of those behind it.
	last := batch[len(batch)-1]
	p.batch = 1
	if last.DeliveryCount == 1 && twoDeliveriesLeft {
		p.batch = min(maxAheadBytes/(len(last.Body)+1)+1, maxAhead)
	}
}

// receive returns up to n messages, or none if the session is idle or lost.
func (s *session) receive(ctx context.Context, n int, timeout time.Duration) []*azservicebus.ReceivedMessage {
	c := s.c
	if !s.lock.covers(c.config.LockDuration) && !s.lock.renew(ctx) || ctx.Err() != nil {
		return nil
	}

	idle, cancel := context.WithTimeout(ctx, min(timeout, s.lock.left()/2))
	defer cancel()

	receive := func(ctx context.Context) ([]*azservicebus.ReceivedMessage, error) {
		options := &azservicebus.ReceiveMessagesOptions{TimeAfterFirstMessage: aheadWindow}
		return s.receiver.ReceiveMessages(ctx, n, options)
	}
	messages, err := supervise.Call(idle, c.config.Pool, c.config.Stuck, receive, nil)

	switch receiver.FaultOf(err) {
	case brokerfault.Panic:
		c.health.noticed(receiver.Notice{
			Kind:   receiver.Panicked,
			Reason: receiver.ReplacedPanic,
			Detail: brokerfault.Panic.Advice(),
			Err:    err,
		})

		// Closing the session would not count a delivery, and the message would never be
		// dead-lettered. An expired lock does count.
		unpark := s.park()
		defer unpark()
		backoff.Sleep(ctx, s.lock.left()+time.Second)
	case brokerfault.Stuck:
		s.connection.fault.Store(&err)
	}
	return messages
}

// park counts a session that waits without a message in flight, and yields.
func (s *session) park() (unpark func()) {
	unpark = s.c.flow.ParkSession()
	s.yield()
	return unpark
}

// handle processes one message and reports whether the session may continue.
func (s *session) handle(ctx, work context.Context, m *azservicebus.ReceivedMessage) bool {
	if s.unconfirmed.Load() || s.mark.passed(m) {
		return false
	}
	if err := s.mark.setOnLastDeliveries(ctx, m); err != nil {
		s.connection.fault.Store(&err)
		return false
	}

	s.c.health.noticed(receiver.Notice{Kind: receiver.Arrived})
	d := s.c.newDelivery(m, s.lock, s.c.flow.Track(SequenceOf(m), len(m.Body), s.yield))
	d.crashes = s.mark.crashCounter(d.sequence)
	d.recheck = !s.caughtUp
	d.lockedAt = s.accepted
	removed := s.settle(work, d, d.process(work))

	// A marked session is examined when it is next accepted.
	return removed && !supervise.Closed(s.yielded) && s.lock.left() > 0 && s.mark.marked() == 0
}

// settle settles a delivery and reports whether the next message may start.
func (s *session) settle(ctx context.Context, d *delivery, action policy.Action) bool {
	progress := d.progress()
	s.caughtUp = progress.CaughtUp()

	if action == policy.Complete && progress.CompletesBehind() {
		s.pending <- struct{}{}
		s.completions.Go(func() {
			if d.settle(ctx, action) != Confirmed {
				s.unconfirmed.Store(true)
			}
			<-s.pending
		})
		return true
	}

	return d.settle(ctx, action) == Confirmed && action != policy.Abandon
}

func (d *delivery) progress() policy.Progress {
	s := d.job.Status()
	return policy.Progress{
		Cause:    s.Cause,
		Runs:     s.Runs,
		Applied:  s.Applied,
		Recorded: s.Recorded,
		Held:     time.Since(d.received),
	}
}
