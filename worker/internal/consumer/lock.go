package consumer

import (
	"context"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/worker/internal/policy"
)

// A lock is a consumer's exclusive hold on a message: the message's own lock, or its session's. It
// is safe for concurrent use.
type lock interface {
	// renew renews the lock once and reports whether it succeeded.
	renew(ctx context.Context) bool
	// keepsOrder reports whether a handler may run for a message without running out of order.
	keepsOrder(ctx context.Context, sequence int64, p policy.Progress) bool
	// settle settles a message. It is called once per message.
	settle(ctx context.Context, m *azservicebus.ReceivedMessage, action policy.Action, note Note) Settlement

	// See [expiry].
	left() time.Duration
	untilRenewal() time.Duration
	covers(d time.Duration) bool
	fresh() bool
}

// keepLocked renews l until stop is called, and calls lost if the lock is lost. Renewals are due
// halfway to expiry, and count towards the namespace's throttling. Most messages finish before
// their first renewal, so the goroutine starts only when that is due.
func keepLocked(ctx context.Context, l lock, running *sync.WaitGroup, lost context.CancelCauseFunc) (stop func()) {
	// Renewal outlives a forced stop, because only a locked message can be abandoned.
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))

	running.Add(1)
	due := time.AfterFunc(l.untilRenewal(), func() {
		defer running.Done()
		if renewUntilLost(ctx, l) {
			lost(ErrLockLost)
		}
	})

	return func() {
		cancel()
		if due.Stop() {
			running.Done()
		}
	}
}

// renewUntilLost keeps l renewed until ctx ends or the lock is lost. A failed renewal is
// retried until the lock expires by the local clock.
func renewUntilLost(ctx context.Context, l lock) (lost bool) {
	failed := false
	for {
		left := l.left()
		if left == 0 {
			return true
		}

		wait := l.untilRenewal()
		if failed {
			wait = min(left/4+50*time.Millisecond, 5*time.Second)
		}
		if !backoff.Sleep(ctx, wait) {
			return false
		}

		failed = !l.renew(ctx) && ctx.Err() == nil
	}
}
