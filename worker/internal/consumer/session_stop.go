package consumer

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/worker/internal/receiver"
	"github.com/orderworker/orderworker/worker/internal/supervise"
)

// PropertyStopsSession is "true" on a dead letter that stops its session.
const PropertyStopsSession = "orderworker-stops-session"

// A sessionMark manages the session state for [SessionConfig.Stop] and [SessionConfig.MaxCrashes].
// It is nil if both are off.
//
// To stop a session at a dead letter, the worker marks the message: it stores its sequence number
// in the session state. It does so before it dead-letters the message. It also marks a message on
// its last two deliveries, because Service Bus dead-letters it if the worker dies in the last.
//
// A mark alone stops nothing. Whichever replica accepts the session reads the mark, and holds the
// session while the marked message is in the dead-letter queue, where it keeps its sequence number
// (https://github.com/MicrosoftDocs/azure-docs/issues/97032). A mark whose message is in neither
// queue is cleared, so a crash at any point is safe.
//
// Reading the mark costs one request for each accepted session. With a maximum delivery count below
// 3, every message is on its last two deliveries, and costs several.
type sessionMark struct {
	c        *Consumer
	acceptor Acceptor
	receiver SessionReceiver
	state    markState
}

// markState is the session state. The zero value is stored as no state.
type markState struct {
	Sequence int64 `json:"orderworkerStop"`
	// Crashes counts the processes that have died on that message since its handler last finished.
	Crashes int `json:"orderworkerCrashes,omitempty"`

	// foreign is true if the state belongs to another program and must not be overwritten.
	foreign bool
}

func (c *Consumer) newSessionMark(a Acceptor, r SessionReceiver) *sessionMark {
	if !c.sessions.Stop && c.sessions.MaxCrashes == 0 {
		return nil
	}
	return &sessionMark{c: c, acceptor: a, receiver: r}
}

func (m *sessionMark) stops() bool { return m != nil && m.c.sessions.Stop }

// marked returns the sequence number at which the session may stop, or 0.
func (m *sessionMark) marked() int64 {
	if !m.stops() {
		return 0
	}
	return m.state.Sequence
}

// set marks a message, or clears the mark if sequence is 0.
func (m *sessionMark) set(ctx context.Context, sequence int64) error {
	if !m.stops() || m.state.Sequence == sequence {
		return nil
	}
	return m.write(ctx, markState{Sequence: sequence})
}

func (m *sessionMark) write(ctx context.Context, state markState) error {
	var encoded []byte
	if state.Sequence != 0 {
		encoded, _ = json.Marshal(state) // integers cannot fail
	}

	ctx, cancel := context.WithTimeout(ctx, receiver.AttemptTimeout)
	defer cancel()

	err := supervise.Do(ctx, m.c.config.Pool, supervise.Grace,
		func(ctx context.Context) error { return m.receiver.SetState(ctx, encoded) })
	if err != nil {
		return fmt.Errorf("set session state: %w", err)
	}

	m.state = state
	return nil
}

func (m *sessionMark) read(ctx context.Context) (markState, error) {
	encoded, err := m.receiver.State(ctx)
	if err != nil {
		return markState{}, fmt.Errorf("read session state: %w", err)
	}

	var s markState
	if len(encoded) > 0 && (json.Unmarshal(encoded, &s) != nil || s.Sequence <= 0) {
		s = markState{foreign: true}
	}
	return s, nil
}

// setOnLastDeliveries marks a message if this may be the last delivery that a worker sees.
func (m *sessionMark) setOnLastDeliveries(ctx context.Context, message *azservicebus.ReceivedMessage) error {
	if m == nil || m.c.config.Policy.TwoDeliveriesLeft(message.DeliveryCount) {
		return nil
	}
	return m.set(ctx, *message.SequenceNumber)
}

// passed reports whether the marked message left the session without this worker settling it.
func (m *sessionMark) passed(message *azservicebus.ReceivedMessage) bool {
	return m.marked() != 0 && *message.SequenceNumber > m.state.Sequence
}

// stopped reads the session state and reports whether the session must wait.
func (m *sessionMark) stopped(ctx context.Context) (bool, error) {
	if m == nil {
		return false, nil
	}

	ctx, cancel := context.WithTimeout(ctx, 2*receiver.AttemptTimeout)
	defer cancel()

	state, err := supervise.Call(ctx, m.c.config.Pool, supervise.Grace, m.read, nil)
	if err != nil {
		return false, err
	}

	m.state = state
	if m.marked() == 0 {
		return m.stops() && state.foreign, nil
	}

	if active, err := m.foundBy(ctx, m.peekActive); active || err != nil {
		return false, err
	}
	if dead, err := m.foundBy(ctx, m.acceptor.PeekDeadLetters); dead || err != nil {
		return dead, err
	}
	if err := m.set(ctx, 0); err != nil {
		return false, err
	}

	m.c.engine.Observe(Event{
		Kind:           EventSessionResumed,
		SequenceNumber: state.Sequence,
		Session:        m.receiver.SessionID(),
	})
	return false, nil
}

type peekFunc func(context.Context, int, *azservicebus.PeekMessagesOptions) ([]*azservicebus.ReceivedMessage, error)

// foundBy reports whether peek finds the marked message.
func (m *sessionMark) foundBy(ctx context.Context, peek peekFunc) (bool, error) {
	sequence := m.state.Sequence
	call := func(ctx context.Context) ([]*azservicebus.ReceivedMessage, error) {
		return peek(ctx, 1, &azservicebus.PeekMessagesOptions{FromSequenceNumber: &sequence})
	}

	found, err := supervise.Call(ctx, m.c.config.Pool, supervise.Grace, call, nil)
	if err != nil {
		return false, fmt.Errorf("peek message %d of the session: %w", sequence, err)
	}
	return withSequence(found, sequence) != nil, nil
}

// peekActive omits deferred messages, which the broker does not deliver.
func (m *sessionMark) peekActive(
	ctx context.Context,
	n int,
	o *azservicebus.PeekMessagesOptions,
) ([]*azservicebus.ReceivedMessage, error) {
	found, err := m.receiver.PeekMessages(ctx, n, o)
	return slices.DeleteFunc(found,
		func(r *azservicebus.ReceivedMessage) bool { return r.State != azservicebus.MessageStateActive }), err
}

// holdStopped keeps a stopped session locked until its dead letter is gone. Otherwise the broker
// would keep offering it instead of other sessions.
func (s *session) holdStopped(ctx context.Context) {
	unpark := s.park()
	defer unpark()

	s.c.sessions.stopped.Add(1)
	defer s.c.sessions.stopped.Add(-1)

	s.c.engine.Observe(Event{
		Kind:           EventSessionStopped,
		SequenceNumber: s.mark.marked(),
		Session:        s.receiver.SessionID(),
	})
	for backoff.Sleep(ctx, s.lock.untilRenewal()) && s.lock.renew(ctx) {
		if stopped, err := s.mark.stopped(ctx); err == nil && !stopped {
			return
		}
	}
}
