package pace

import (
	"math"
	"slices"
	"time"
)

// Rates are in tokens per second. A token starts a message or repeats a throttled request.
const (
	// firstRate is the least that a bucket begins with. A rate that is too high is corrected by a
	// few quick 429s, but one that is too low only grows with its few tokens.
	firstRate = 20.0
	minRate   = 0.5

	// A 429 takes a quarter off the rate, but leaves nine tenths of what the store accepts.
	slowdown  = 0.75
	keptShare = 0.9

	// Each token adds step to the rate. That is more in proportion for a slow replica, so replicas
	// converge on equal shares. The bounds, as shares of the rate, keep the number of tokens
	// between two 429s in the tens at any rate.
	step      = 0.2
	minGrowth = 0.003
	maxGrowth = 0.012
	// headroom limits the rate to a multiple of what the store has been accepting, plus firstRate.
	headroom = 1.25

	// A slow bucket has too few tokens to grow by. So, up to firstRate, its rate is at least
	// recovery times the square of the seconds since its last 429: 1.8 after three seconds, and 5
	// after five.
	recovery = 0.2

	// The rates of replicas drift apart, so a slow one would still hold messages when the others
	// have finished and leave their throughput unused. It notices that the backlog has ended
	// because a token no longer makes room for a new message: the next message is overdue. The
	// messages that still wait then get a rate of at least backlogEndRate times the square of the
	// overdue seconds: 7.5 after half a second.
	backlogEndRate = 30.0
)

const (
	// pacedFor is how long a bucket stays paced after its last 429.
	pacedFor = 30 * time.Second
	// maxPause limits how long the hint of one 429 holds up other messages.
	maxPause = time.Second
	// catchUp is how far a late timer may be made up for.
	catchUp = 10 * time.Millisecond
)

// A bucket is a token bucket that saves up no tokens, and whose rate adapts to the 429s. The
// pacer's lock guards it.
type bucket struct {
	rate float64 // 0 while the bucket is not paced

	// accepted estimates the tokens per second that were not throttled, as of countedAt.
	accepted  float64
	countedAt time.Time

	throttledAt, slowedAt time.Time
	arrivedAt             time.Time // when the latest message asked for a token
	next                  time.Time // when the next token is due

	// Repeats go first, because the timeout of their store call is running.
	repeats, starts []*Token
	timer           *time.Timer // nil unless it is pending
}

func (b *bucket) waiting() int { return len(b.repeats) + len(b.starts) }

func (b *bucket) paced(now time.Time) bool { return b.rate > 0 && now.Sub(b.throttledAt) < pacedFor }

// count adds to a sum that decays with a time constant of one second, and so tracks a rate.
func (b *bucket) count(now time.Time, tokens float64) {
	b.accepted = max(b.accepted*math.Exp(-now.Sub(b.countedAt).Seconds())+tokens, 0)
	b.countedAt = now
}

// take takes a token if one is due.
func (b *bucket) take(now time.Time) bool {
	paced := b.paced(now)
	if paced && now.Before(b.next) {
		return false
	}

	b.count(now, 1)
	if !paced {
		return true
	}

	if now.Sub(b.next) > catchUp {
		b.next = now
	}

	quiet := now.Sub(b.throttledAt).Seconds()
	b.rate = max(b.rate, min(recovery*quiet*quiet, firstRate))

	overdue := b.overdue(now)
	b.next = b.next.Add(time.Duration(float64(time.Second) / max(b.rate, backlogEndRate*overdue*overdue)))

	grown := b.rate + min(max(step, minGrowth*b.rate), maxGrowth*b.rate)
	b.rate = max(b.rate, min(grown, headroom*b.accepted+firstRate))
	return true
}

// overdue returns the seconds by which the next message is late. They count from the latest
// slowdown at most, because a 429 shows that no throughput is unused.
func (b *bucket) overdue(now time.Time) float64 {
	late := now.Sub(b.arrivedAt).Seconds() - 1/b.rate
	return max(min(late, now.Sub(b.slowedAt).Seconds()), 0)
}

// grant gives the tokens that are due to those who wait.
func (b *bucket) grant(now time.Time) {
	for b.waiting() > 0 && b.take(now) {
		queue := &b.repeats
		if len(b.repeats) == 0 {
			queue = &b.starts
		}

		token := (*queue)[0]
		*queue = (*queue)[1:]
		token.tracker.tokenAt = now
		close(token.ready)
	}
}

func (b *bucket) leave(token *Token) {
	isToken := func(other *Token) bool { return other == token }
	b.repeats = slices.DeleteFunc(b.repeats, isToken)
	b.starts = slices.DeleteFunc(b.starts, isToken)
}

// slow records a 429, and grants no token until its retry hint has passed. Requests in flight are
// throttled together, so one whose token came before the latest pause ended does not lower the rate
// again.
func (b *bucket) slow(now, tokenAt time.Time, hint time.Duration) {
	b.count(now, -1)

	resume := now.Add(min(hint, maxPause))
	if resume.After(b.next) {
		b.next = resume
	}

	switch {
	case !b.paced(now):
		b.rate = max(keptShare*b.accepted, firstRate)
		b.slowedAt = resume
	case tokenAt.After(b.slowedAt):
		b.rate = min(b.rate, max(slowdown*b.rate, keptShare*b.accepted, minRate))
		b.slowedAt = resume
	}

	b.throttledAt = now
}
