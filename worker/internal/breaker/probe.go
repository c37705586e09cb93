package breaker

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
)

const (
	// idleAfter is how long the store may be idle before it is probed. Otherwise an idle worker
	// would never notice an outage.
	idleAfter = 20 * time.Second
	// trialWait is how long the trial after an incident waits for a message to try.
	trialWait = 10 * time.Second
)

// Run probes the store until ctx is done: whenever its health is in doubt, and periodically while
// idle. inFlight returns the number of messages in flight.
func (b *Breaker) Run(ctx context.Context, probe func(context.Context) Report, inFlight func() int) {
	// The deadline spans changes, because every inconclusive commit is one.
	var trialOver <-chan time.Time

	for ctx.Err() == nil {
		state, changed := b.Watch()
		if state != Trial || trialOver == nil {
			trialOver = b.trialOver()
		}

		if state == Starting || state == Open {
			if !backoff.Sleep(ctx, b.probeWait()) {
				continue
			}

			// A probe that shutdown cancelled is no evidence of an outage.
			r := probe(ctx)
			if !r.failed() || ctx.Err() == nil {
				b.recordProbe(r)
			}
			continue
		}

		select {
		case <-changed:
		case <-ctx.Done():
		case <-trialOver:
			trialOver = nil
			b.endIdleTrial(inFlight())
		case <-time.After(idleAfter + rand.N(idleAfter)):
			b.probeIdle(ctx, probe)
		}
	}
}

// trialOver fires when the trial after an incident has waited long enough for a message to try.
func (b *Breaker) trialOver() <-chan time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.state != Trial || !b.incidentLocked() {
		return nil
	}
	return time.After(trialWait)
}

// probeIdle probes an idle store. One failure may be transient; two in a row open the breaker.
func (b *Breaker) probeIdle(ctx context.Context, probe func(context.Context) Report) {
	begun := time.Now()
	b.mu.Lock()
	lastReport := b.lastReport
	b.mu.Unlock()
	if begun.Sub(lastReport) < idleAfter {
		return
	}

	r := probe(ctx)
	if r.failed() && backoff.Sleep(ctx, b.config.Backoff.Base/2+b.config.Backoff.Wait(0)) {
		r = probe(ctx)
	}
	if ctx.Err() == nil {
		b.recordIdleProbe(r, begun)
	}
}

// probeWait returns the delay before the next probe, and counts it.
func (b *Breaker) probeWait() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()

	wait := time.Duration(0)
	if b.state != Starting {
		wait = b.config.Backoff.Wait(b.probes)
		b.probes++
	}
	return max(wait, time.Until(b.retryAt))
}

// recordProbe records a probe result.
func (b *Breaker) recordProbe(r Report) {
	b.mu.Lock()
	var change Change
	b.lastReport = time.Now()
	switch {
	case b.state != Open && b.state != Starting:
	case r.failed():
		change = b.openLocked(r)
	default:
		if b.state == Starting { // report ready now, since an idle worker may never commit
			change = Change{Closed: true}
		}
		b.state = Trial
		b.loneFailuresMayTry = false
		b.broadcastLocked()
	}

	b.mu.Unlock()
	b.notify(change)
}

// Trip opens the breaker for the failure of a call that, like a probe, belongs to no message.
func (b *Breaker) Trip(r Report) {
	b.mu.Lock()
	b.lastReport = time.Now()
	change := b.openLocked(r)
	b.mu.Unlock()

	b.notify(change)
}

// recordIdleProbe records the result of an idle probe that started at begun. Any commit result
// since then takes precedence.
func (b *Breaker) recordIdleProbe(r Report, begun time.Time) {
	b.mu.Lock()
	var change Change
	working := b.state == Closed || b.state == Ramp || b.state == Trial && !b.incidentLocked()
	switch {
	case working && r.failed() && !b.lastReport.After(begun):
		change = b.openLocked(r)
	case !r.failed() && b.state == Ramp && b.active == 0:
		b.closeLocked() // there is no traffic to ramp up
	}

	b.lastReport = time.Now()
	b.mu.Unlock()
	b.notify(change)
}

// endIdleTrial ends a trial that had no message to try, relying on the probe alone. Otherwise it
// lets the waiting lone failures try, since no other message has been conclusive.
func (b *Breaker) endIdleTrial(inFlight int) {
	b.mu.Lock()
	idle := inFlight == 0 && b.active == 0

	var change Change
	switch {
	case b.state != Trial:
	case idle && !b.proven:
		change = b.endIncidentLocked() // report ready, but stay in Trial until the first commit
		b.broadcastLocked()
	case idle:
		change = b.rampLocked()
	case b.history.waiting > 0 && !b.loneFailuresMayTry:
		b.loneFailuresMayTry = true
		b.broadcastLocked()
	}

	b.mu.Unlock()
	b.notify(change)
}
