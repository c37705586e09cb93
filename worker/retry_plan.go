package worker

import (
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/worker/internal/breaker"
	"github.com/orderworker/orderworker/worker/internal/waitlist"
)

const (
	// movedBase and movedMax bound the wait before a handler reruns because its read set changed.
	// Many messages may contend for a document, and only one wins each round.
	movedBase = 20 * time.Millisecond
	movedMax  = 2 * time.Second

	// maxHold bounds a single wait.
	maxHold = 24 * time.Hour

	// expiryMargin is how long before its expiry a deferred message must be due, to allow for a
	// scan by another replica.
	expiryMargin = 5 * time.Minute
)

// plan decides what happens to an unfinished message and how long it waits. It records the due time
// in the note of d.
func (w *Worker) plan(d *delivery, r *progress, try int) (action, time.Duration) {
	f, wait := w.factsOf(d, r, try)
	a := decide(f)
	switch {
	case a == delay:
		wait = w.deliveryDelay(d)
	case a == abandon && d.session != nil && f.stopping && f.cause != CauseStopped:
		return leave, 0 // closing the session returns the message without spending a delivery
	case a == abandon && f.stopping:
		wait = max(time.Until(d.note.Due), 0)
	case a == abandon:
		wait = 0
	}

	if long := w.deferral(d, r, f, a, wait); long > 0 {
		a = deferMessage
		wait = long
	}

	// A new process tests the store with the message at the head of the queue, so a restart loop
	// would use up that message's deliveries. Leaving it locked makes the next process take
	// another.
	interrupted := f.cause == CauseUnavailable || f.cause == CauseStopped
	if a == abandon && f.stopping && interrupted && w.lowOnDeliveries(f.deliveries) {
		a = leave
	}

	d.note.Due = time.Now().Add(wait)
	return a, wait
}

// lowOnDeliveries reports whether a message has spent so many deliveries that restarts endanger it.
func (w *Worker) lowOnDeliveries(deliveries uint32) bool {
	return deliveries > 2 && 2*int(deliveries) >= w.config.MaxDeliveryCount
}

// probeRest returns how long a message stays deferred before it may spend the given delivery on a
// probe. Otherwise the only waiting message would lose a delivery with every restart.
func (w *Worker) probeRest(delivery uint32) time.Duration {
	spent := max(delivery, 1) - 1
	if !w.lowOnDeliveries(spent) {
		return 0
	}
	return w.config.Retry.delayFor(spent, w.config.MaxDeliveryCount)
}

// factsOf returns the inputs to decide for an unfinished message, and the wait before a retry
// within this delivery.
func (w *Worker) factsOf(d *delivery, r *progress, try int) (facts, time.Duration) {
	c := w.config.Retry
	left := c.holdFor(d.message.DeliveryCount) - time.Since(d.received)
	f := facts{
		cause:         r.Cause,
		delayed:       d.delayed || r.running(),
		lockLost:      d.lock.left() == 0,
		stopping:      w.stopping(),
		triesLeft:     try < c.Attempts && (!d.recalled() || !w.crowded()),
		deliveries:    d.message.DeliveryCount,
		maxDeliveries: w.config.MaxDeliveryCount,
		pinned:        r.mustHold(),
		spreadLeft:    time.Since(d.received) < max(c.Spread, c.HoldFor),
	}

	var wait time.Duration
	switch {
	case r.Cause == CauseHandlerOutage, r.mayBeDownstream() && d.note.Blame == waitlist.Outage:
		f.cause = CauseHandlerOutage
		wait = c.HoldFor
	case r.Cause == CauseStateMoved:
		wait = backoff.Policy{Base: movedBase, Max: movedMax}.Wait(r.HandlerRuns - 1)
	case r.Cause == CauseRetryLater && r.RetryAfter > 0:
		// A longer request gets the rest of this delivery. If the message were abandoned now it
		// would come straight back and spend all its deliveries.
		wait = max(min(r.RetryAfter, left-1), 1)
	default:
		wait = max(c.backoff().Wait(try-1), min(r.RetryAfter, breaker.MaxHint))
	}

	f.holdLeft = wait < left
	return f, wait
}

// deliveryDelay returns the wait between this delivery of a failing message and the next.
func (w *Worker) deliveryDelay(d *delivery) time.Duration {
	c, n := w.config.Retry, d.message.DeliveryCount
	if d.recalled() && int(n)+1 == w.config.MaxDeliveryCount && time.Since(d.note.FirstFailure) >= c.Spread*3/4 {
		return 0 // the last deferral included this wait
	}
	return c.delayFor(n, w.config.MaxDeliveryCount)
}

// deferral returns how long to defer a message instead of carrying out a, or 0 not to defer it.
// Deferring spends a delivery, so it never lasts less than this delivery's share of Retry.Spread.
func (w *Worker) deferral(d *delivery, r *progress, f facts, a action, wait time.Duration) time.Duration {
	if !w.deferrals.enabled() || !f.spare() || f.pinned && a == retry || d.sequence == 0 {
		return 0
	}

	c := w.config.Retry
	share := c.delayFor(f.deliveries, f.maxDeliveries)
	life := maxHold
	// A deferred message must be due before it expires. Check TimeToLive too, because without one
	// the SDK sets ExpiresAt to the enqueue time.
	if m := d.message; m.ExpiresAt != nil && m.TimeToLive != nil && *m.TimeToLive > 0 {
		life = min(life, time.Until(*m.ExpiresAt)-expiryMargin)
	}

	switch {
	case a != retry && a != delay && a != abandon:
		return 0
	case f.cause == CauseHandlerOutage && a == retry && d.probe:
		return 0 // a probe keeps its lock, so that probing spends no deliveries
	case f.cause == CauseHandlerOutage && d.note.Dependency != "":
		wait = life // until a probe succeeds
	case f.cause == CauseHandlerOutage:
		wait = min(c.holdFor(f.deliveries), life, waitlist.Patience-time.Since(d.note.FirstFailure))
	case a == abandon:
		// At shutdown, defer instead of abandoning. Back at the head of the queue, the same message
		// would lose a delivery with every restart.
		if !f.stopping || wait < share && f.deliveries == 1 {
			return 0
		}
	case f.cause == CauseRetryLater && r.RetryAfter >= share:
		wait = min(r.RetryAfter, maxHold)
	case a == retry && (!w.crowded() || f.cause == CauseStateMoved && f.triesLeft):
		return 0 // a short wait under the lock spends no delivery
	case int(f.deliveries)+2 == f.maxDeliveries:
		// The next delivery cannot be deferred, so take its wait now.
		wait = share + c.delayFor(f.deliveries+1, f.maxDeliveries)
	}

	wait = max(wait, share)
	if wait > life {
		return 0
	}
	return wait
}
