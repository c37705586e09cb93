// Package grace times the period after a store outage in which an expired lease does not show that
// its holder is gone.
//
// Suppose that replica A charges a card, and an outage keeps it from renewing its lease and from
// storing the result. When the store is back, replica B gets a copy of the message and finds the
// lease expired. Treating the claim as in doubt would repeat the charge or need an operator,
// although A is about to store its result. So B waits for as long as its period is active.
//
// A process must have seen the outage to wait. An idle worker sees it when it reads the manifest,
// and shares it with the Committer of its program. A process that has just started cannot know
// whether there was one, so it begins with a shorter period.
package grace

import (
	"sync/atomic"
	"time"
)

// A Period begins again whenever an outage is seen. It is safe for concurrent use.
type Period struct {
	afterOutage, afterStart time.Duration
	until                   *atomic.Pointer[time.Time]
}

// New returns a period that has not begun. probeInterval is the longest time between two probes of
// an open circuit breaker.
//
// The outage may go on for one probeInterval after it was last seen. The holder then needs up to
// another to notice the recovery, or a lease to renew, whichever is longer.
//
// After a start, the period allows for two renewals. That delays no recovery from a crash of the
// previous process, whose leases last at least as long.
func New(probeInterval, lease time.Duration) *Period {
	return &Period{
		afterOutage: probeInterval + max(probeInterval, lease),
		afterStart:  lease * 2 / 3,
		until:       new(atomic.Pointer[time.Time]),
	}
}

// Extend restarts the period.
func (p *Period) Extend() { p.until.Store(new(time.Now().Add(p.afterOutage))) }

// Start begins the period of a new process, which cannot know whether an outage has just ended.
func (p *Period) Start() { p.until.CompareAndSwap(nil, new(time.Now().Add(p.afterStart))) }

// Active reports whether the period has begun and not yet ended.
func (p *Period) Active() bool {
	until := p.until.Load()
	return until != nil && time.Now().Before(*until)
}

// Follow makes p and leader begin and end together, so that an outage that extends either counts
// for both. p must not be in use yet.
func (p *Period) Follow(leader *Period) { p.until = leader.until }
