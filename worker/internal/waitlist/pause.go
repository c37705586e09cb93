package waitlist

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	// A probe that ends in doubt costs an operator a decision. So the next one waits for a quarter
	// of the time that the pause has lasted, within these bounds.
	minPauseWait = 5 * time.Second
	maxPauseWait = 15 * time.Minute
	// successesToResume is how many probes in a row end a pause. After a single one, a provider that
	// fails nine calls in ten would get a replica's whole concurrency at every tenth probe.
	successesToResume = 5
	// relapseWithin is how soon after the end of a pause the next one counts as its continuation.
	relapseWithin = time.Minute
	// successesAfterRelapse then replaces successesToResume.
	successesAfterRelapse = 20
	// wakeAgainAfter is how soon another message is woken if a probe has not reached its call. It
	// may have been a duplicate, or have gone to another replica.
	wakeAgainAfter = time.Second
)

// A pause bounds the calls that an outage leaves in doubt under worker.AtMostOnce: while a step's
// calls keep ending in doubt, only a probe makes that call, and only that call's success ends the
// wait. The other messages wait as they do for an unavailable dependency, so they are never poison.
//
// The list's lock protects it.
type pause struct {
	scope Scope
	// doubts counts up for a call in doubt, and down for one that succeeds. The pause begins at
	// Config.Threshold.
	doubts int

	timer *time.Timer // wakes the next probe; nil unless the pause is active
	since time.Time
	ended time.Time

	probeDue   time.Time
	probeBegan time.Time
	probing    bool // a run is the probe
	successes  int  // of the latest probes
	needed     int  // the successes that end the pause
	// spare counts the calls that may begin beside the probes: see [List.confirmedLocked].
	spare int
	// atRandom is true if the next probe is any message, instead of the newest. It changes whenever a
	// probe fails, so that a batch of invalid messages cannot hide a healthy provider.
	atRandom bool
}

func (p *pause) active() bool { return p != nil && p.timer != nil }

// holds reports whether a call has to wait. p may be nil.
func (p *pause) holds() bool { return p.active() && !p.wantsProbe() && p.spare == 0 }

func (p *pause) wantsProbe() bool { return !p.probing && !time.Now().Before(p.probeDue) }

func (p *pause) stop() {
	if p.active() {
		p.timer.Stop()
		p.timer = nil
	}
}

func (p *pause) probeAfter(d time.Duration) {
	p.probeDue = time.Now().Add(d)
	p.timer.Reset(0)
}

func (p *pause) backOff() { p.probeAfter(min(max(time.Since(p.since)/4, minPauseWait), maxPauseWait)) }

// countLocked counts a call that was no probe, and begins the pause at the threshold.
func (l *List) countLocked(s Scope, o Outcome, detail string) {
	p := l.pauses[s]
	if o == Succeeded && p != nil && !p.active() {
		p.doubts = max(p.doubts-1, 0)
	}
	if o != InDoubt {
		return
	}

	if p == nil {
		if len(l.pauses) >= maxScopes {
			maps.DeleteFunc(l.pauses, func(_ Scope, p *pause) bool { return !p.active() })
		}
		p = &pause{scope: s}
		l.pauses[s] = p
	}

	p.doubts++
	if p.doubts >= l.config.Threshold && !p.active() {
		l.pauseLocked(p, detail)
	}
}

func (l *List) pauseLocked(p *pause, detail string) {
	if time.Since(p.ended) < relapseWithin {
		// Each relapse costs a replica's concurrency, so it counts as if the pause had lasted twice as
		// long.
		p.since = p.since.Add(-min(time.Since(p.since), 4*maxPauseWait))
		p.needed = successesAfterRelapse
	} else {
		p.since = time.Now()
		p.needed = successesToResume
	}

	p.successes = 0
	p.spare = 0
	p.timer = time.AfterFunc(maxPauseWait, func() { l.wakeProbe(p) })
	p.backOff()
	l.startLocked(l.groupLocked(p.scope), detail)
}

func (l *List) resumeLocked(p *pause) {
	p.stop()
	p.doubts = 0
	p.ended = time.Now()
	l.succeededLocked(p.scope, l.nowLocked())
}

// probedLocked records the outcome of a probe, and schedules the next or ends the pause.
func (l *List) probedLocked(p *pause, o Outcome) {
	p.probing = false
	if !p.active() {
		return
	}

	switch o {
	case NotCalled:
		p.probeAfter(wakeAgainAfter)
	case Inconclusive:
		p.atRandom = !p.atRandom
		p.probeAfter(minPauseWait)
	case InDoubt:
		p.doubts++
		p.successes = 0
		p.atRandom = !p.atRandom
		p.backOff()
	case Succeeded:
		p.successes++
		if p.successes >= p.needed {
			l.resumeLocked(p)
			return
		}
		p.probeAfter(0)
	}
}

// confirmedLocked takes back a doubt whose call has turned out to be a success, and allows another
// call in its place. A provider that answers too late, but whose calls a reconciler finds, thus stays
// in use.
func (l *List) confirmedLocked(p *pause) {
	if p == nil {
		return
	}

	p.doubts = max(p.doubts-1, 0)
	switch {
	case !p.active():
	case p.doubts == 0:
		l.resumeLocked(p)
	case p.probing, p.wantsProbe():
		p.spare++
		p.timer.Reset(0)
	default:
		p.probeAfter(0)
	}
}

// wakeProbe wakes a message for the probe that is due. The first run to reach the step becomes the
// probe, and need not be that message's.
func (l *List) wakeProbe(p *pause) {
	l.mu.Lock()
	defer l.unlock()

	if !p.active() {
		return
	}
	if p.holds() {
		if !p.probing { // or else the end of the probe sets the timer
			p.timer.Reset(time.Until(p.probeDue))
		}
		return
	}

	if g := l.groups[p.scope]; g != nil {
		if e := p.nextProbe(g, l.config.WaitBeforeProbe); e != nil {
			e.probe = true
			l.wakeLocked(e)
		}
		l.endIfEmptyLocked(g)
		p.timer.Reset(wakeAgainAfter)
	}
}

// nextProbe returns the member of g to wake, or nil.
func (p *pause) nextProbe(g *group, waitBeforeProbe func(uint32) time.Duration) *entry {
	var candidates, deferredOnes []*entry
	unreceived := false
	for e := range g.members {
		switch {
		case e.probe && e.state == running:
			return nil
		case e.state == due: // the worker may have no room for deferred messages
			unreceived = true
		case e.state == locked:
			candidates = append(candidates, e)
		case e.state == deferred && e.affordsProbe(waitBeforeProbe):
			deferredOnes = append(deferredOnes, e)
		}
	}
	if !unreceived {
		candidates = append(candidates, deferredOnes...)
	}

	switch {
	case len(candidates) == 0:
		return nil
	case p.atRandom:
		return candidates[rand.N(len(candidates))]
	}

	// A message that could not be received may be locked by another replica for the whole outage.
	return slices.MaxFunc(candidates, func(a, b *entry) int {
		return cmp.Or(cmp.Compare(b.misses, a.misses), cmp.Compare(a.Sequence, b.Sequence))
	})
}

// allowProbe lets the next run that reaches the step be a probe, as an operator has asked.
func (p *pause) allowProbe() {
	p.probeDue = time.Now()
	p.timer.Reset(wakeAgainAfter)
}
