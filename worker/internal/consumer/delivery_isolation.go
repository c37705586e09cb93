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

// A lineup separates a message that kills the process from the messages that were in flight with
// it. Their locks expire together, so they would all return, and die together, until Service Bus
// dead-letters every one.
//
// Messages that are about to run out of deliveries in this way run one at a time, and their order
// is reversed with each delivery. Each is thus settled before the culprit begins, in this delivery
// or the next. It is safe for concurrent use.
type crashIsolation struct {
	mu sync.Mutex
	// places holds the rank of each message under a channel that is closed when it leaves.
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

// awaitCrashIsolation waits for the message's place in the lineup, if it needs one. The wait also ends at
// shutdown, because returning the message unprocessed would cost another delivery.
func (d *delivery) awaitCrashIsolation(ctx context.Context) {
	c, deliveries := d.c, d.message.DeliveryCount
	if !c.config.Policy.MayHaveCrashed(deliveries, d.note.Delivery) {
		return
	}

	rank := d.sequence
	if deliveries%2 == 0 {
		rank = -rank
	}
	d.isolationPlace = c.crashIsolation.join(rank)

	// A worker that still doubts its store receives few messages, and parking would let in more.
	if state, _ := c.breaker.Watch(); state == breaker.Closed {
		d.resources.Park()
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

// leaveIsolationBeforeWait leaves the lineup before a wait, unless the message still has to run and waits for
// what the others would wait for too. They would then all run together.
func (d *delivery) leaveIsolationBeforeWait() {
	s := d.job.Status()
	shared := s.Cause == policy.CauseInProgress || s.Cause == policy.CauseUnavailable && !d.faultUnclear
	if s.Runs > 0 || !shared {
		d.leaveIsolation()
	}
}

// leaveIsolation lets the next message run, if this one has a place.
func (d *delivery) leaveIsolation() {
	if d.isolationPlace != nil {
		d.c.crashIsolation.leave(d.isolationPlace)
		d.isolationPlace = nil
	}
}
