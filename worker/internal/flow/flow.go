// Package flow decides how much work a consumer takes on. It has four limits:
//
//   - Link credits limit how many messages are received. See [Credits], and [ahead] for receiving
//     more than there are slots.
//   - Slots limit how many run. See [slots], and [line] for the order if there is only one.
//   - The rate limit spaces out the runs.
//   - The settlement limit bounds how many are being settled.
//
// A delivery holds its share of these through its [Resources], and nothing else can change that
// share. A message that has to wait is parked: it keeps its lock, but gives up its credit, so that
// another is received in its place. Parked messages have limits of their own.
package flow

import (
	"context"
	"sync/atomic"

	"golang.org/x/time/rate"

	"github.com/orderworker/orderworker/internal/backoff"
)

const (
	// Beyond manyParkedPerSlot parked deliveries per slot, or manyParkedBytes of their bodies, the
	// worker avoids parking more: short waits are deferred too, and bodies are dropped.
	manyParkedPerSlot = 32
	manyParkedBytes   = 32 << 20
	// maxParkedBytes bounds the bodies that cannot be dropped. Receiving pauses beyond it.
	maxParkedBytes = 128 << 20
)

// Config configures a [Controller].
type Config struct {
	// Concurrency is the number of slots, and the least settlement limit.
	Concurrency int
	// ReceiveAhead allows more credits and settlements than slots while messages finish quickly.
	ReceiveAhead bool
	// MaxParked is the number of parked messages and sessions at which receiving pauses.
	MaxParked int
	// RateLimit is the maximum number of handler runs per second, or 0.
	RateLimit float64
	// StoreRoom returns how many more messages the store's health allows beside those in flight.
	// ahead is the number of extra credits, which only a healthy store allows.
	StoreRoom func(inFlight, ahead int) int
	// WithoutStore is called once for each delivery that ends or waits without evidence about the
	// store.
	WithoutStore func()
	// Hung is called when hung calls begin or cease to occupy every slot.
	Hung func(all bool)
}

// A Controller holds the limits of one consumer. It is safe for concurrent use.
type Controller struct {
	config   Config
	credits  *Credits
	slots    slots
	line     line          // empty unless there is one slot
	hung     level         // slots occupied by calls that ignored their context
	limiter  *rate.Limiter // nil if unlimited
	ahead    ahead
	settling slots // the settlement limit, which has no priorities
	inFlight inFlight
	room     signal

	// parked counts the messages and sessions that wait under a lock without a credit.
	parked struct{ messages, bytes atomic.Int64 }
}

// New returns a controller with nothing in flight.
func New(c Config) *Controller {
	f := &Controller{
		config:   c,
		credits:  NewCredits(),
		slots:    slots{capacity: c.Concurrency},
		hung:     level{limit: c.Concurrency, crossed: c.Hung},
		settling: slots{capacity: c.Concurrency},
		inFlight: inFlight{deliveries: map[int64]int{}},
	}
	f.ahead = ahead{
		slots:     c.Concurrency,
		rateLimit: c.RateLimit,
		credits:   f.credits,
		settling:  &f.settling,
		expired:   f.room.send,
	}
	if c.RateLimit > 0 {
		f.limiter = rate.NewLimiter(rate.Limit(c.RateLimit), 1)
	}
	return f
}

// Credits returns the credits for new messages and sessions.
func (f *Controller) Credits() *Credits { return f.credits }

// Room returns how many more messages may be received.
func (f *Controller) Room() int { return f.roomBeside(f.ahead.snapshot()) }

func (f *Controller) roomBeside(used, ahead int) int {
	if f.ParkedAtLimit() {
		return 0
	}
	return f.config.StoreRoom(used, ahead)
}

// MayReceiveDeferred reports whether another deferred message may be received against the given
// credits. One on its last deliveries cannot be deferred again and has to be parked, so deferred
// messages leave a quarter of the parking limits to new ones.
func (f *Controller) MayReceiveDeferred(c *Credits) bool {
	messages, bytes := f.Parked()
	return f.config.StoreRoom(c.InUse(), 0) > 0 && messages <= f.config.MaxParked*3/4 && bytes <= maxParkedBytes*3/4
}

// StoreChanged announces that StoreRoom may have changed.
func (f *Controller) StoreChanged() { f.room.send() }

// Changed returns a channel that is closed by the next [Controller.StoreChanged], or when the
// worker stops receiving ahead.
func (f *Controller) Changed() <-chan struct{} { return f.room.changed() }

// Reserve waits for room and takes a credit. It returns false if ctx ends first.
func (f *Controller) Reserve(ctx context.Context) bool {
	for ctx.Err() == nil {
		changed := f.Changed()
		if f.credits.takeIf(func(used int) int { return f.roomBeside(used, 0) }) {
			return true
		}

		select {
		case <-changed:
		case <-f.credits.Freed():
		case <-ctx.Done():
		}
	}
	return false
}

// AwaitRateLimit waits until the next handler run may start. It returns false if ctx ends or stop
// is closed first.
func (f *Controller) AwaitRateLimit(ctx context.Context, stop <-chan struct{}) bool {
	if f.limiter == nil {
		return true
	}

	reservation := f.limiter.Reserve()
	if !backoff.SleepUnless(ctx, stop, reservation.Delay()) {
		reservation.Cancel()
		return false
	}
	return true
}

// InFlight returns the number of deliveries whose [Resources] are not closed.
func (f *Controller) InFlight() int { return f.inFlight.count() }

// Has reports whether a delivery with the sequence number is in flight.
func (f *Controller) Has(sequence int64) bool { return f.inFlight.has(sequence) }

// Parked returns how many messages and sessions are parked, and the size of their bodies.
func (f *Controller) Parked() (messages int, bytes int64) {
	return int(f.parked.messages.Load()), f.parked.bytes.Load()
}

// ManyParked reports whether so much is parked that the consumer should avoid parking more.
func (f *Controller) ManyParked() bool {
	messages, bytes := f.Parked()
	many := min(manyParkedPerSlot*f.config.Concurrency, (f.config.MaxParked+1)/2)
	return messages >= many || bytes >= manyParkedBytes
}

// HasFailingBacklog reports whether many messages are parked, and more new messages that are likely
// to fail wait for a slot than there are slots.
func (f *Controller) HasFailingBacklog() bool {
	return f.ManyParked() && f.slots.queued(LikelyToFail) > f.config.Concurrency
}

// ParkedAtLimit reports whether so much is parked that receiving must pause.
func (f *Controller) ParkedAtLimit() bool {
	messages, bytes := f.Parked()
	return messages >= f.config.MaxParked || bytes >= maxParkedBytes
}

// ParkSession counts a session that waits without a message in flight, until unpark is called.
func (f *Controller) ParkSession() (unpark func()) {
	f.parked.messages.Add(1)
	return func() {
		f.parked.messages.Add(-1)
		f.credits.nudge()
	}
}
