package receiver

import (
	"fmt"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
)

const (
	// maxTransit limits a batch's transfer time, regardless of the lock duration. Renewal and
	// settlement responses queue behind the batch, and time out after [AttemptTimeout].
	maxTransit = 2 * time.Second
	// minRate is the rate, in bytes per second, below which an aged lock is attributed to clock
	// skew rather than low bandwidth.
	minRate = 4000
	// slowMemory is how long a low-bandwidth limit for large messages persists even though small
	// ones arrive promptly.
	slowMemory = time.Minute
	// relearnLock is how long a lock that was seen to be shorter than configured is remembered.
	relearnLock = 10 * time.Minute
	// maxTransfers limits the history used to estimate bandwidth.
	maxTransfers = 64
)

// A batchLimiter limits the batch size, so messages arrive with time left on their locks. The
// broker locks a whole batch up front but transfers it serially: the last of n locks is
// n*size/bandwidth old on arrival. An aged lock immediately lowers the limit to fit; a batch of
// fresh locks doubles it until it is lifted. It does no I/O and is safe for concurrent use.
type batchLimiter struct {
	lock     time.Duration
	maxBatch int // the number of slots

	mu        sync.Mutex
	limit     int // 0 means unlimited
	transfers []transfer
	// fullLock is the longest that a lock can have left when its message is sent. It is less than
	// configured if the queue has a shorter lock duration or the local clock is ahead.
	fullLock time.Duration
	learned  time.Time
	// slow is when an aged lock last arrived, and slowSize the message size then, in bytes.
	slow     time.Time
	slowSize int
	// inTime counts messages that arrived fresh since the limit changed.
	inTime int
	// alone is true if a single message saturates the connection.
	alone    bool
	last     time.Time // when messages last arrived
	lowered  time.Time
	reported bool
}

// A transfer describes the result of one receive call.
type transfer struct {
	at          time.Time
	count, size int // number of messages, and their total size in bytes
}

// A batch describes the messages received and those still in transit.
type batch struct {
	transfer
	left      time.Duration // time until the earliest lock expiry that the broker stated
	requested time.Time     // when the oldest outstanding credit was issued
	inTransit int           // messages requested but not yet received
}

func newBatchLimiter(lock time.Duration, maxBatch int) *batchLimiter {
	return &batchLimiter{lock: lock, maxBatch: maxBatch, fullLock: lock}
}

// arrived records a batch. withdraw is true if messages in transit would arrive with expired or
// nearly expired locks. warning is set once per incident.
func (bl *batchLimiter) arrived(b batch) (withdraw bool, warning string) {
	bl.mu.Lock()
	defer bl.mu.Unlock()

	if b.at.Sub(bl.learned) > relearnLock {
		bl.fullLock = bl.lock
		bl.learned = b.at
	}

	// A message cannot have been locked before it was requested, which bounds the lock duration.
	if possible := b.left + b.at.Sub(b.requested); possible < bl.fullLock {
		bl.fullLock = max(possible, time.Second)
		bl.learned = b.at
	}

	bl.last = b.at
	bl.transfers = append(bl.transfers, b.transfer)
	if len(bl.transfers) > maxTransfers {
		bl.transfers = bl.transfers[1:]
	}

	age := max(bl.fullLock-b.left, 0)
	representative := b.size >= bl.slowSize/2 || b.at.Sub(bl.slow) > slowMemory
	bl.alone = false

	switch {
	case age > min(bl.fullLock/4, maxTransit):
		if size, rate := bl.rateLocked(b.at, age); rate >= minRate {
			return bl.lowerLocked(b, age, size, rate)
		}
	case age <= min(bl.fullLock/8, maxTransit/2) && bl.limit > 0 && representative:
		// The first message of a batch always arrives promptly, so wait until a whole batch has.
		bl.inTime += b.count
		if bl.inTime >= 2*bl.limit-1 {
			bl.raiseLocked()
		}
	}

	return false, ""
}

// rateLocked returns the mean message size and the bytes per second over the last age.
func (bl *batchLimiter) rateLocked(now time.Time, age time.Duration) (size int, rate float64) {
	count, total, since := 0, 0, now.Add(-age)
	for n := len(bl.transfers) - 1; n >= 0 && (bl.transfers[n].at.After(since) || count == 0); n-- {
		count += bl.transfers[n].count
		total += bl.transfers[n].size
	}
	return total / max(count, 1), float64(total) / max(age, time.Millisecond).Seconds()
}

