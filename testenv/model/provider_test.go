package model_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/url"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/orderworker/orderworker/worker"
)

// The external calls.
const (
	charge  = "charge"
	notify  = "notify"
	reserve = "reserve"
)

// A provider is the external system. It does not deduplicate, but can say which calls it has had.
type provider struct {
	calls  atomic.Int64
	called sync.Map // the idempotency key of the latest call, by effect
	tried  sync.Map // the effects that have a fallback and were refused
	buyers sync.Map // the first message to ask about the sale, by identity
}

// A noResponseError lets a handler recognise a call that may have had its effect. The engine cannot.
type noResponseError struct{ cause error }

func (e noResponseError) Error() string { return "no response: " + e.cause.Error() }
func (e noResponseError) Unwrap() error { return e.cause }

// An effect is what an external call should cause only once.
type effect struct{ identity, step string }

func (p *provider) wasCalled(m *message, step string) bool {
	_, called := p.called.Load(effect{m.identity(), step})
	return called
}

// knowsKey is wasCalled for a reconciler, which asks by idempotency key.
func (p *provider) knowsKey(m *message, step, key string) bool {
	used, _ := p.called.Load(effect{m.identity(), step})
	return used == key
}

func (p *provider) forget(m *message) {
	for _, step := range []string{charge, notify, reserve} {
		p.called.Delete(effect{m.identity(), step})
	}
}

// call makes a request to the provider.
func (u *run) call(ctx context.Context, step string) error {
	r, w := u.replica, u.replica.world
	if r.dead.Load() {
		return errUnreachable
	}

	f := u.arrival.failure()
	if u.route.firstOfTwo(step) || step == reserve && u.arrival.Amount%2 == 0 || w.elapsed() >= f.end() {
		f = ""
	}
	if f == callRefused || u.refusedAtFirst(step) {
		return u.refusal()
	}

	op := opCall
	if u.m.Claim.Previous {
		op = opCallInDoubt
	}

	key := u.m.ScopedIdempotencyKey(step)
	_, repeated := w.provider.called.Swap(effect{u.arrival.identity(), step}, key)
	r.log(opUseKey, u.arrival, step, key)
	r.log(op, u.arrival, step, fmt.Sprint("claim ", u.m.Claim.Attempt))
	w.afterCall(r)
	u.think()
	if repeated {
		f = ""
	}
	if err := u.awaitResponse(ctx, step, f); err != nil {
		return noResponseError{err}
	}

	r.log(opCallReturned, u.arrival, step, "")

	return nil
}

// refusedAtFirst reports whether this is the first try of a step that has a fallback.
func (u *run) refusedAtFirst(step string) bool {
	if u.route.companion != fallback || step == reserve || u.route.firstOfTwo(step) {
		return false
	}

	_, tried := u.replica.world.provider.tried.LoadOrStore(effect{u.arrival.identity(), step}, true)

	return !tried
}

// refusal returns the error of a call that had no effect: the provider's answer, or a failure to
// connect.
func (u *run) refusal() error {
	switch {
	case u.arrival.Amount%2 != 0:
		return refusedConnection()
	case u.replica.atMostOnce:
		return worker.NoEffect(errGenerated)
	}

	return errGenerated
}

func refusedConnection() error {
	return postError(&net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED})
}

// awaitResponse is the rest of a call that has had its effect.
func (u *run) awaitResponse(ctx context.Context, step string, f failure) error {
	if f.leavesDoubt() {
		u.replica.log(opCallLost, u.arrival, step, string(f))
	}
	if err := u.replica.crashIf(ctx, u.arrival, crashInCall, crashInReconciler); err != nil {
		return err
	}
	if err := u.stallIf(ctx, stallInCall); err != nil {
		return err
	}

	if u.replica.atMostOnce && (f == responseLost || f == callDropped || f == providerDown) {
		return u.carelessError()
	}

	switch f {
	case responseLost, providerDown:
		return worker.InDoubt(errGenerated)
	case callDropped:
		return u.droppedConnection()
	case callHangs:
		<-ctx.Done()
		return ctx.Err()
	}

	if u.replica.world.callTime == 0 {
		return nil
	}

	select {
	case <-time.After(u.replica.world.callTime):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// droppedConnection returns an error of net/http, in a form that handlers pass on.
func (u *run) droppedConnection() error {
	switch u.arrival.Amount % 4 {
	case 0:
		return postError(io.EOF)
	case 1:
		return postError(&net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET})
	case 2:
		return worker.Unavailable("payments", postError(io.EOF))
	}

	return fmt.Errorf("read the response: %w", io.ErrUnexpectedEOF)
}

func postError(cause error) error { return &url.Error{Op: "Post", URL: "/charges", Err: cause} }
