package consumer

import (
	"context"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/brokerfault"
	"github.com/orderworker/orderworker/worker/internal/policy"
	"github.com/orderworker/orderworker/worker/internal/receiver"
	"github.com/orderworker/orderworker/worker/internal/supervise"
)

// maxNotedBody is the body size above which a full note might exceed the message size limit.
const maxNotedBody = 128 << 10

// A sessionLock is the [lock] that the messages of a session share, and its only renewer. It makes
// one renewal at a time, because the SDK writes the new expiry into the receiver without
// synchronisation.
type sessionLock struct {
	expiry

	c    *Consumer
	link *receiver.Link
	mark *sessionMark
	// calling is a mutex whose wait can be cancelled. It is held until the SDK returns, which may
	// be after its caller has given up.
	calling chan struct{}
}

func (c *Consumer) newSessionLock(r SessionReceiver, mark *sessionMark) *sessionLock {
	// Accepting has attached the link. Unless told so, it would serialise the completions.
	link := receiver.NewLink(r, c.config.Pool)
	link.Succeeded()

	return &sessionLock{
		expiry:  newExpiry(c.config.LockDuration, new(r.LockedUntil())),
		c:       c,
		link:    link,
		mark:    mark,
		calling: make(chan struct{}, 1),
	}
}

// renew reports whether the lock was renewed, by this call or by one that was already in flight.
func (l *sessionLock) renew(ctx context.Context) bool {
	seen := l.renewals()
	if !l.awaitCall(ctx) {
		return false
	}
	if l.renewals() > seen {
		<-l.calling
		return true
	}

	ctx, cancel := context.WithTimeout(ctx, l.renewalTimeout(true))
	defer cancel()

	start := time.Now()
	err := l.link.Call(ctx, supervise.Grace, func(ctx context.Context, c receiver.Client) error {
		defer func() { <-l.calling }()

		var m azservicebus.ReceivedMessage
		err := c.RenewMessageLock(ctx, &m, nil)
		if err == nil {
			l.renewed(start, m.LockedUntil)
		}
		return err
	})
	if receiver.FaultOf(err) == brokerfault.LockLost {
		l.lose()
	}
	return err == nil
}

// awaitCall locks calling. It waits no longer than a call that respects its timeout takes.
func (l *sessionLock) awaitCall(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, receiver.AttemptTimeout+supervise.Grace)
	defer cancel()

	select {
	case l.calling <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// pauseCalls waits briefly for a call in flight, and holds off others, so that the session can be
// closed. Suppose that a shutdown cancels a renewal just before its frame is written. go-amqp 1.7
// then hands the credit back to the link, and waits forever if closing has ended that link first.
func (l *sessionLock) pauseCalls() (resume func()) {
	ctx, cancel := context.WithTimeout(context.Background(), supervise.Grace)
	defer cancel()

	if !l.awaitCall(ctx) {
		return func() {}
	}
	return func() { <-l.calling }
}

// keepsOrder checks by a peek that a message which may have been overtaken is still in the session.
// Suppose that replica A loses its connection, and B accepts the session, completes the message and
// closes the session. A's SDK then locks the session again, so a renewal would succeed although the
// message is gone.
func (l *sessionLock) keepsOrder(ctx context.Context, sequence int64, p policy.Progress) bool {
	if !p.MayBeOvertaken() {
		return true
	}

	found, err := l.peek(ctx, sequence)
	if err != nil {
		return l.renew(ctx)
	}
	return withSequence(found, sequence) != nil
}

// peek holds calling, because the SDK also writes the expiry when it locks the session again.
func (l *sessionLock) peek(ctx context.Context, sequence int64) ([]*azservicebus.ReceivedMessage, error) {
	if !l.awaitCall(ctx) {
		return nil, supervise.ErrStuck
	}

	ctx, cancel := context.WithTimeout(ctx, l.renewalTimeout(true))
	defer cancel()

	result := make(chan []*azservicebus.ReceivedMessage, 1)
	err := l.link.Call(ctx, supervise.Grace, func(ctx context.Context, c receiver.Client) error {
		defer func() { <-l.calling }()

		found, err := c.PeekMessages(ctx, 1, &azservicebus.PeekMessagesOptions{FromSequenceNumber: &sequence})
		result <- found
		return err
	})
	if err != nil {
		return nil, err
	}
	return <-result, nil
}

// settle tries once: the SDK does not settle a message twice, and no other receiver can. The next
// delivery resolves any doubt.
func (l *sessionLock) settle(
	ctx context.Context,
	m *azservicebus.ReceivedMessage,
	action policy.Action,
	note Note,
) Settlement {
	if l.left() == 0 {
		return LockLost
	}
	if action == policy.DeadLetter && l.mark.set(ctx, SequenceOf(m)) != nil {
		return Unconfirmed
	}

	if len(m.Body) > maxNotedBody {
		note = note.Bare()
	}
	if action == policy.DeadLetter && l.mark.stops() && note.Properties != nil {
		note.Properties[PropertyStopsSession] = "true"
	}

	err := settleOnce(ctx, l.link, m, action, note, min(l.c.settleTime(&l.expiry), receiver.AttemptTimeout))
	switch receiver.FaultOf(err) {
	case brokerfault.None:
		return Confirmed
	case brokerfault.LockLost:
		return LockLost
	}
	return Unconfirmed
}
