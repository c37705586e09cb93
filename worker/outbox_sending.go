package worker

import (
	"context"

	"github.com/orderworker/orderworker/internal/backoff"
)

// A sending sends the outbox of one message after its last pass. The relay sends eventually what it
// leaves. It belongs to one goroutine.
type sending struct {
	outboxes *outboxes

	// sent holds messages that were sent but not yet marked as sent, and unsent why some were not.
	sent   *Unsent
	unsent error
}

// send sends the outbox that res has committed or found for c, and sets s.unsent if part of it
// remains. A session, which must keep its order, then calls send again. replyTo is the message's.
func (s *sending) send(ctx context.Context, c *Commit, replyTo string, res *result) {
	var u *Unsent
	var err error
	if s.unsent == nil {
		u, err = s.firstOutbox(ctx, c, replyTo, res)
		if u != nil {
			err = s.outboxes.send(ctx, u.replaying(replyTo))
		}
	} else {
		u, err = s.resend(ctx, c, replyTo)
	}

	s.unsent = err
	if err == nil {
		s.sent = u
	}
}

// firstOutbox returns the outbox for the first call of send, or nil.
func (s *sending) firstOutbox(ctx context.Context, c *Commit, replyTo string, res *result) (*Unsent, error) {
	if res.judgement != Duplicate {
		return s.outboxes.toSend(ctx, c, replyTo, res)
	}

	// The delivery that committed a young outbox is probably still sending it. If that cannot be
	// confirmed, another copy is better than a missing reply.
	u := res.replay
	for wait := headStart / 16; u != nil && u.young() && wait < headStart; wait *= 2 {
		if !backoff.Sleep(ctx, wait) {
			return nil, context.Cause(ctx)
		}

		current, err := s.outboxes.toSend(ctx, c, replyTo, res)
		if err == nil {
			u = current
		}
	}
	return u, nil
}

// resend retries from the store, because a relay or an operator may have sent or discarded the
// outbox meanwhile. It takes the outbox up as a relay does, so that only one of them sends.
func (s *sending) resend(ctx context.Context, c *Commit, replyTo string) (*Unsent, error) {
	u, err := s.outboxes.pending(ctx, *c, replyTo)
	switch {
	case u == nil || u.Replayed:
		return nil, err
	case u.Attempts > 0 && u.Idle < headStart:
		return nil, s.unsent
	}
	if err := s.outboxes.dispatcher.Blocked(u.destinations()); err != nil {
		return nil, err
	}

	taken, err := s.outboxes.takeUp(ctx, *u)
	if err != nil {
		return nil, err
	}
	return &taken, s.outboxes.send(ctx, taken)
}

// markSent records in the store what was sent. Until then the relay may send it again.
func (s *sending) markSent(ctx context.Context) error { return s.outboxes.markSent(ctx, s.sent) }
