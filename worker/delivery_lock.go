package worker

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/internal/brokerfault"
	"github.com/orderworker/orderworker/worker/internal/receiver"
)

// A lock is the lock of one delivery, as this process may rely on it: by elapsed monotonic time
// since the call that got or renewed it, never by the broker's clock alone. It is safe for
// concurrent use.
type lock struct {
	token    [16]byte
	duration time.Duration

	mu          sync.Mutex
	until       time.Time     // by the monotonic clock
	span        time.Duration // how long the lock lasts when renewed, as far as is known
	lost        bool          // the broker said so
	everRenewed bool          // it was renewed
}

// shortestLock is the shortest lock duration that Service Bus can be configured with.
const shortestLock = 5 * time.Second

// newLock returns the lock of a message received now. It uses the broker's expiry if that is
// earlier than configured: the message may have been buffered in transit, or the queue may have a
// shorter lock. A fast local clock has the same effect, which only costs one renewal per message.
func newLock(token [16]byte, duration time.Duration, lockedUntil *time.Time) *lock {
	now, left := time.Now(), duration
	if lockedUntil != nil {
		left = min(left, max(receiver.WallUntil(*lockedUntil, now), 0))
	}
	return &lock{token: token, duration: duration, until: now.Add(left), span: max(left, min(duration, shortestLock))}
}

// left returns how much longer the lock lasts, 0 when it has ended.
func (l *lock) left() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lost {
		return 0
	}
	return max(time.Until(l.until), 0)
}

// renewed records a renewal requested at start. The broker's expiry may shorten the lock, but not
// below the minimum lock duration; otherwise a fast local clock would cause endless renewals.
func (l *lock) renewed(start time.Time, lockedUntil *time.Time) {
	span := l.duration
	if lockedUntil != nil {
		span = min(span, max(receiver.WallUntil(*lockedUntil, start), shortestLock))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.span, l.everRenewed = span, true
	if until := start.Add(span); until.After(l.until) {
		l.until = until
	}
}

// untilRenewal returns how long to wait before the lock is renewed: until half of it has passed.
func (l *lock) untilRenewal() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(time.Until(l.until)-l.span/2, 0)
}

// covers reports whether the lock lasts long enough to start a call of at most d. Renewal goes on
// during the call, so half of a short lock is enough.
func (l *lock) covers(d time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.lost && time.Until(l.until) >= min(d, l.span/2)
}

// fresh reports whether enough of the lock is left to begin work without asking the broker first.
func (l *lock) fresh() bool { return l.left() >= min(l.duration/4, shortestLock) }

// lose records that the broker no longer knows the lock, and reports whether it was ever renewed.
func (l *lock) lose() (renewed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lost = true
	return l.everRenewed
}

// minRenewal is the minimum renewal timeout. A lock that has expired by the local clock may still
// be valid at the broker.
const minRenewal = 2 * time.Second

// renewLockLoop renews the lock of d half way to its end, until ctx ends, and reports whether the lock was
// lost. A renewal that fails otherwise is repeated until the lock has ended by our clock.
func (w *Worker) renewLockLoop(ctx context.Context, d *delivery) (lost bool) {
	for failed := false; ; failed = !w.renew(ctx, d) && ctx.Err() == nil {
		left := d.lock.left()
		if left == 0 {
			return true
		}
		wait := d.lock.untilRenewal()
		if failed {
			wait = min(left/4+50*time.Millisecond, 5*time.Second)
		}
		if !backoff.Sleep(ctx, wait) {
			return false
		}
	}
}

// renew renews the lock of d once, and reports whether that worked. It renews a copy that carries
// only the lock token: the client writes the new time into the message without a lock, and needs
// nothing else of it.
func (w *Worker) renew(ctx context.Context, d *delivery) bool {
	l, err := d.session, error(nil)
	if l == nil {
		l, err = w.receiver.Link(ctx)
	}
	if err != nil {
		return false
	}

	start := time.Now()
	left := d.lock.left()
	limit := left / 2 // a connection may have to be set up first
	if l.Attached() {
		limit = min(left/4, receiver.AttemptTimeout)
	}

	ctx, cancel := context.WithTimeout(ctx, max(limit, minRenewal))
	defer cancel()

	m := &azservicebus.ReceivedMessage{LockToken: d.lock.token}
	err = l.Call(ctx, callGrace,
		func(ctx context.Context, c receiver.Client) error { return c.RenewMessageLock(ctx, m, nil) })
	switch receiver.FaultOf(err) {
	case brokerfault.None:
		l.Succeeded()
		d.lock.renewed(start, m.LockedUntil)
		return true
	case brokerfault.LockLost:
		l.Succeeded()
		if renewed := d.lock.lose(); left > 0 && !renewed && d.session == nil {
			w.receiver.LostEarly(d.received)
		}
	default:
		if d.session == nil &&
			!errors.Is(ctx.Err(), context.Canceled) { // whatever the cause: what we cut short says nothing of the link
			w.receiver.Failed(l, err)
		}
	}

	return false
}
