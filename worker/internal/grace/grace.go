// Package grace times the period after a store outage in which an expired lease does not show that
// its holder is gone, because no holder could renew.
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

// New allows for an outage that lasts until the next probe, after which the holder needs a probe or
// a renewal of its own. After a start it allows for two renewals. That delays no recovery from a
// crash at that moment, whose leases last at least as long.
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
