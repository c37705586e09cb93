// Package supervise enforces timeouts on calls that may ignore their context, panic or never
// return, such as handlers, stores and client libraries.
package supervise

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"time"
)

// Grace is how long to wait for a handler, store or broker call after its context has ended.
const Grace = time.Second

// ErrStuck matches any [StuckError].
var ErrStuck = errors.New("worker: call did not return after its context ended")

// A StuckError reports a call that was still running at the end of its grace period.
type StuckError struct {
	// Returned is closed if the call eventually returns.
	Returned <-chan struct{}
}

func (e *StuckError) Error() string { return ErrStuck.Error() }

// Is reports whether target is [ErrStuck].
func (e *StuckError) Is(target error) bool { return target == ErrStuck }

// Stuck returns a channel that is closed when the stuck call behind err returns, or nil for other
// errors.
func Stuck(err error) <-chan struct{} {
	if e, ok := errors.AsType[*StuckError](err); ok {
		return e.Returned
	}
	return nil
}

// Closed reports whether a close-only channel is closed.
func Closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// A PanicError is a recovered panic.
type PanicError struct {
	Value any
	Trace []byte // the stack trace, which contains no message data
}

func (e *PanicError) Error() string { return fmt.Sprintf("panic: %v", e.Value) }

// errGoexit is the result of a call that ends with runtime.Goexit, as testing.T.FailNow does.
var errGoexit = &PanicError{Value: "runtime.Goexit was called"}

// Stack returns the stack trace if err wraps a [PanicError], or "".
func Stack(err error) string {
	if e, ok := errors.AsType[*PanicError](err); ok {
		return string(e.Trace)
	}
	return ""
}

type result[T any] struct {
	value T
	err   error
}

// Call runs f on a pool goroutine and waits until it returns, or for grace after ctx is done. On
// timeout it returns a [StuckError], and late receives the result if f ever returns. Nothing waits
// for that goroutine: there is no other way to leave a call that ignores its context.
func Call[T any](
	ctx context.Context,
	p *Pool,
	grace time.Duration,
	f func(context.Context) (T, error),
	late func(T, error),
) (T, error) {
	done := make(chan result[T], 1) // buffered, so that f's goroutine never blocks
	p.Go(func() {
		a := result[T]{err: errGoexit}
		defer func() {
			if v := recover(); v != nil {
				a.err = &PanicError{Value: v, Trace: debug.Stack()}
			}
			done <- a
		}()

		a.value, a.err = f(ctx)
	})

	select {
	case a := <-done:
		return a.value, a.err
	case <-ctx.Done():
	}

	timer := time.NewTimer(grace)
	defer timer.Stop()

	select {
	case a := <-done:
		return a.value, a.err
	case <-timer.C:
	}

	returned := make(chan struct{})
	go func() {
		defer close(returned)

		a := <-done
		if late != nil {
			late(a.value, a.err)
		}
	}()

	var zero T
	return zero, &StuckError{returned}
}

// Do is [Call] for a call without a result.
func Do(ctx context.Context, p *Pool, grace time.Duration, f func(context.Context) error) error {
	_, err := Call(ctx, p, grace, func(ctx context.Context) (struct{}, error) { return struct{}{}, f(ctx) }, nil)
	return err
}

// A Pool reuses goroutines, because store calls need deep stacks that a new goroutine would have to
// grow each time. It has no size limit and is safe for concurrent use. A nil *Pool starts a
// goroutine for each function.
type Pool struct {
	mu sync.Mutex
	// idle holds the channel on which each idle goroutine waits. The last is used first: its stack
	// is still in the processor's cache, and the collector can shrink the stacks of the others.
	idle   []chan func()
	closed bool
}

// NewPool returns an empty pool.
func NewPool() *Pool { return &Pool{} }

// Go runs f on a separate goroutine immediately.
func (p *Pool) Go(f func()) {
	if p == nil {
		go f()
		return
	}

	if work := p.take(); work != nil {
		work <- f
		return
	}
	go p.serve(f)
}

func (p *Pool) serve(f func()) {
	work := make(chan func(), 1) // buffered, so that Go never waits
	for f != nil {
		f()
		if !p.put(work) {
			return
		}
		f = <-work
	}
}

// take returns the channel of an idle goroutine, or nil.
func (p *Pool) take() chan func() {
	p.mu.Lock()
	defer p.mu.Unlock()

	if len(p.idle) == 0 {
		return nil
	}

	work := p.idle[len(p.idle)-1]
	p.idle = p.idle[:len(p.idle)-1]
	return work
}

// put marks a goroutine as idle. It returns false if the pool is closed.
func (p *Pool) put(work chan func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()

	if !p.closed {
		p.idle = append(p.idle, work)
	}
	return !p.closed
}

// Close stops the idle goroutines. Busy ones stop when their function returns.
func (p *Pool) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()

	for _, work := range p.idle {
		close(work)
	}
	p.idle = nil
	p.closed = true
}
