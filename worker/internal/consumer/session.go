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
	// maxSessionTime is how long a busy session is kept before it gives way to others.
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
// but two things overlap with that. Up to maxAhead messages are received ahead. And after a quick
// commit, the next message starts while the previous one is being completed.
//
// Whenever the order is in doubt the session is closed, which returns its unsettled messages in
// order without spending a delivery. They are processed when it is next accepted. That happens
// after a settlement that is not confirmed, and when a store outage begins. It also happens after a
// receive call that is not filled: that leaves link credit, and the SDK releases messages that
// arrive between calls, so a later message could overtake them.
//
// # When a session changes hands
//
// Neither closing a session nor losing its connection counts a delivery, so a committed message can
// come back looking new:
//
//  1. Replica A commits the message "placed", and loses its connection before it has completed it.
//  2. Replica B accepts the session and receives "placed", which looks like a first delivery.
//  3. B looks up "placed", finds its inbox record, and completes it without running the handler.
//  4. B looks up "paid", finds nothing, and runs the handler.
//
// A may also still be working, without knowing that it has lost the session. Four checks cover both
// cases, and [policy.Progress] has their conditions:
//
//   - Once a session is accepted, its messages are looked up until one is not committed. That
//     usually takes one lookup.
//   - A message is looked up before each retry ([delivery.recheckInSession]).
//   - Before a run that begins late, a peek checks that the message is still in the session
//     ([sessionLock.keepsOrder]).
//   - After a duplicate, a slow message or one without an inbox record, the next message waits
//     until the completion is confirmed ([session.settle]).
//
// A message that is committed WithoutRecord can therefore reach its handler again, but only before
// the next message has run. Unless it has a version, the engine stores a record for its sequence
// number, which keeps a delayed write from landing after the next message's.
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
	pending     chan struct{} // holds a value for each completion in flight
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

	resume := s.lock.pauseCalls()
	defer resume()

	if err := closeBounded(s.receiver.Close); err != nil {
		s.connection.fault.Store(&err)
	}
	s.connection.release()
}

// run processes messages until the session is empty, has lasted maxSessionTime, or meets a failure.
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
			twoDeliveriesLeft := s.c.config.Policy.TwoDeliveriesLeft(s.buffer[n-1].DeliveryCount)
			batching.received(s.buffer, time.Since(asked), twoDeliveriesLeft)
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

// sessionBatching chooses how many messages a session asks for, and how long it waits for them.
type sessionBatching struct {
	messages  int
	roundTrip time.Duration // of the first receive call
	streaming bool          // the messages of the latest call were already in the session
	batch     int
}

// next returns the size and timeout of the next receive call. A session has no end marker, so a
// silence counts as its end. That is the idle time, or only a few round trips if contended is true,
// which means that other sessions may be waiting.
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

// received records a receive call that was filled.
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
	locked := s.lock.covers(c.config.LockDuration) || s.lock.renew(ctx)
	if !locked || ctx.Err() != nil {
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

		// Wait for the lock to expire, which counts a delivery. Closing the session would not, and
		// the message that made the SDK panic would never be dead-lettered.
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

	action := d.process(work)
	removed := s.settle(work, d, action)

	// A session with a mark ends here, and the next accept finds out whether it is stopped.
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

// recheckInSession has the coming pass look the message up, if another receiver of its session may
// have committed it. It does nothing outside a session.
func (d *delivery) recheckInSession() {
	if d.recheck {
		d.job.Recheck()
	}
	d.recheck = d.c.sessions != nil // the session may change hands before the next pass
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
