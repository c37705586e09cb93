package erasure

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/internal/pace"
	"github.com/orderworker/orderworker/worker"
)

// Rates are in steps per second. A step is the work on one key or archived message.
const (
	// firstRate is about what the smallest Cosmos DB container, of 400 RU/s, can take.
	firstRate = 25.0
	minRate   = 1.0
	// maxRate applies even to a store that never throttles, such as PostgreSQL.
	maxRate = 250.0
	// recoveryPerStep raises the rate by 5% a second, so that it seldom meets the store's limit again.
	recoveryPerStep = 0.05

	// maxConcurrentSteps limits the keys and archived messages that are being erased at once.
	maxConcurrentSteps = 16
)

const (
	// stepTimeout limits one attempt at a step, and the time in which a failed step is repeated.
	stepTimeout = 30 * time.Second
	// throttledPatience is that time for a throttled step.
	throttledPatience = 10 * time.Minute
)

var stepBackoff = backoff.Policy{Base: time.Second, Max: 10 * time.Second}

// A step is safe to repeat.
type step struct {
	name string
	do   func(context.Context) error
}

// A pacer runs steps concurrently, at a rate that leaves the worker its share of the store. Each
// attempt takes a token, as from a token bucket of size one. The rate grows quickly until the store
// first throttles a request or is unavailable, is halved whenever that happens, and recovers
// slowly.
type pacer struct {
	// stepDone is called after each step, by one goroutine at a time.
	stepDone func()

	mu       sync.Mutex
	rate     float64
	next     time.Time // when the next attempt may start
	slowedAt time.Time // zero until the rate is first halved
}

// run starts no further step after one has failed, and returns the first error once all have ended.
func (p *pacer) run(ctx context.Context, steps []step) error {
	starting, stop := context.WithCancelCause(ctx)
	defer stop(nil)

	var taken, done atomic.Int64
	var running sync.WaitGroup
	for range min(maxConcurrentSteps, len(steps)) {
		running.Go(func() {
			for i := taken.Add(1) - 1; i < int64(len(steps)); i = taken.Add(1) - 1 {
				if err := p.complete(ctx, starting, steps[i]); err != nil {
					stop(fmt.Errorf("%s: %w", steps[i].name, err))
					return
				}
				done.Add(1)
			}
		})
	}
	running.Wait()

	if done.Load() == int64(len(steps)) {
		return nil
	}
	return context.Cause(starting)
}

// complete repeats a step while the store is unavailable. Its attempts use ctx, and its waits end
// with starting.
func (p *pacer) complete(ctx, starting context.Context, s step) error {
	var first time.Time
	for tries := 0; p.awaitToken(starting); tries++ {
		began := time.Now()
		if tries == 0 {
			first = began
		}

		throttled, err := p.attempt(ctx, s, began)
		if err == nil {
			p.succeeded(throttled)
			return nil
		}

		patience := stepTimeout
		if throttled {
			patience = throttledPatience
		}
		unavailable, ok := errors.AsType[*worker.UnavailableError](err)
		if !ok || time.Since(first) >= patience {
			return err
		}

		p.slowDown(began)
		backoff.Sleep(starting, max(unavailable.RetryAfter, stepBackoff.Wait(tries)))
	}

	return starting.Err()
}

func (p *pacer) attempt(ctx context.Context, s step, began time.Time) (throttled bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()

	// The store repeats a throttled request, so the step's error would come too late, or never. The
	// listener only reports each 429. The context is urgent, so the store's repeats take no tokens
	// from it: the rate is set here.
	var notified atomic.Bool
	listener := &pace.Pacer{OnThrottle: func() {
		notified.Store(true)
		p.slowDown(began)
	}}

	err = s.do(pace.Urgent(listener.WithTracker(ctx)))
	return notified.Load(), err
}

// awaitToken returns false if ctx ends first. It reserves no token, because the rate may fall while
// it waits.
func (p *pacer) awaitToken(ctx context.Context) bool {
	for ctx.Err() == nil {
		wait := p.takeToken()
		if wait <= 0 {
			return true
		}
		backoff.Sleep(ctx, wait)
	}
	return false
}

// takeToken takes the token if it is due, and otherwise returns the time until it is.
func (p *pacer) takeToken() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()

	wait := time.Until(p.next)
	if wait <= 0 {
		p.next = time.Now().Add(time.Duration(float64(time.Second) / p.rate))
	}
	return wait
}

// slowDown ignores an attempt that began at an earlier rate, because all those in flight are
// throttled together.
func (p *pacer) slowDown(began time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if began.After(p.slowedAt) {
		p.rate = max(p.rate/2, minRate)
		p.slowedAt = time.Now()
	}
}

func (p *pacer) succeeded(throttled bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	switch {
	case p.slowedAt.IsZero():
		p.rate = min(p.rate+1, maxRate)
	case !throttled:
		p.rate = min(p.rate+recoveryPerStep, maxRate)
	}

	p.stepDone()
}
