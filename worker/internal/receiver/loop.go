package receiver

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/internal/brokerfault"
	"github.com/orderworker/orderworker/worker/internal/supervise"
)

// maxReceiveFailures is how many consecutive receive calls may fail or return early and empty
// before the failure counts as persistent.
const maxReceiveFailures = 2

// A receiveOutcome is how a receive call ended.
type receiveOutcome int

const (
	receivedSome  receiveOutcome = iota // messages arrived
	timedOut                            // no message arrived within the timeout
	returnedEarly                       // no message and no error, before the timeout
	interrupted                         // the receiver cancelled the call
	receiveFailed                       // the call failed, panicked or hung
)

// Run receives until ctx is done and passes each batch to start immediately. It never requests more
// than there is room for. Messages that were in transit on a closed link are passed to start from
// another goroutine.
func (r *Receiver) Run(ctx context.Context, start func([]*azservicebus.ReceivedMessage, *Link)) {
	defer r.withdrawCredit()

	failures := 0
	r.start = start
	r.contacted = time.Now()

	for ctx.Err() == nil {
		if r.hasExcessCredit() {
			r.withdrawCredit()
		}

		n, _ := r.room()
		if n <= 0 && !r.idle(ctx) {
			continue
		}

		l, err := r.Link(ctx)
		if err == nil {
			err = r.prepare(ctx, l)
		}
		if err == nil && (n <= 0 || !r.registered) {
			failures = 0
			continue // this was only a reachability check
		}

		begun, outcome := time.Now(), receiveFailed
		if err == nil {
			// prepare may have found an undecodable message since n was chosen.
			outcome, err = r.receive(ctx, l, r.limitWhileSingly(n))
		}

		switch outcome {
		case receivedSome:
			failures = 0
			r.recheck = false
			r.silence = silenceState{}
			r.config.Notify(Notice{Kind: Arrived})
			continue
		case timedOut:
			failures = 0
			r.checkSilence(ctx, l)
			continue
		case interrupted:
			continue
		case returnedEarly:
			if r.linkLost(begun) {
				failures = 0
			}
		}

		failures = r.handleFailure(ctx, l, failures, err)
	}
}

// hasExcessCredit reports whether the broker has link credit that was issued to receive ahead, and
// for which there is no room any more.
func (r *Receiver) hasExcessCredit() bool {
	if r.last == nil {
		return false
	}

	credit := r.last.outstanding()
	return credit > r.config.Concurrency && credit > r.config.Room()
}

// room returns how many messages may be requested. If only low bandwidth prevents a request, wait
// is the delay until the next.
func (r *Receiver) room() (n int, wait time.Duration) {
	return r.batches.room(r.limitWhileSingly(min(r.config.Room(), maxReceive)), r.config.InFlight(), time.Now())
}

// limitWhileSingly limits a batch to one message while an undecodable one may be in the queue.
//
// A single slot always receives singly, because it keeps the queue's order. Suppose that a call for
// three messages returns with one. If paid arrives before the next call, the client releases it, and
// shipped overtakes it on the credit that is left.
func (r *Receiver) limitWhileSingly(n int) int {
	if r.config.Concurrency == 1 || time.Now().Before(r.singlyUntil) {
		return min(n, 1)
	}
	return n
}

// singlyFor is how long messages are received singly: until the lock of the undecodable message has
// expired, with time to reconnect even if locks are short.
func (r *Receiver) singlyFor() time.Duration { return max(2*r.config.LockDuration, time.Minute) }

// idle waits for capacity. It returns true after a long wait, because without receive calls the
// broker's reachability must be checked separately. Outstanding credit would deliver messages to
// the idle receiver, which releases them one by one, so it is withdrawn.
func (r *Receiver) idle(ctx context.Context) (overdue bool) {
	r.withdrawCredit()
	changed := r.config.Changed()
	n, wait := r.room()
	if n > 0 {
		return false
	}

	silence := time.Until(r.contacted.Add(r.config.Silence))
	timer := time.NewTimer(silence)
	if wait > 0 {
		timer.Reset(min(wait, silence))
	}
	defer timer.Stop()

	select {
	case <-timer.C:
		return wait == 0 || wait >= silence
	case <-ctx.Done():
	case <-r.config.Freed:
	case <-changed:
	}

	return false
}

