// Package supervise bounds calls from outside: of a handler, a store or a client library that may
// ignore its context, panic, or never return.
package supervise

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"
)

// ErrStuck matches any [StuckError].
var ErrStuck = errors.New("worker: call did not return after its context ended")

// A StuckError is returned instead of the result of a call that did not return in time although its
// context had ended.
type StuckError struct {
	// Returned is closed when the call has returned after all.
	Returned <-chan struct{}
}

func (e *StuckError) Error() string { return ErrStuck.Error() }

// Is makes every StuckError an ErrStuck.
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
	Trace []byte // the stack; it holds no values of the message
}

func (e *PanicError) Error() string { return fmt.Sprintf("panic: %v", e.Value) }

// Stack is the stack of the panic behind err, or "".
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
	done := make(chan result[T], 1) // takes the one answer, so that the call never waits for its caller
	p.Go(func() {
		a := result[T]{
			err: &PanicError{Value: "runtime.Goexit was called"},
		} // as testing.T.FailNow does, after which only what is deferred runs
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
		if a := <-done; late != nil {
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

// A Pool runs functions in goroutines that it keeps for the next ones. A call of a store goes deep,
// and a new goroutine has to grow its stack each time. It is safe for concurrent use. A nil *Pool
// starts a goroutine for each function.
type Pool struct {
	work   chan func() // taken by a goroutine that is idle
	closed chan struct{}
}

// NewPool returns a pool without goroutines.
func NewPool() *Pool { return &Pool{work: make(chan func()), closed: make(chan struct{})} }

// Go runs f on a separate goroutine immediately.
func (p *Pool) Go(f func()) {
	if p == nil {
		go f()
		return
	}
	select {
	case p.work <- f:
	default:
		go p.serve(f)
	}
}

func (p *Pool) serve(f func()) {
	for {
		f()
		select {
		case f = <-p.work:
		case <-p.closed:
			return
		}
	}
}

// Close ends the goroutines that are idle, and each other when its function has returned.
func (p *Pool) Close() { close(p.closed) }
