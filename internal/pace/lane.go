package pace

import (
	"math"
	"slices"
	"time"
)

// Rates are in ticks per second. A tick starts a message or repeats a throttled request.
const (
	// firstRate is the least that a lane begins with. A rate that is too high is corrected by a few
	// quick 429s, but one that is too low only by slow ticks.
	firstRate = 20.0
	minRate   = 0.5

	// A 429 takes a quarter off the rate, but leaves nine tenths of what the store accepts.
	slowdown  = 0.75
	keptShare = 0.9

	// Each tick adds step to the rate. That is more in proportion for a slow replica, so replicas
	// converge on equal shares. The bounds, as shares of the rate, keep the number of ticks between
	// two 429s in the tens at any rate.
	step      = 0.2
	minGrowth = 0.003
	maxGrowth = 0.012
	// headroom limits the rate to a multiple of what the store has been accepting, plus firstRate.
	headroom = 1.25

	// A slow lane has too few ticks to grow by. So, up to firstRate, its rate is at least recovery
	// times the square of the seconds since its last 429: 1.8 after three seconds, and 5 after five.
	recovery = 0.2

	// In a backlog, each tick makes room for a new message. When that is overdue, the backlog has
	// ended, and the other replicas are leaving their shares unused. The messages that still wait
	// then get at least hurry times the square of the overdue seconds: 7.5 after half a second.
	hurry = 30.0
)

const (
	// memory is how long a lane stays paced after its last 429.
	memory = 30 * time.Second
	// maxPause limits how long the hint of one 429 holds up other messages.
	maxPause = time.Second
	// catchUp is how far a late timer may be made up for.
	catchUp = 10 * time.Millisecond
)

// A lane grants ticks at a rate. The pacer's lock guards it.
type lane struct {
	rate float64 // 0 while the lane is not paced

	// accepted estimates the ticks per second that were not throttled, as of countedAt.
	accepted  float64
	countedAt time.Time

	throttledAt, slowedAt time.Time
	arrivedAt             time.Time // when the latest message asked for a tick
	next                  time.Time // when the next tick is due

	// Repeats go first, because the timeout of their store call is running.
	repeats, starts []*Tick
	timer           *time.Timer // nil unless it is pending
}

func (l *lane) waiting() int { return len(l.repeats) + len(l.starts) }

func (l *lane) paced(now time.Time) bool { return l.rate > 0 && now.Sub(l.throttledAt) < memory }

// count adds to a sum that decays with a time constant of one second, and so tracks a rate.
func (l *lane) count(now time.Time, ticks float64) {
	l.accepted = max(l.accepted*math.Exp(-now.Sub(l.countedAt).Seconds())+ticks, 0)
	l.countedAt = now
}

// take takes a tick if one is due.
func (l *lane) take(now time.Time) bool {
	paced := l.paced(now)
	if paced && now.Before(l.next) {
		return false
	}

	l.count(now, 1)
	if !paced {
		return true
	}

	if now.Sub(l.next) > catchUp {
		l.next = now
	}

	quiet := now.Sub(l.throttledAt).Seconds()
	l.rate = max(l.rate, min(recovery*quiet*quiet, firstRate))

	overdue := l.overdue(now)
	l.next = l.next.Add(time.Duration(float64(time.Second) / max(l.rate, hurry*overdue*overdue)))

	grown := l.rate + min(max(step, minGrowth*l.rate), maxGrowth*l.rate)
	l.rate = max(l.rate, min(grown, headroom*l.accepted+firstRate))
	return true
}

// overdue returns the seconds by which the next message is late. They count from the latest
// slowdown at most, because a 429 shows that no throughput is unused.
func (l *lane) overdue(now time.Time) float64 {
	late := now.Sub(l.arrivedAt).Seconds() - 1/l.rate
	return max(min(late, now.Sub(l.slowedAt).Seconds()), 0)
}

// grant gives the ticks that are due to those who wait.
func (l *lane) grant(now time.Time) {
	for l.waiting() > 0 && l.take(now) {
		queue := &l.repeats
		if len(l.repeats) == 0 {
			queue = &l.starts
		}

		tick := (*queue)[0]
		*queue = (*queue)[1:]
		tick.tracker.tickAt = now
		close(tick.ready)
	}
}

func (l *lane) leave(tick *Tick) {
	isTick := func(other *Tick) bool { return other == tick }
	l.repeats = slices.DeleteFunc(l.repeats, isTick)
	l.starts = slices.DeleteFunc(l.starts, isTick)
}

// slow records a 429, and grants no tick until its hint has passed. Requests in flight are
// throttled together, so one whose tick came before the latest pause ended does not lower the rate
// again.
func (l *lane) slow(now, tickAt time.Time, hint time.Duration) {
	l.count(now, -1)

	resume := now.Add(min(hint, maxPause))
	if resume.After(l.next) {
		l.next = resume
	}

	switch {
	case !l.paced(now):
		l.rate = max(keptShare*l.accepted, firstRate)
		l.slowedAt = resume
	case tickAt.After(l.slowedAt):
		l.rate = min(l.rate, max(slowdown*l.rate, keptShare*l.accepted, minRate))
		l.slowedAt = resume
	}

	l.throttledAt = now
}