// prepare attaches the links before a receive call by peeking. The receive call could attach them,
// but that is indistinguishable from waiting for a message and would block lock renewals. It also
// peeks periodically on attached links: while no lock needs renewal, nothing else detects a broken
// management link, on which the client busy-loops.
func (r *Receiver) prepare(ctx context.Context, l *Link) error {
	wasAttached := l.attached.Load()
	peekDue := r.peekFirst || r.peekFailure.suspensionOver() || time.Since(l.contacted) >= r.config.Silence
	if wasAttached && !peekDue && r.registered {
		return nil
	}

	err := r.reportIfSlow(func() error {
		err := r.contact(ctx, l)
		if err != nil && wasAttached && FaultOf(err) != brokerfault.Canceled {
			err = r.contact(ctx, l)
		}
		return err
	})

	switch {
	case ctx.Err() != nil:
		return nil // shutting down
	case err == nil:
		r.registered = r.registered || r.config.Register(ctx)
		r.reached(l)
	case wasAttached:
		r.replace(l, ReplacedNoAnswer, err)
	}

	return err
}

// handleFailure handles a failed or stuck receive call, backs off if needed, and returns the
// updated count of consecutive failures.
func (r *Receiver) handleFailure(ctx context.Context, l *Link, failures int, err error) int {
	fault := FaultOf(err)
	if fault == brokerfault.Panic {
		// The message that caused the panic is now locked, so the next call gets another one and
		// needs no long backoff.
		r.receiveSingly(err)
		failures = min(failures, 1)
	}

	failures++
	r.replaceIfBroken(l, failures, fault, err)
	if fault != brokerfault.None || failures >= maxReceiveFailures { // an occasional lost link is normal
		backoff.Sleep(ctx, Backoff().Wait(failures-1))
	}

	return failures
}

// receiveSingly switches to receiving one message at a time, so that a message that panics the
// client does not cost the rest of its batch a delivery. That message returns each time its lock
// expires, until the broker dead-letters it.
func (r *Receiver) receiveSingly(err error) {
	r.singlyUntil = time.Now().Add(r.singlyFor())
	r.peekFailure.earlierSinglyUntil = r.singlyUntil // a successful peek must not end this
	r.config.Notify(Notice{Kind: Panicked, Reason: ReplacedPanic, Detail: brokerfault.Panic.Advice(), Err: err})
}

// replaceIfBroken retires a link that is unlikely to recover, and sends a notice if the broker is
// unavailable.
func (r *Receiver) replaceIfBroken(l *Link, failures int, fault brokerfault.Fault, err error) {
	switch {
	case fault == brokerfault.Panic:
		r.replace(l, ReplacedPanic, err)
		return
	case fault == brokerfault.Stuck:
		r.replace(l, ReplacedStuck, err)
	case failures >= maxReceiveFailures:
		r.replace(l, ReplacedFailing, err)
	}

	if fault != brokerfault.None || failures > maxReceiveFailures {
		if fault == brokerfault.None {
			fault = brokerfault.Connection
		}
		r.config.Notify(Notice{Kind: Unreachable, Detail: brokerfault.Explain(fault, err)})
	}
}

const (
	// maxReceive is the most messages that the client accepts a call for.
	maxReceive = 5000
	// batchWindow is how long the client collects further messages after the first. A longer window
	// fills batches better under light load, but adds latency.
	batchWindow = 2 * time.Millisecond
	// reviewEvery is how often a call that issued no credit checks whether there is room for more.
	reviewEvery = time.Second
)

