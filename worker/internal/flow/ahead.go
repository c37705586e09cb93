package flow

import (
	"sync"
	"time"
)

const (
	// aheadHorizon is how long a message that is received ahead may expect to wait for a slot.
	aheadHorizon = time.Second
	// aheadRoundTrips is how many round trips to the broker the extra credits cover. A freed credit
	// can wait for one behind a pending receive call, and needs another to bring a message. The
	// third is the margin by which the rate can grow.
	aheadRoundTrips = 3
	// maxAheadPerSlot and maxAheadBytes bound what a worker holds when its messages turn slow.
	maxAheadPerSlot = 6
	maxAheadBytes   = 8 << 20
	// maxAheadPause is the longest pause between bursts through which the extra credits are kept.
	maxAheadPause = time.Minute
)

// ahead counts the link credits beyond one per slot. They keep messages in transit while the slots
// are busy, so that a free slot does not wait for the broker. With runs of 10 ms and a round trip
// of 20 ms, a slot that asked for its next message would otherwise be idle most of the time.
//
// It wants as many credits as the worker settles messages in aheadRoundTrips round trips, within
// the bounds of aheadHorizon, maxAheadPerSlot and maxAheadBytes. That comes to none under light
// load, slow handlers or a low rate limit. The circuit breaker allows none during a store outage,
// or before the first commit of a process. A message that could not safely be returned does not
// count (see [Resources.ExcludeFromReceiveAhead]), so nothing is received ahead from a queue with a
// time to live of minutes, or with at most two deliveries.
//
// The count rises by one when a message is settled, and falls by one when a credit is returned. So
// it never takes back a credit that the broker already has, which would cost a new connection. Only
// a worker that settles nothing for its idleLimit loses all at once.
//
// Messages that are already on their way stay with this worker, even if they turn out slow or the
// store fails. Their locks are renewed, and a shutdown runs those that may still begin. Each of the
// others loses a delivery.
//
// It is safe for concurrent use.
type ahead struct {
	slots     int
	rateLimit float64
	credits   *Credits
	settling  *slots
	// expired is called when all extra credits are taken back.
	expired func()

	mu      sync.Mutex
	extra   int
	watched bool        // a call of expire is scheduled
	settled []time.Time // when the latest messages were settled, oldest first
	// running and roundTrip are how long a message typically holds a slot, and takes to settle.
	running   time.Duration
	roundTrip time.Duration
	// size follows the largest bodies at once, and smaller ones gradually.
	size int64
	// idleLimit is how long the extra credits are kept without a settlement. paused is when the
	// latest longer pause began.
	idleLimit time.Duration
	paused    time.Time
}

// snapshot returns the credits in use and the extra credits at one instant.
func (a *ahead) snapshot() (used, extra int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.credits.InUse(), a.extra
}

// arrived records the size of a message's body.
func (a *ahead) arrived(size int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.size = max(size, a.size-a.size/64)
}

// free returns a message's credit, and gives it up if there are too many.
func (a *ahead) free() {
	a.mu.Lock()
	defer a.mu.Unlock()

	if a.extra > a.wantedLocked() {
		a.setLocked(a.extra - 1)
	}
	a.credits.Free()
}

// finished records a settled message, and adds a credit if there are too few.
func (a *ahead) finished(running, settling time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()

	a.running = blend(a.running, running)
	a.roundTrip = blend(a.roundTrip, settling)
	a.settled = append(a.settled, time.Now())
	if len(a.settled) > (maxAheadPerSlot+1)*a.slots {
		a.settled = a.settled[1:]
	}

	if a.extra >= a.wantedLocked() {
		return
	}

	a.setLocked(a.extra + 1)
	if !a.watched {
		a.watchLocked()
	}
}

// watchLocked schedules expire. If the credits are needed again within maxAheadPause of the last
// burst, it keeps them through pauses of twice that length from now on. Otherwise every burst would
// cost a connection.
func (a *ahead) watchLocked() {
	a.idleLimit = aheadHorizon
	if pause := time.Since(a.paused); pause < maxAheadPause {
		a.idleLimit = min(2*pause, maxAheadPause)
	}

	a.watched = true
	time.AfterFunc(a.idleLimit, a.expire)
}

// wantedLocked returns how many extra credits the current rate needs.
func (a *ahead) wantedLocked() int {
	cover := min(aheadRoundTrips*a.roundTrip, aheadHorizon)
	since := time.Now().Add(-a.running - cover)
	for len(a.settled) > 1 && a.settled[0].Before(since) {
		a.settled = a.settled[1:]
	}

	// A credit is busy for a run and the round trips, so each message that was settled within that
	// time needed its own. While the slots' credits suffice, nothing is received ahead.
	wanted := len(a.settled) - a.slots

	// Slow runs that happen to end together are no sign of a high rate.
	wanted = min(wanted, int(float64(a.slots)*cover.Seconds()/max(a.running, time.Microsecond).Seconds()))
	if a.rateLimit > 0 {
		wanted = min(wanted, int(a.rateLimit*cover.Seconds())-a.slots) // those in the slots already wait
	}
	return max(min(wanted, int(maxAheadBytes/max(a.size, 1))), 0)
}

func (a *ahead) setLocked(extra int) {
	a.extra = extra
	a.settling.resize(a.slots + extra) // as many messages leave per round trip as arrive
}

// expire takes back the extra credits if a pause has outlasted the idleLimit.
func (a *ahead) expire() {
	a.mu.Lock()
	last := a.settled[len(a.settled)-1]
	left := a.idleLimit - time.Since(last)
	had := a.extra > 0
	a.watched = had && left > 0
	if a.watched {
		time.AfterFunc(left, a.expire)
		a.mu.Unlock()
		return
	}

	if had {
		a.paused = last
	}
	a.setLocked(0)
	a.mu.Unlock()
	if had {
		a.expired()
	}
}

// blend returns a moving average with one more sample.
func blend(average, sample time.Duration) time.Duration {
	if average == 0 {
		return sample
	}
	return average + (sample-average)/8
}
