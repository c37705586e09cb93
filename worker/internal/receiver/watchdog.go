package receiver

import (
	"context"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/internal/brokerfault"
)

const (
	// peekTimeout limits a peek that has to connect first.
	peekTimeout = 20 * time.Second
	// recheckAfter is the receive timeout after a peek has found a waiting message.
	recheckAfter = 5 * time.Second
	// waitingAfter is how long every peek must show waiting messages before the receiver is
	// replaced. A shorter wait more likely means a slow handler on another replica.
	waitingAfter = time.Minute
	// peekPage and peekPages limit a search, because messages may be large.
	peekPage  = 10
	peekPages = 5
)

// A peekResult is the result of one scan of the queue.
type peekResult struct {
	// failed is true if the peek failed twice.
	failed bool
	// waiting is the sequence number of the first active message that this worker does not hold, or
	// 0.
	waiting int64
	// deliveries is that message's delivery count, as reported by the broker.
	deliveries uint32
}

// silenceState holds the watchdog's observations since a message last arrived.
type silenceState struct {
	sequence   int64     // the waiting message
	deliveries uint32    // its delivery count
	since      time.Time // when it was first seen with that count
	replaced   int       // number of replacements so far
	next       time.Time // earliest time of the next replacement
}

// A silenceAction is the watchdog's response to a silent receiver.
type silenceAction struct {
	replace     string // the reason to replace the receiver, or ""
	stalled     bool   // the queue has messages but none arrives
	unreachable bool   // the broker does not respond
}

// assess adds a peekResult, confirmed by a second peek, to the observations. It is a pure function.
// A waiting message may be locked by another replica, so it only triggers a cheap receiver
// replacement, at growing intervals. A stall is proven when a message waits longer than any replica
// may hold it. A message whose delivery count rose has reached a receiver.
func (s silenceState) assess(now time.Time, seen peekResult, stalledAfter time.Duration) (silenceState, silenceAction) {
	if seen.failed {
		return s, silenceAction{unreachable: true, replace: ReplacedNoAnswer}
	}
	if seen.waiting == 0 {
		return silenceState{}, silenceAction{}
	}
	if s.sequence != seen.waiting || s.deliveries != seen.deliveries {
		if s.sequence == 0 {
			s.next = now.Add(waitingAfter)
		}
		s.sequence = seen.waiting
		s.deliveries = seen.deliveries
		s.since = now
	}

	f := silenceAction{stalled: now.Sub(s.since) >= stalledAfter}
	if !now.Before(s.next) {
		f.replace = ReplacedSilent
		s.next = now.Add(backoff.Policy{Base: time.Minute, Max: 15 * time.Minute}.Bound(s.replaced))
		s.replaced++
	}

	return s, f
}

// checkSilence peeks at the queue after an empty receive call, to detect a stalled receiver. It
// runs on the receive goroutine between calls, because a concurrent receive could block the peek.
// Every client call has an externally enforced timeout, so that goroutine cannot hang.
func (r *Receiver) checkSilence(ctx context.Context, l *Link) {
	if r.peekFailure.suspended() {
		return
	}

	var seen peekResult
	pingErr := r.reportIfSlow(func() error {
		seen = r.scan(ctx, l)
		if seen.failed {
			seen = r.scan(ctx, l)
		}
		if !seen.failed || ctx.Err() != nil || !r.Uses(l) {
			return nil
		}
		return r.ping(ctx, l)
	})
	if ctx.Err() != nil || !r.Uses(l) {
		return
	}

	if seen.failed && pingErr == nil {
		r.unreadable()
		r.reached(l)
		return
	}
	if seen.waiting != 0 && !r.recheck {
		r.recheck = true // it may have just been enqueued, so try a short receive call first
		return
	}

	r.recheck = false
	s, f := r.silence.assess(time.Now(), seen, r.stalledAfter(seen))
	r.silence = s
	switch {
	case f.unreachable:
		r.config.Notify(Notice{
			Kind:   Unreachable,
			Detail: "cannot peek at the queue: " + brokerfault.Connection.Advice(),
		})
	case f.stalled:
		r.config.Notify(Notice{
			Kind: Stalled,
			Detail: "the queue has messages but this worker receives none, even after reconnecting. " +
				"Check the health of the Service Bus namespace. If other replicas are receiving, restart this one",
		})
	case seen.waiting == 0:
		r.config.Notify(Notice{Kind: NoneWaiting})
	}

	if !f.unreachable {
		r.reached(l)
	}
	if f.replace != "" {
		r.replace(l, f.replace, nil)
	}
}

// stalledAfter returns how long a message may wait before the receiver counts as stalled. It
// includes the time for which another replica may hold the message for a retry.
func (r *Receiver) stalledAfter(seen peekResult) time.Duration {
	return r.config.NotReceiving + r.config.HoldFor(seen.deliveries)
}

// scan peeks the first page of the queue. If that shows nothing, it goes on from where the previous
// scan ended, so that no number of deferred, scheduled or held messages hides a waiting one.
func (r *Receiver) scan(ctx context.Context, l *Link) peekResult {
	var head cursor
	if seen, over := r.search(ctx, l, &head, 1); over {
		return seen
	}

	r.depth.next = max(r.depth.next, head.next)
	seen, _ := r.search(ctx, l, &r.depth, peekPages)
	return seen
}

// search advances c by up to a number of pages, and reports whether that was conclusive. A message
// that panics the client counts as waiting.
func (r *Receiver) search(ctx context.Context, l *Link, c *cursor, pages int) (seen peekResult, over bool) {
	for n := 0; n < pages && !over; n++ {
		page, err := r.peek(ctx, l, c.next, peekPage)
		switch {
		case FaultOf(err) == brokerfault.Panic:
			return peekResult{waiting: c.next + 1}, true
		case err != nil:
			return peekResult{failed: true}, true
		}
		seen, over = c.advance(page, r.config.Has)
	}
	return seen, over
}

// peek returns up to n messages without locking them.
func (r *Receiver) peek(
	ctx context.Context,
	l *Link,
	from int64,
	n int,
) (page []*azservicebus.ReceivedMessage, err error) {
	timeout := peekTimeout
	if l.attached.Load() {
		timeout = AttemptTimeout
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	got := make(chan []*azservicebus.ReceivedMessage, 1)
	err = l.Call(ctx, r.config.Stuck, func(ctx context.Context, c Client) error {
		page, err := c.PeekMessages(ctx, n, &azservicebus.PeekMessagesOptions{FromSequenceNumber: &from})
		got <- page
		return err
	})
	if err != nil {
		return nil, err
	}

	page = <-got
	if r.config.Peeked != nil {
		r.config.Peeked(page)
	}
	return page, nil
}
