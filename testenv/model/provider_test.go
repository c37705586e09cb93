package model_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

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
}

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
	if f == callRefused {
		return errGenerated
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
	if err := u.stallIf(ctx, stallInCall); err != nil {
		return err
	}

	switch {
	case f == responseLost && !repeated:
		return worker.InDoubt(errGenerated)
	case f == callHangs && !repeated:
		<-ctx.Done()
		return ctx.Err()
	}

	r.log(opCallReturned, u.arrival, step, "")

	return nil
}
