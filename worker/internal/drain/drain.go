// Package drain tells work how far a graceful stop has come, so that no external call begins that
// the drain timeout would cut off.
//
// Claimed work that is still waiting does not begin after the stop. Work that it would be costly to
// return, such as the next step of a run, may begin until half the timeout has passed. Every call
// thus has at least the other half. What a claim has yet to store is retried until the timeout.
package drain

import (
	"context"
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
)

// RetryEvery is the longest pause between a stopping process's attempts to store a claim's result.
const RetryEvery = time.Second / 2

// A Drain is the graceful stop of a worker or a server. A nil Drain never begins. It is safe for
// concurrent use.
type Drain struct {
	begun   chan struct{}
	halfway chan struct{}
	over    chan struct{}
}

// New returns a drain that has not begun.
func New() *Drain {
	return &Drain{begun: make(chan struct{}), halfway: make(chan struct{}), over: make(chan struct{})}
}

// Begin starts a drain that may last for timeout. It may be called only once.
func (d *Drain) Begin(timeout time.Duration) {
	close(d.begun)
	time.AfterFunc(timeout/2, func() { close(d.halfway) })
	time.AfterFunc(timeout, func() { close(d.over) })
}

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

// Retry waits before another attempt, and reports whether one is due. None is before the drain has
// begun, or once it or ctx has ended.
func (d *Drain) Retry(ctx context.Context) bool {
	select {
	case <-d.Begun():
		return backoff.SleepUnless(ctx, d.over, RetryEvery)
	default:
		return false
	}
}

type key struct{}

// With returns a context for the requests of a server that stops with d.
func With(ctx context.Context, d *Drain) context.Context { return context.WithValue(ctx, key{}, d) }

// From returns the drain of a request's context, or nil.
func From(ctx context.Context) *Drain {
	d, _ := ctx.Value(key{}).(*Drain)
	return d
}
