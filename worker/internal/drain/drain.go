// Package drain tells work how far a graceful stop has come, so that no external call begins that
// the drain timeout would cut off. Such a call would be in doubt, and might need an operator.
//
// During a drain:
//
//   - A message or request that needs a claim and has not begun does not begin; see [Drain.Begun].
//     The message is abandoned, which costs a delivery except in a session. The request gets 503.
//   - A waiting message that needs no claim, or is close to its last delivery or its expiry, begins
//     only in the first half of the timeout; see [Drain.Halfway].
//   - So does the next Once step of a running handler. Otherwise the next delivery or retry
//     continues after the completed steps.
//   - A claim whose commit or release the store does not accept is written again until the timeout,
//     because only this process knows what its calls did; see [Drain.Retry]. That holds while the
//     circuit breaker is open, and after the message's lock is lost or the request is answered.
//
// Every call thus has at least half the timeout. A step that contains other steps counts as one
// call, and so does a claimed handler without Once.
//
// A worker has one drain, and so has each server that worker.Serve runs. Other requests are not
// held back: their caller has to wait for them, and Committer.Close retries their claims briefly.
package drain

import (
	"context"
	"sync"
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
)

// RetryEvery is the pause between attempts to store a claim's result. It is short, because another
// replica may take the claim over as soon as the store is back.
const RetryEvery = time.Second / 2

// A Drain is the graceful stop of a worker or a server. A nil Drain never begins. It is safe for
// concurrent use.
type Drain struct {
	begun   chan struct{}
	halfway chan struct{}
	over    context.Context //nolint:containedctx // a signal for context.AfterFunc, not a request scope
	end     context.CancelFunc

	mu       sync.Mutex
	retrying int           // calls of Retry that have not finished
	idle     chan struct{} // closed when the last of them does
}

// New returns a drain that has not begun.
func New() *Drain {
	d := &Drain{begun: make(chan struct{}), halfway: make(chan struct{})}
	d.over, d.end = context.WithCancel(context.Background())
	return d
}

// Begin starts a drain that may last for timeout. It may be called only once.
func (d *Drain) Begin(timeout time.Duration) {
	close(d.begun)
	time.AfterFunc(timeout/2, func() { close(d.halfway) })
	time.AfterFunc(timeout, d.end)
}

// End gives up what is still retried, whether or not the drain has begun.
func (d *Drain) End() { d.end() }

// Begun returns a channel that is closed by [Drain.Begin].
func (d *Drain) Begun() <-chan struct{} {
	if d == nil {
		return nil
	}
	return d.begun
}

// Halfway returns a channel that is closed once no run or step may begin.
func (d *Drain) Halfway() <-chan struct{} {
	if d == nil {
		return nil
	}
	return d.halfway
}

// Retry calls try in the background, after each [RetryEvery], until it reports that it is done or
// the drain is over. try gets the values of ctx. A nil Drain retries nothing, because nothing would
// end that work.
func (d *Drain) Retry(ctx context.Context, try func(context.Context) (done bool)) {
	if d == nil {
		return
	}

	d.add(1)
	go func() {
		defer d.add(-1)

		ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
		defer cancel()
		defer context.AfterFunc(d.over, cancel)()

		for backoff.Sleep(d.over, RetryEvery) {
			if try(ctx) {
				return
			}
		}
	}()
}

func (d *Drain) add(delta int) {
	d.mu.Lock()
	defer d.mu.Unlock()

	if d.retrying == 0 {
		d.idle = make(chan struct{})
	}
	d.retrying += delta
	if d.retrying == 0 {
		close(d.idle)
	}
}

// Wait returns once nothing is retried, or the drain is over.
func (d *Drain) Wait() {
	d.mu.Lock()
	idle := d.idle
	d.mu.Unlock()

	if idle != nil {
		select {
		case <-idle:
		case <-d.over.Done():
		}
	}
}
