// Package pace slows a replica to the throughput that its store accepts.
//
// The worker puts a [Tracker] into the context of each message, and the store reports its 429s to
// it. Until the first 429, nothing waits. After one, the replica's [Pacer] hands out tokens at a
// rate, as a token bucket does. A 429 lowers the rate and each token raises it a little; [bucket]
// has the formulas. Pacing ends pacedFor after the last 429, or when the worker calls [Pacer.Reset]
// because its circuit breaker has opened or closed.
//
// # Who needs a token
//
//   - A message needs one before its handler runs. It holds no claim then, and no store timeout is
//     running. It keeps its slot, so the replica receives no more than it can commit. Work that has
//     begun is never held up, unless its own request is throttled.
//   - An outbox needs one before the relay takes it up, and waits in the same queue as the
//     messages.
//   - A throttled request needs one to be repeated, and goes ahead of new messages. See [Repeats].
//   - An HTTP client's request needs one before its lookup, and is turned away if none comes within
//     [ClientPatience]. See [Tracker.Admit]. A Committer has one pacer for requests and another for
//     its relay. A 429 slows the first only if that store request has been throttled for
//     ClientPatience, so messages and outboxes give way first.
//
// The operator commands are not paced. An erasure has a rate of its own, because it must leave
// throughput unused.
//
// # Hot partitions
//
// One busy partition can be throttled while the container has throughput left. If hotAfter
// throttled messages in a row belong to one partition, while other partitions have messages too, it
// gets its own bucket. Its messages are parked while they wait, so that the others keep running.
// The pacer does not know physical partitions, so other keys that share the hot one's can still
// slow the whole replica.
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

// A Pacer paces the messages of one replica. They share a bucket, but a hot partition gets its own,
// so that it does not slow the others. The zero value is ready, and is safe for concurrent use.
type Pacer struct {
	// OnThrottle is called for each throttled request. It may be nil.
	OnThrottle func()

	wroteAt atomic.Pointer[time.Time] // when the store last accepted a write

	mu     sync.Mutex
	shared bucket
	hot    map[string]*bucket

	throttledAt time.Time // of the latest 429, even one that slowed no bucket

	// latest is the partition of the latest message, and mixedAt is when that last changed.
	latest  string
	mixedAt time.Time
	// candidate is the partition of the latest throttled message of the shared bucket, and
	// candidateStreak counts its throttled messages in a row.
	candidate       string
	candidateStreak int
}

// sinceWrite returns how long the store has accepted no write.
func (p *Pacer) sinceWrite() time.Duration {
	at := p.wroteAt.Load()
	if at == nil {
		return math.MaxInt64
	}
	return time.Since(*at)
}

// bucketOf returns the bucket of a partition. The caller holds mu.
func (p *Pacer) bucketOf(partition string, now time.Time) *bucket {
	if b := p.hot[partition]; b != nil && b.paced(now) {
		return b
	}
	return &p.shared
}

// start queues a message. It returns nil if the message may start at once.
func (p *Pacer) start(t *Tracker, partition string) *Token {
	p.mu.Lock()
	defer p.mu.Unlock()

	now := time.Now()
	if partition != p.latest && p.latest != "" {
		p.mixedAt = now
	}
	p.latest = partition
	t.partition = partition

	b := p.bucketOf(partition, now)
	b.arrivedAt = now
	return p.join(t, b, &b.starts, now)
}

// repeat queues a throttled request. It returns nil if the request may be sent at once.
func (p *Pacer) repeat(t *Tracker) *Token {
	p.mu.Lock()
	defer p.mu.Unlock()

	now := time.Now()
	b := p.bucketOf(t.partition, now)
	return p.join(t, b, &b.repeats, now)
}

func (p *Pacer) join(t *Tracker, b *bucket, queue *[]*Token, now time.Time) *Token {
	if b.waiting() == 0 && b.take(now) {
		t.tokenAt = now
		return nil
	}

	token := &Token{tracker: t, bucket: b, ready: make(chan struct{})}
	*queue = append(*queue, token)
	p.serve(b, now)
	return token
}

// serve grants the tokens that are due, and arranges for the next. The caller holds mu.
func (p *Pacer) serve(b *bucket, now time.Time) {
	b.grant(now)
	if b.waiting() == 0 || b.timer != nil {
		return
	}

	b.timer = time.AfterFunc(b.next.Sub(now), func() {
		p.mu.Lock()
		defer p.mu.Unlock()

		b.timer = nil
		p.serve(b, time.Now())
	})
}

// throttled records a 429. Only the first after a token counts, so that a message weighs the same
// however many requests it makes. lasted is the time since the request's first 429.
func (p *Pacer) throttled(t *Tracker, hint, lasted time.Duration) {
	if p.OnThrottle != nil {
		p.OnThrottle()
	}

	p.mu.Lock()
	defer p.mu.Unlock()

	now := time.Now()
	p.throttledAt = now

	// Brief throttling slows messages but not HTTP clients, so a backlog makes room for clients.
	briefForClient := t.client && lasted < ClientPatience
	if t.tokenAt.IsZero() || briefForClient {
		return
	}

	if !t.throttled && t.partition != "" && p.bucketOf(t.partition, now) == &p.shared {
		p.considerHot(t.partition, now)
	}
	t.throttled = true

	p.bucketOf(t.partition, now).slow(now, t.tokenAt, hint)
	t.tokenAt = time.Time{}
}

// considerHot counts a throttled message against its partition, and gives that its own bucket once
// it alone is throttled among several. The caller holds mu.
func (p *Pacer) considerHot(partition string, now time.Time) {
	if partition != p.candidate {
		p.candidate = partition
		p.candidateStreak = 0
	}

	p.candidateStreak++
	onlyPartition := now.Sub(p.mixedAt) > pacedFor
	if p.candidateStreak < hotAfter || onlyPartition {
		return
	}

	if p.hot == nil {
		p.hot = map[string]*bucket{}
	}
	maps.DeleteFunc(p.hot, func(_ string, b *bucket) bool { return !b.paced(now) })

	own := &bucket{accepted: p.shared.accepted, countedAt: p.shared.countedAt}
	own.slow(now, now, 0)
	p.hot[partition] = own
	p.candidateStreak = 0
	p.release(&p.shared, now)
}

// release ends the pacing of a bucket until its next 429. The caller holds mu.
func (p *Pacer) release(b *bucket, now time.Time) {
	b.rate = 0
	p.serve(b, now)
}

// Reset forgets the rate. The 429s of an outage say nothing about the throughput after it.
func (p *Pacer) Reset() {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.release(&p.shared, time.Now())
}

// A Token is a token that has been asked for, and waits in a bucket's queue until it is granted.
type Token struct {
	tracker *Tracker
	bucket  *bucket
	ready   chan struct{}
}

// Ready returns a channel that is closed when the token is granted.
func (t *Token) Ready() <-chan struct{} { return t.ready }

// Hot reports whether only this partition waits, so that other messages could run meanwhile.
func (t *Token) Hot() bool { return t.bucket != &t.tracker.pacer.shared }

// Leave gives up a token that has not been granted.
func (t *Token) Leave() {
	t.tracker.pacer.mu.Lock()
	defer t.tracker.pacer.mu.Unlock()

	t.bucket.leave(t)
}
