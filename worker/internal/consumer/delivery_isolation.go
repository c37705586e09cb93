package consumer

import (
	"context"
	"sync"
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/worker/internal/breaker"
	"github.com/orderworker/orderworker/worker/internal/policy"
)

// gatherTime is how long a message waits for the others that were locked together with it.
const gatherTime = time.Second

// crashIsolation separates a message that kills the process, by a fatal error or an out-of-memory
// kill, from the messages that were in flight with it. Their locks expire together, so they would
// all return, and die together, until Service Bus dead-letters every one.
//
// Messages that are about to run out of deliveries in this way (see [policy.Config.MayHaveCrashed])
// therefore run one at a time, and their order is reversed with each delivery. Each is thus settled
// before the culprit begins, in this delivery or the next:
//
//  1. Messages huge and book return after a crash. They wait gatherTime for each other.
//  2. huge runs alone, and kills the process.
//  3. Both return, and run in the opposite order. book completes.
//  4. huge uses up its deliveries, and Service Bus dead-letters it as MaxDeliveryCountExceeded.
//
// Other messages do not wait for the isolated ones. Sessions use a [crashCounter] instead. It is
// safe for concurrent use.
type crashIsolation struct {
	mu sync.Mutex
	// places has a channel for each isolated message, which is closed when the message leaves. The
	// value is its rank in the order.
	places map[chan struct{}]int64
}

// join adds a message. The lowest rank goes first.
func (l *crashIsolation) join(rank int64) (place chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()

	place = make(chan struct{})
	l.places[place] = rank
	return place
}

func (l *crashIsolation) leave(place chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()

	delete(l.places, place)
	close(place)
}

// before returns the channel of the message directly before a rank, or nil if there is none.
func (l *crashIsolation) before(rank int64) (left chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for place, r := range l.places {
		if r < rank && (left == nil || r > l.places[left]) {
			left = place
		}
	}
	return left
}

// awaitCrashIsolation returns at once for most messages. One that may have killed the process joins
// the [crashIsolation], and waits until those before it have left. At shutdown it runs without
// waiting further, because returning it would cost another delivery.
func (d *delivery) awaitCrashIsolation(ctx context.Context) {
	c, deliveries := d.c, d.message.DeliveryCount
	if !c.config.Policy.MayHaveCrashed(deliveries, d.note.Delivery) {
		return
	}

	rank := d.sequence
	if deliveries%2 == 0 { // the order is reversed with each delivery
		rank = -rank
	}
	d.isolationPlace = c.crashIsolation.join(rank)
	d.resources.LeaveLine()

	// Until the breaker has closed, the worker limits how many messages it receives, and parking
	// would defeat that limit. A claim ends the limit before its handler runs, so the others must be
	// let in now. Otherwise huge, if it is received first, is claimed, which lets book in too late for
	// the order and just in time to die.
	if state, _ := c.breaker.Watch(); state == breaker.Closed {
		d.resources.Park()
	} else if c.config.Claims {
		d.resources.WithoutStore()
	}
	if !backoff.SleepUnless(ctx, c.stop, gatherTime) {
		return
	}

	for left := c.crashIsolation.before(rank); left != nil; left = c.crashIsolation.before(rank) {
		select {
		case <-left:
		case <-c.stop:
			return
		case <-ctx.Done():
			return
		}
	}
}

// leaveIsolationBeforeWait lets the next isolated message run while this one waits. The exception
// is a message that has not run yet and waits for the store or for a dead worker's claim. The
// others would wait for the same thing, and then all run together.
func (d *delivery) leaveIsolationBeforeWait() {
	s := d.job.Status()
	storeOutage := s.Cause == policy.CauseUnavailable && !d.faultUnclear
	othersWouldWaitToo := storeOutage || s.Cause == policy.CauseInProgress
	if s.Runs > 0 || !othersWouldWaitToo {
		d.leaveIsolation()
	}
}

// leaveIsolation lets the next isolated message run, if this one is isolated.
func (d *delivery) leaveIsolation() {
	if d.isolated() {
		d.c.crashIsolation.leave(d.isolationPlace)
		d.isolationPlace = nil
	}
}

func (d *delivery) isolated() bool { return d.isolationPlace != nil }