// lowerLocked lowers the limit to the number of messages that can arrive in time.
func (bl *batchLimiter) lowerLocked(
	b batch,
	age time.Duration,
	size int,
	rate float64,
) (withdraw bool, warning string) {
	fits := int(rate * min(bl.fullLock/8, maxTransit/2).Seconds() / float64(max(size, 1)))
	current := bl.limit
	if current == 0 {
		current = bl.maxBatch
	}

	bl.alone = b.count+b.inTransit <= 1
	bl.limit = max(min(fits, current/2), 1)
	bl.inTime = 0
	bl.slow = b.at
	bl.slowSize = size
	bl.lowered = b.at

	if !bl.reported {
		warning = fmt.Sprintf(
			"a lock of %v arrived with %v left, because messages of %d bytes are transferred at %.0f bytes/s. "+
				"The batch size is now %d. Use a longer lock duration, lower concurrency, smaller messages or "+
				"more bandwidth",
			bl.lock, b.left.Round(time.Millisecond), size, rate, bl.limit)
		bl.reported = true
	}

	// Estimate the age of the last lock in transit when it arrives.
	lastAge := age + time.Duration(float64(b.inTransit*size)/rate*float64(time.Second))
	return b.inTransit > 0 && lastAge > bl.fullLock*3/4, warning
}

// raiseLocked doubles the limit, and lifts it once it reaches the number of slots.
func (bl *batchLimiter) raiseLocked() {
	bl.inTime = 0
	bl.limit *= 2
	if bl.limit >= bl.maxBatch {
		bl.limit = 0
		bl.reported = false
	}
}

// lost records a lock lost before its first renewal: it had expired on arrival, and the local clock
// is slow. It halves the limit once per batch, identified by the receive time.
func (bl *batchLimiter) lost(received, now time.Time) {
	bl.mu.Lock()
	defer bl.mu.Unlock()

	if received.Before(bl.lowered) {
		return
	}

	if bl.limit == 0 {
		bl.limit = bl.maxBatch
	}
	bl.limit = max(bl.limit/2, 1)
	bl.inTime = 0
	bl.lowered = now
	bl.slow = now
}

// room returns how many of n messages may be requested, or how long to wait. While one message
// saturates the connection, the next is requested only after it is settled or half its lock has
// passed, because its renewals would queue behind the next transfer.
func (bl *batchLimiter) room(n, inFlight int, now time.Time) (maxBatch int, wait time.Duration) {
	bl.mu.Lock()
	defer bl.mu.Unlock()

	if bl.limit == 0 {
		return n, 0
	}
	if wait := bl.last.Add(bl.fullLock / 2).Sub(now); bl.alone && inFlight > 0 && wait > 0 {
		return 0, wait
	}
	return min(n, bl.limit), 0
}

// lowBandwidth reports whether bandwidth is known to be low, so large optional requests should be
// skipped.
func (bl *batchLimiter) lowBandwidth() bool {
	bl.mu.Lock()
	defer bl.mu.Unlock()
	return bl.limit > 0
}

// measureBatch reports a batch to the [batchLimiter], and withdraws link credit if messages in
// transit would arrive with expired locks. It runs before processing starts, so processing uses the
// new connection.
func (r *Receiver) measureBatch(messages []*azservicebus.ReceivedMessage, l *Link) {
	if len(messages) == 0 {
		return
	}

	now := time.Now()
	b := batch{
		transfer:  transfer{at: now, count: len(messages)},
		left:      r.config.LockDuration,
		requested: l.requested,
		inTransit: l.outstanding(),
	}
	for _, m := range messages {
		b.size += sizeOf(m)
		if m.LockedUntil != nil {
			b.left = min(b.left, WallUntil(*m.LockedUntil, now))
		}
	}

	withdraw, warning := r.batches.arrived(b)
	if warning != "" {
		r.config.Notify(Notice{Kind: LowBandwidth, Detail: warning})
	}
	if withdraw {
		l.saturated = true
		r.discardCredit()
	}
}

// sizeOf estimates a message's size on the wire, in bytes.
func sizeOf(m *azservicebus.ReceivedMessage) int {
	const envelope = 300 // properties and annotations
	size := envelope + len(m.Body)
	if m.RawAMQPMessage != nil {
		for n, data := range m.RawAMQPMessage.Body.Data {
			if n > 0 || len(m.Body) == 0 { // the first is Body
				size += len(data)
			}
		}
		if text, ok := m.RawAMQPMessage.Body.Value.(string); ok {
			size += len(text)
		}
	}

	return size
}
