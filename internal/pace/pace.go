// Package pace slows a replica to the throughput that its store accepts.
//
// After a 429, messages wait for a tick before their handler runs. They hold no claim then, and no
// timeout is running. Work that has begun is never held up, unless its own request is throttled.
// The relay's outboxes wait in the same queue, before they are taken up.
// A client's request waits only briefly for its tick, and is refused if that does not come.
//
// The worker puts a [Tracker] into the context of each message, and the store reports to it.
package pace

import (
	"maps"
	"math"
	"sync"
	"sync/atomic"
	"time"
)

// hotAfter is the number of consecutive throttled messages that make their partition hot.
const hotAfter = 4

// A Pacer paces the messages of one replica. They share a lane, but a hot partition gets its own,
// so that it does not slow the others. The zero value is ready, and is safe for concurrent use.
type Pacer struct {
	// OnThrottle is called for each throttled request. It may be nil.
	OnThrottle func()

	wroteAt atomic.Pointer[time.Time] // when the store last accepted a write

	mu     sync.Mutex
	shared lane
	hot    map[string]*lane

	throttledAt time.Time // of the latest 429, even one that slowed no lane

	// latest is the partition of the latest message, and mixedAt is when that last changed.
	latest  string
	mixedAt time.Time
	// suspect is the partition of the latest throttled messages of the shared lane.
	suspect   string
	suspected int
}

// sinceWrite returns how long the store has accepted no write.
func (p *Pacer) sinceWrite() time.Duration {
	at := p.wroteAt.Load()
	if at == nil {
		return math.MaxInt64
	}
	return time.Since(*at)
}

// laneOf returns the lane of a partition. The caller holds mu.
func (p *Pacer) laneOf(partition string, now time.Time) *lane {
	if l := p.hot[partition]; l != nil && l.paced(now) {
		return l
	}
	return &p.shared
}

// start queues a message. It returns nil if the message may start at once.
func (p *Pacer) start(t *Tracker, partition string) *Tick {
	p.mu.Lock()
	defer p.mu.Unlock()

	now := time.Now()
	if partition != p.latest && p.latest != "" {
		p.mixedAt = now
	}
	p.latest = partition
	t.partition = partition

	l := p.laneOf(partition, now)
	l.arrivedAt = now
	return p.join(t, l, &l.starts, now)
}

// repeat queues a throttled request. It returns nil if the request may be sent at once.
func (p *Pacer) repeat(t *Tracker) *Tick {
	p.mu.Lock()
	defer p.mu.Unlock()

	now := time.Now()
	l := p.laneOf(t.partition, now)
	return p.join(t, l, &l.repeats, now)
}

func (p *Pacer) join(t *Tracker, l *lane, queue *[]*Tick, now time.Time) *Tick {
	if l.waiting() == 0 && l.take(now) {
		t.tickAt = now
		return nil
	}

	tick := &Tick{tracker: t, lane: l, ready: make(chan struct{})}
	*queue = append(*queue, tick)
	p.serve(l, now)
	return tick
}

// serve grants the ticks that are due, and arranges for the next. The caller holds mu.
func (p *Pacer) serve(l *lane, now time.Time) {
	l.grant(now)
	if l.waiting() == 0 || l.timer != nil {
		return
	}

	l.timer = time.AfterFunc(l.next.Sub(now), func() {
		p.mu.Lock()
		defer p.mu.Unlock()

		l.timer = nil
		p.serve(l, time.Now())
	})
}

// throttled records a 429. Only the first after a tick counts, so that a message weighs the same
// however many requests it makes. lasted is the time since the request's first 429.
func (p *Pacer) throttled(t *Tracker, hint, lasted time.Duration) {
	if p.OnThrottle != nil {
		p.OnThrottle()
	}

	p.mu.Lock()
	defer p.mu.Unlock()

	now := time.Now()
	p.throttledAt = now

	// Clients ignore the brief throttling that slows messages, so a backlog makes room for them.
	if t.tickAt.IsZero() || t.client && lasted < ClientPatience {
		return
	}

	if !t.throttled && t.partition != "" && p.laneOf(t.partition, now) == &p.shared {
		p.suspectOf(t.partition, now)
	}
	t.throttled = true

	p.laneOf(t.partition, now).slow(now, t.tickAt, hint)
	t.tickAt = time.Time{}
}

// suspectOf gives a partition its own lane once it alone is throttled among several. The caller
// holds mu.
func (p *Pacer) suspectOf(partition string, now time.Time) {
	if partition != p.suspect {
		p.suspect = partition
		p.suspected = 0
	}

	p.suspected++
	if p.suspected < hotAfter || now.Sub(p.mixedAt) > memory {
		return
	}

	if p.hot == nil {
		p.hot = map[string]*lane{}
	}
	maps.DeleteFunc(p.hot, func(_ string, l *lane) bool { return !l.paced(now) })

	own := &lane{accepted: p.shared.accepted, countedAt: p.shared.countedAt}
	own.slow(now, now, 0)
	p.hot[partition] = own
	p.suspected = 0
	p.release(&p.shared, now)
}

// release ends the pacing of a lane until its next 429. The caller holds mu.
func (p *Pacer) release(l *lane, now time.Time) {
	l.rate = 0
	p.serve(l, now)
}

// Reset forgets the rate. The 429s of an outage say nothing about the throughput after it.
func (p *Pacer) Reset() {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.release(&p.shared, time.Now())
}

// A Tick is a place in a lane's queue.
type Tick struct {
	tracker *Tracker
	lane    *lane
	ready   chan struct{}
}

// Ready returns a channel that is closed when the tick has come.
func (t *Tick) Ready() <-chan struct{} { return t.ready }

// Hot reports whether only this partition waits, so that other messages could run meanwhile.
func (t *Tick) Hot() bool { return t.lane != &t.tracker.pacer.shared }

// Leave gives up a tick that has not come.
func (t *Tick) Leave() {
	t.tracker.pacer.mu.Lock()
	defer t.tracker.pacer.mu.Unlock()

	t.lane.leave(t)
}
