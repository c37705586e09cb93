package consumer

import (
	"context"
	"errors"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/internal/brokerfault"
	"github.com/orderworker/orderworker/worker/internal/policy"
	"github.com/orderworker/orderworker/worker/internal/receiver"
	"github.com/orderworker/orderworker/worker/internal/supervise"
)

const (
	// firstSettleTimeout limits an attempt that has to connect first. It is generous, because
	// cancelling would restart the connection setup.
	firstSettleTimeout = 15 * time.Second
	// maxSettleTries limits the attempts by lock token, so a permanent failure cannot loop. A
	// completion is retried until the lock expires, so a briefly busy broker does not cause a
	// committed message to be redelivered.
	maxSettleTries = 5
)

// A messageLock is the [lock] of one message outside a session. It outlives the link that delivered
// the message.
type messageLock struct {
	expiry

	c        *Consumer
	token    [16]byte
	received time.Time
	// link is the link that delivered the message. If it is nil, only the lock token can settle.
	link *receiver.Link
}

func (c *Consumer) newMessageLock(m *azservicebus.ReceivedMessage, link *receiver.Link) *messageLock {
	return &messageLock{
		expiry:   newExpiry(c.config.LockDuration, m.LockedUntil),
		c:        c,
		token:    m.LockToken,
		received: time.Now(),
		link:     link,
	}
}

// renew passes a message that has only the lock token, because the client writes the new expiry
// into the message without synchronisation.
func (l *messageLock) renew(ctx context.Context) bool {
	r := l.c.receiver
	link, err := r.Link(ctx)
	if err != nil {
		return false
	}

	start, left := time.Now(), l.left()
	ctx, cancel := context.WithTimeout(ctx, l.renewalTimeout(link.Attached()))
	defer cancel()

	m := &azservicebus.ReceivedMessage{LockToken: l.token}
	err = link.Call(ctx, supervise.Grace,
		func(ctx context.Context, c receiver.Client) error { return c.RenewMessageLock(ctx, m, nil) })
	switch receiver.FaultOf(err) {
	case brokerfault.None:
		link.Succeeded()
		l.renewed(start, m.LockedUntil)
		return true
	case brokerfault.LockLost:
		link.Succeeded()
		l.lose()
		if left > 0 && l.renewals() == 0 {
			r.LostEarly(l.received)
		}
	default:
		// A call that the worker cancelled is no evidence that the link is broken.
		if !errors.Is(ctx.Err(), context.Canceled) {
			r.Failed(link, err)
		}
	}

	return false
}

// keepsOrder is always true, because messages outside a session have no order.
func (*messageLock) keepsOrder(context.Context, int64, policy.Progress) bool { return true }

// settle makes the broker call for an action, and repeats it if it fails. It gives up when the lock
// expires, and continues during a drain.
//
// It first tries once with the original message object on the link that delivered it, which nearly
// always succeeds. If that fails, the link is retired or m is nil, it settles by lock token on the
// current link, because the client cannot settle the original object again.
func (l *messageLock) settle(
	ctx context.Context,
	m *azservicebus.ReceivedMessage,
	action policy.Action,
	note Note,
) Settlement {
	until := time.Now().Add(l.c.settleTime(&l.expiry))
	ambiguous := false
	if l.link != nil && m != nil && l.c.receiver.Uses(l.link) {
		err := settleOnce(ctx, l.link, m, action, note, min(time.Until(until), receiver.AttemptTimeout))
		switch fault := receiver.FaultOf(err); fault {
		case brokerfault.None:
			return Confirmed
		case brokerfault.LockLost:
			return LockLost
		default:
			ambiguous = true
			if maybeOversized(fault) {
				note = note.reducedFor(action)
			}
		}
	}

	ctx, cancel := context.WithDeadline(ctx, until)
	defer cancel()

	return l.settleByToken(ctx, action, note, ambiguous)
}

// settleByToken settles over the management link. ambiguous is true if an earlier try may have
// taken effect. A lost lock then proves nothing, because a settled message has no lock either.
func (l *messageLock) settleByToken(ctx context.Context, action policy.Action, note Note, ambiguous bool) Settlement {
	pause := backoff.Policy{Base: 200 * time.Millisecond, Max: 5 * time.Second}

	for try := 0; action == policy.Complete || try < maxSettleTries; try++ {
		if try > 0 && !backoff.Sleep(ctx, pause.Wait(try)) {
			break
		}

		link, err := l.c.receiver.Link(ctx)
		if errors.Is(err, receiver.ErrClosed) {
			break
		}
		if err != nil {
			continue
		}

		timeout := receiver.AttemptTimeout
		if !link.Attached() {
			timeout = firstSettleTimeout
		}

		err = settleOnce(ctx, link, &azservicebus.ReceivedMessage{LockToken: l.token}, action, note, timeout)
		switch receiver.FaultOf(err) {
		case brokerfault.None:
			link.Succeeded()
			return Confirmed
		case brokerfault.LockLost:
			link.Succeeded()
			if ambiguous {
				return Unconfirmed
			}
			return LockLost
		default:
			ambiguous = true
			note = note.reducedFor(action)
			if ctx.Err() == nil {
				l.c.receiver.Failed(link, err)
			}
		}
	}

	return Unconfirmed
}

// reducedFor returns the smallest note that an action can carry. No worker would recognise a
// message that was deferred without its note.
func (n Note) reducedFor(action policy.Action) Note {
	if action == policy.Defer {
		return n
	}
	return n.Bare()
}

// maybeOversized reports whether an error may be due to an oversized note rather than the link.
func maybeOversized(f brokerfault.Fault) bool {
	return f == brokerfault.TooLarge || f == brokerfault.Quota || f == brokerfault.Unknown
}
