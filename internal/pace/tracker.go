package pace

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
)

const (
	// maxRepeatTime limits how long one throttled request is repeated. It is also how long a store
	// must accept no write for that failure to count as an outage, and how long after the last 429
	// a client's request needs a token.
	maxRepeatTime = 5 * time.Second
	// starvedAfter is the time without an accepted write after which repeats need no token. At a
	// low rate they would lose to the store's other clients until those looked like an outage.
	starvedAfter = maxRepeatTime / 2
	// headStart is how much later than others a [Costly] request is repeated: a few round trips.
	headStart = 20 * time.Millisecond

	// ClientPatience is how long a client's request waits for a token, and how long it must stay
	// throttled to slow later ones.
	ClientPatience = time.Second
)

// repeatBackoff applies if the store's hint is shorter.
var repeatBackoff = backoff.Policy{Base: 20 * time.Millisecond, Max: time.Second}

// A Tracker connects the store requests of one message, outbox, request or probe to a [Pacer]. A
// nil Tracker is never paced, and its throttled requests are left to the store's client.
type Tracker struct {
	pacer *Pacer

	crowdedOut atomic.Bool

	// guarded by the pacer's lock
	partition string
	tokenAt   time.Time // of the latest token; zero once a 429 has been counted against it
	throttled bool
	client    bool // a client's request, not a message
}

type (
	trackerKey struct{}
	urgentKey  struct{}
	costlyKey  struct{}
)

// WithTracker returns a context with a new tracker.
func (p *Pacer) WithTracker(ctx context.Context) context.Context {
	return context.WithValue(ctx, trackerKey{}, &Tracker{pacer: p})
}

// Urgent returns a context whose throttled requests are repeated without waiting for a token. It is
// for calls that must not queue behind new work, such as a step's result, the renewal and release
// of a claim, a probe, or an HTTP request that has begun.
func Urgent(ctx context.Context) context.Context { return context.WithValue(ctx, urgentKey{}, true) }

// Costly is [Urgent] for requests that can take most of a second's throughput. They are repeated
// just after the others that were throttled with them.
//
// Suppose that a client's read and the listings of six relays are all told to come back in the next
// second. If they came together, two pages could use up that second before the read arrived, and so
// on until the client was turned away.
//
// A request gives way only for starvedAfter, so that the store's other clients cannot shut it out.
func Costly(ctx context.Context) context.Context {
	return context.WithValue(Urgent(ctx), costlyKey{}, true)
}

// From returns the tracker of ctx, or nil.
func From(ctx context.Context) *Tracker {
	t, _ := ctx.Value(trackerKey{}).(*Tracker)
	return t
}

// Start returns the token that an attempt at a message must wait for, or nil.
func (t *Tracker) Start(partition string) *Token {
	if t == nil {
		return nil
	}
	return t.pacer.start(t, partition)
}

// Admit is [Tracker.Start] for a client's request. It waits for the token, and returns false if the
// request should be turned away instead. It turns none away once the throttling has ended, although
// the bucket stays slow for longer.
func (t *Tracker) Admit(ctx context.Context, partition string) bool {
	t.pacer.mu.Lock()
	t.client = true
	recovered := time.Since(t.pacer.throttledAt) >= maxRepeatTime
	t.pacer.mu.Unlock()

	token := t.Start(partition)
	if token == nil {
		return true
	}
	if recovered {
		token.Leave()
		return true
	}

	select {
	case <-token.Ready():
		return true
	case <-time.After(ClientPatience):
	case <-ctx.Done():
	}

	token.Leave()
	return false
}

// Wrote records that the store has accepted a write.
func (t *Tracker) Wrote() { t.pacer.wroteAt.Store(new(time.Now())) }

// CrowdedOut reports whether, since the last call, a request was given up while the store accepted
// other writes of this replica. Such a failure is neither an outage nor the fault of the message,
// so it does not count towards the circuit breaker, and the message waits within its delivery.
func (t *Tracker) CrowdedOut() bool { return t != nil && t.crowdedOut.Swap(false) }

// Repeats times the repetitions of one throttled request.
type Repeats struct {
	tracker *Tracker
	began   time.Time
	giveUp  time.Time
	count   int
}

// Repeats is called at a request's first 429. The repetitions get half of the time that ctx has
// left, so that the timeout does not cut off the last one and leave its outcome unknown.
func (t *Tracker) Repeats(ctx context.Context) *Repeats {
	limit := maxRepeatTime
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}

	now := time.Now()
	return &Repeats{tracker: t, began: now, giveUp: now.Add(limit)}
}

// Wait records a 429, and waits until the request may be sent again. It returns false if the
// request should fail instead. hint is the store's retry delay.
func (r *Repeats) Wait(ctx context.Context, hint time.Duration) bool {
	t := r.tracker
	t.pacer.throttled(t, hint, time.Since(r.began))

	limited, cancel := context.WithDeadline(ctx, r.giveUp)
	defer cancel()

	delay := max(hint, repeatBackoff.Wait(r.count))
	if ctx.Value(costlyKey{}) != nil && time.Since(r.began) < starvedAfter {
		delay += headStart
	}

	r.count++
	if hint < time.Until(r.giveUp) && backoff.Sleep(limited, delay) && r.awaitToken(limited) {
		return true
	}

	t.crowdedOut.Store(t.pacer.sinceWrite() < maxRepeatTime)
	return false
}

func (r *Repeats) awaitToken(ctx context.Context) bool {
	if ctx.Value(urgentKey{}) != nil {
		return true
	}

	p := r.tracker.pacer
	token := p.repeat(r.tracker)
	if token == nil {
		return true
	}

	for ctx.Err() == nil && p.sinceWrite() < starvedAfter {
		select {
		case <-token.Ready():
			return true
		case <-time.After(starvedAfter - p.sinceWrite()):
		case <-ctx.Done():
		}
	}

	token.Leave()
	return ctx.Err() == nil
}