// receive requests n messages and dispatches those that arrive.
func (r *Receiver) receive(ctx context.Context, l *Link, n int) (receiveOutcome, error) {
	if ctx.Err() != nil {
		return interrupted, nil // even a cancelled call would issue credit
	}

	// Replicas fall silent together. Jitter keeps their peeks out of the same second.
	timeout := r.config.Silence - rand.N(r.config.Silence/3+1)
	if r.recheck {
		timeout = min(recheckAfter, timeout)
	}

	r.last = l
	if l.outstanding() == 0 {
		l.requested = time.Now()
	}

	rctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()

	// If a message was lost in transit, the client still counts its credit as outstanding, and a
	// call for no more than that gets nothing. So such a call ends once there is room for more.
	var review <-chan time.Time
	if n <= l.outstanding() {
		review = time.Tick(reviewEvery)
	}

	done := make(chan struct{})
	var watcher sync.WaitGroup
	watcher.Go(func() { r.interrupt(ctx, rctx, l, n, review, done, cancel) })
	defer watcher.Wait()
	defer close(done)

	messages, err := r.call(rctx, l, n)
	switch {
	case len(messages) > 0:
		l.attached.Store(true)
		// A redelivered message may have shared a batch with an undecodable one. That is the only
		// sign of a link lost partway through a batch.
		redelivered := slices.ContainsFunc(messages,
			func(m *azservicebus.ReceivedMessage) bool { return m.DeliveryCount > 1 })
		r.peekFirst = redelivered && time.Since(l.contacted) > r.config.LockDuration/4
		return receivedSome, nil
	case FaultOf(err) == brokerfault.Stuck, FaultOf(err) == brokerfault.Panic:
		return receiveFailed, err
	case rctx.Err() == context.DeadlineExceeded:
		return timedOut, nil
	case rctx.Err() != nil:
		return interrupted, nil
	case err != nil:
		return receiveFailed, err
	}

	// The links are lost or the receiver is broken. Replace the client, at the cost of one
	// connection, instead of letting it reattach: concurrent recoveries leak a set of links,
	// earlier messages can no longer be settled through their original objects anyway, and a broken
	// receiver busy-loops between calls.
	r.replace(l, ReplacedLost, nil)
	return returnedEarly, nil
}

// call makes one receive call for n messages, and starts those that arrive.
func (r *Receiver) call(ctx context.Context, l *Link, n int) ([]*azservicebus.ReceivedMessage, error) {
	call := func(ctx context.Context) ([]*azservicebus.ReceivedMessage, error) {
		l.calls.Add(1)
		defer l.calls.Add(-1)

		// A retired link may already be closing, and the client would block this call until it has.
		if supervise.Closed(l.retired) {
			<-ctx.Done()
			return nil, ctx.Err()
		}

		// A call that fails leaves no credit: asking for it again would reconnect and issue more.
		credit := max(n, int(l.credit.Swap(0)))
		options := &azservicebus.ReceiveMessagesOptions{TimeAfterFirstMessage: batchWindow}
		messages, err := l.client.ReceiveMessages(ctx, n, options)
		if len(messages) > 0 || ctx.Err() != nil {
			l.credit.Store(int64(credit - len(messages)))
		}
		return messages, err
	}
	late := func(messages []*azservicebus.ReceivedMessage, _ error) { r.config.Late(messages) }
	messages, err := supervise.Call(ctx, r.config.Pool, r.config.Stuck, call, late)

	r.measureBatch(messages, l)
	r.start(messages, l)

	return messages, err
}

// interrupt cancels a receive call on shutdown, when the link is retired, or when capacity drops
// below the number requested or, at a review, has risen above it. It returns when done is closed.
func (r *Receiver) interrupt(
	ctx, rctx context.Context,
	l *Link,
	n int,
	review <-chan time.Time,
	done <-chan struct{},
	cancel context.CancelFunc,
) {
	for {
		changed := r.config.Changed()
		if r.config.Room() < n && rctx.Err() == nil {
			cancel()
			return
		}

		select {
		case <-done:
			return
		case <-l.retired:
			cancel()
			return
		case <-changed:
		case <-review:
			if room, _ := r.room(); room > n {
				cancel()
				return
			}
		case <-ctx.Done():
			cancel()
			return
		}
	}
}
