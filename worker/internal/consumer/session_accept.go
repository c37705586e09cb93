package consumer

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/internal/brokerfault"
	"github.com/orderworker/orderworker/worker/internal/receiver"
	"github.com/orderworker/orderworker/worker/internal/supervise"
)

const (
	// acceptWait is how long the broker is asked to wait for a session. It responds even if there
	// is none, so a dead connection shows acceptGrace later.
	acceptWait  = time.Minute
	acceptGrace = 5 * time.Second
	// firstWait replaces acceptWait on a new connection, so an idle worker becomes ready quickly.
	firstWait = 5 * time.Second
	// minDeadline is the least time that a deadlineContext reports to be left.
	minDeadline = time.Second
	// idleAccept is the time after which a pending accept shows that no session is waiting.
	idleAccept = 500 * time.Millisecond
	// sessionCloseTimeout bounds closing a session or its connection.
	sessionCloseTimeout = 5 * time.Second
)

// A sessionConnection is an acceptor that stays open until its loop and all its sessions have
// released it.
type sessionConnection struct {
	Acceptor
	users atomic.Int64
	// fault is set by a session to make the loop reconnect.
	fault atomic.Pointer[error]
}

func (c *sessionConnection) release() {
	if c.users.Add(-1) == 0 {
		_ = closeBounded(c.Close) // it is broken or no longer needed
	}
}

// An acceptLoop accepts a session, and the next one as soon as that ends or starts to wait. There
// is one for each slot. It needs a link credit to accept, so no session is accepted during a store
// outage.
type acceptLoop struct {
	c          *Consumer
	connection *sessionConnection
	responded  bool // on this connection
	failures   int
}

// acceptSessions runs one accept loop until ctx ends.
func (c *Consumer) acceptSessions(ctx, work context.Context) {
	l := &acceptLoop{c: c}
	defer l.disconnect()

	for c.flow.Reserve(ctx) {
		if r := l.accept(ctx); r != nil {
			l.serve(ctx, work, r)
		}
		c.flow.Credits().Free()

		if l.failures > 0 {
			backoff.Sleep(ctx, receiver.Backoff().Wait(l.failures-1))
		}
	}
}

// accept returns a session, or nil if there is none or ctx ends.
func (l *acceptLoop) accept(ctx context.Context) SessionReceiver {
	if l.connection == nil {
		a, err := l.c.sessions.Open(ctx)
		if err != nil {
			l.failed(err)
			return nil
		}
		l.connection = &sessionConnection{Acceptor: a}
		l.connection.users.Add(1)
	}

	call, end := l.c.untilBreakerOpens(ctx)
	defer end()

	wait := acceptWait
	if !l.responded {
		wait = firstWait
	}

	call, cancel := context.WithTimeout(call, wait+acceptGrace)
	defer cancel()

	closeLate := func(late SessionReceiver, err error) {
		if err == nil {
			_ = closeBounded(late.Close) // its lock expires otherwise
		}
	}

	idle := time.AfterFunc(idleAccept, func() { l.c.sessions.idleAccepts.Add(1) })
	asked := deadlineContext{call, time.Now().Add(wait)}
	r, err := supervise.Call(asked, nil, l.c.config.Stuck, l.connection.Accept, closeLate)
	if !idle.Stop() {
		l.c.sessions.idleAccepts.Add(-1)
	}

	switch {
	case err == nil && l.c.register(ctx):
		return r
	case err == nil:
		closeLate(r, nil)
		l.reached()
	case call.Err() == context.Canceled:
		l.disconnect() // the broker may still assign a session to the cancelled call
	case isAcceptTimeout(err) && call.Err() == nil:
		l.c.register(ctx)
		l.reached()
	default:
		l.failed(err)
	}
	return nil
}

// serve starts a session, and returns when the session no longer needs the loop's credit.
func (l *acceptLoop) serve(ctx, work context.Context, r SessionReceiver) {
	s := l.c.newSession(l.connection, r)
	stopped, err := s.mark.stopped(ctx)
	if err != nil {
		s.close()
		l.failed(err)
		return
	}

	l.reached()
	l.c.deliveries.Go(func() {
		defer s.close()

		if stopped {
			s.holdStopped(ctx)
			return
		}
		s.run(ctx, work)
	})

	<-s.yielded
	if err := l.connection.fault.Load(); err != nil {
		l.failed(*err)
	}
}

// reached records a response from the broker.
func (l *acceptLoop) reached() {
	l.failures = 0
	l.responded = true
	l.c.health.clear(partBroker)
}

// failed drops the connection, and reports repeated failures in health.
func (l *acceptLoop) failed(err error) {
	l.failures++
	l.disconnect()
	if l.failures > 1 {
		l.c.health.brokerFailed(brokerfault.Explain(receiver.FaultOf(err), err))
	}
}

func (l *acceptLoop) disconnect() {
	if l.connection == nil {
		return
	}

	// Waiting sessions may keep the connection open, but the next acceptor must not share it.
	l.connection.Retire()
	l.connection.release()
	l.connection = nil
	l.responded = false
}

// untilBreakerOpens returns a context that is cancelled when the circuit breaker opens.
func (c *Consumer) untilBreakerOpens(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		for ctx.Err() == nil {
			changed := c.flow.Changed()
			if c.breaker.Room(0, 0) <= 0 {
				cancel()
			}

			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	}()

	return ctx, cancel
}

// closeBounded calls a Close method of the SDK, and stops waiting if it takes too long.
func closeBounded(f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), sessionCloseTimeout)
	defer cancel()

	return supervise.Do(ctx, nil, supervise.Grace, f)
}

// deadlineContext reports an earlier deadline than its real one. The SDK tells the broker to wait
// until the deadline, and the response needs a moment longer.
type deadlineContext struct {
	context.Context //nolint:containedctx // it is a context
	deadline        time.Time
}

// Deadline is never less than minDeadline away, because go-amqp writes no frame past a deadline.
// Suppose that the broker's "no session" arrives just after it. The SDK could not acknowledge that,
// and would return a timeout, as if the broker had not responded.
func (c deadlineContext) Deadline() (time.Time, bool) {
	return time.Now().Add(max(time.Until(c.deadline), minDeadline)), true
}

// isAcceptTimeout reports whether Accept failed only because no session was available.
func isAcceptTimeout(err error) bool {
	e, ok := errors.AsType[*azservicebus.Error](err)
	return ok && e.Code == azservicebus.CodeTimeout
}
