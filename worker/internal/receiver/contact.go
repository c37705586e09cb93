package receiver

import (
	"context"
	"fmt"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/brokerfault"
)

// slowAfter is how long attaching the links may take before the worker reports not ready. The
// call continues, because the client retries automatically and cancelling would restart it.
const slowAfter = 8 * time.Second

// reportIfSlow makes a broker call and sends a notice if it is slow.
func (r *Receiver) reportIfSlow(f func() error) error {
	reported := make(chan struct{})
	timer := time.AfterFunc(slowAfter, func() {
		defer close(reported)
		r.config.Notify(Notice{
			Kind:   Unreachable,
			Detail: fmt.Sprintf("no response for %v: %s", slowAfter, brokerfault.Connection.Advice()),
		})
	})

	err := f()
	if !timer.Stop() {
		<-reported // so that Unreachable cannot arrive after the caller's Reachable
	}
	return err
}

// contact peeks at the queue, the cheapest call that attaches the links and proves reachability. If
// that fails, it renews a nonexistent lock, which a reachable queue reports as lost.
func (r *Receiver) contact(ctx context.Context, l *Link) error {
	if r.peekFailure.suspended() || r.batches.lowBandwidth() {
		return r.ping(ctx, l)
	}

	if (r.peekFirst || r.peekFailure.suspensionOver()) && !l.attached.Load() {
		// Once the links are attached, the next peek is quick.
		if err := r.ping(ctx, l); err != nil {
			return err
		}
		l.attached.Store(true)
	}

	n := 1
	if r.peekFirst {
		r.peekFirst = false
		n = peekPage
	}

	_, err := r.peek(ctx, l, 0, n)
	switch FaultOf(err) {
	case brokerfault.None, brokerfault.Panic: // the client can only panic on a message it has received
		// A single failure was a false alarm, so stop receiving singly on its account.
		if r.peekFailure.count == 1 {
			r.singlyUntil = r.peekFailure.earlierSinglyUntil
		}
		r.peekFailure = peekFailure{}
		return nil
	case brokerfault.Canceled:
		// The peek may have met an undecodable message. Leftover credit would draw that message
		// and its neighbours again, so check on a new link.
		if n > 1 && r.discardCredit() {
			r.peekFirst = true
			return nil
		}
		if ctx.Err() == nil && r.ping(ctx, l) == nil {
			r.unreadable()
			return nil
		}
	}

	return err
}

// ping checks that the queue is reachable without transferring a message. It renews a nonexistent
// lock, so "lock lost" is the healthy response.
func (r *Receiver) ping(ctx context.Context, l *Link) error {
	timeout := peekTimeout
	if l.attached.Load() {
		timeout = pingTimeout
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	m := &azservicebus.ReceivedMessage{LockToken: [16]byte{15: 1}}
	err := l.Call(ctx, r.config.Stuck,
		func(ctx context.Context, c Client) error { return c.RenewMessageLock(ctx, m, nil) })
	if FaultOf(err) == brokerfault.LockLost {
		return nil
	}
	return err
}

// reached records that the queue is reachable.
func (r *Receiver) reached(l *Link) {
	l.attached.Store(true)
	l.contacted = time.Now()
	r.contacted = l.contacted
	r.config.Notify(Notice{Kind: Reachable})
}

const (
	// peekSuspension is how long peeking is suspended after it fails on a reachable queue.
	// firstPeekSuspension applies to the first failure, since the broker may have recovered between
	// the peek and the reachability check.
	peekSuspension      = 10 * time.Minute
	firstPeekSuspension = 15 * time.Second
	// pingTimeout limits the reachability check after a failed peek. An undecodable message drops
	// the client's connection, and it waits up to 5.2 s before reconnecting.
	pingTimeout = 8 * time.Second
	// flapLifetime is the link lifetime up to which a loss is attributed to a flapping broker
	// rather than to a message.
	flapLifetime = 5 * time.Second
)

// peekFailure records that peeking fails on a reachable queue, so silence proves nothing. Known
// causes are messages with property types that the client cannot decode, and some partitioned
// queues.
type peekFailure struct {
	count int // consecutive failed peeks
	until time.Time
	// earlierSinglyUntil is how long messages are received singly for another reason. It still
	// applies if this failure turns out to be a false alarm.
	earlierSinglyUntil time.Time
}

// suspended reports whether peeking is suspended, and suspensionOver whether it was until now.
func (b peekFailure) suspended() bool      { return time.Now().Before(b.until) }
func (b peekFailure) suspensionOver() bool { return b.count > 0 && !b.suspended() }

// unreadable records that peeking fails on a reachable queue. A message that breaks a peek also
// breaks a receive: the client loses its connection and the rest of the batch.
func (r *Receiver) unreadable() {
	r.peekFailure.count++
	if r.peekFailure.count == 1 {
		r.peekFailure.earlierSinglyUntil = r.singlyUntil
	}

	now := time.Now()
	r.singlyUntil = now.Add(r.singlyFor())
	if r.peekFailure.count == 1 {
		r.peekFailure.until = now.Add(firstPeekSuspension)
		return
	}

	r.peekFailure.until = now.Add(peekSuspension)
	if r.peekFailure.count > 2 {
		return
	}

	r.config.Notify(Notice{
		Kind: Unreadable,
		Detail: "the queue is reachable but peeking fails. Usually a message has a decimal or char property, which " +
			"the Service Bus client cannot decode. Messages are received one at a time until the broker " +
			"dead-letters it. Have the sender use strings for those properties",
	})
}

// linkLost records that a receive call lost its link before any message arrived. That is usually
// routine, but may be due to an undecodable message, so a peek precedes the next call. It reports
// whether such a message is already known, in which case the broker is not at fault.
func (r *Receiver) linkLost(begun time.Time) bool {
	r.peekFirst = true
	if r.peekFailure.count == 0 {
		return false
	}

	now := time.Now()
	r.singlyUntil = now.Add(r.singlyFor())
	return now.Sub(begun) > flapLifetime
}
