package waitlist

import "time"

const (
	// MaxSuspectedOutage is how long a suspected outage keeps a message from counting as poison. An
	// outage that the handler reported has no such limit.
	MaxSuspectedOutage = 24 * time.Hour
	// costlyProbeWait is the wait between probes when each failure leaves a claim to an operator.
	costlyProbeWait = 5 * time.Minute
	// reportAfter is how long a scope must go without a success before its outage is reported.
	// Among many poison messages, outages are suspected and refuted all the time.
	reportAfter = time.Minute
	// maxScopes bounds the remembered successes, since handlers choose the names.
	maxScopes = 10_000
)

// A Change is the start or end of an outage.
type Change struct {
	Scope Scope
	// Ended is true if the scope works again or none of its messages are left.
	Ended  bool
	Lasted time.Duration
	// Paused is true if the outage is the pause of a step.
	Paused bool
	// Detail is the error text of the failure that started the outage.
	Detail string
}

// A group holds the messages of a scope that have failed since its last success.
type group struct {
	scope   Scope
	members map[*entry]struct{}
	// doubts counts failures that were dead-lettered with a claim in doubt.
	doubts int

	timer             *time.Timer // starts the next probe; nil unless there is an outage
	since             time.Time
	probes            int
	nextDeferredProbe time.Time // when another deferred message may become a probe

	detail   string    // the error text of the failure that started the outage
	reportAt time.Time // the earliest time to report the outage
	reported bool
}

func (g *group) down() bool { return g != nil && g.timer != nil }

func (g *group) stop() {
	if g.down() {
		g.timer.Stop()
		g.timer = nil
	}
}

// Failed records a failed run and returns the updated diagnosis. A probe should keep its lock, so
// that probing spends no deliveries.
func (l *List) Failed(n Note) (diagnosis Diagnosis, probe bool) {
	l.mu.Lock()
	defer l.unlock()

	e := l.entryLocked(n.Sequence)
	e.Note = n
	if e.state != locked { // or else another delivery of the message is waiting
		e.set(running)
	}
	l.reviewLocked(e)
	if e.group.down() {
		e.Diagnosis = Outage
	}
	return e.Diagnosis, e.probe
}

// reviewLocked puts e, which may be nil, in the group that its note calls for. It wakes e if its
// outage is over.
func (l *List) reviewLocked(e *entry) {
	switch {
	case e == nil:
	case e.Diagnosis != Undecided && e.Diagnosis != Outage:
		l.leaveLocked(e)
	case l.clearedLocked(e):
		l.leaveLocked(e)
		if e.Diagnosis == Outage {
			l.wakeLocked(e)
		}
		if e.Dependency == "" {
			e.Diagnosis = Poison
		}
	default:
		l.joinLocked(e)
	}
}

// clearedLocked reports whether an outage no longer explains the failure of e.
func (l *List) clearedLocked(e *entry) bool {
	success := l.successes[e.scope()]
	if e.Dependency != "" {
		return success.After(e.LastFailure)
	}
	return success.After(e.FirstFailure) || e.FailedTooLong()
}

func (l *List) groupLocked(s Scope) *group {
	g := l.groups[s]
	if g == nil {
		g = &group{scope: s, members: map[*entry]struct{}{}}
		l.groups[s] = g
	}
	return g
}

func (l *List) joinLocked(e *entry) {
	g := l.groupLocked(e.scope())
	if e.group != g {
		l.leaveLocked(e)
		e.group = g
		g.members[e] = struct{}{}
	}

	if e.Diagnosis == Outage || len(g.members)+g.doubts >= l.config.Threshold {
		l.startLocked(g, e.Detail)
	}
}

func (l *List) leaveLocked(e *entry) {
	g := e.group
	if g == nil {
		return
	}

	e.endProbe()
	e.group = nil
	delete(g.members, e)
	l.endIfEmptyLocked(g)
}

func (l *List) startLocked(g *group, detail string) {
	if !g.down() {
		g.since = time.Now()
		g.detail = detail
		g.timer = time.AfterFunc(l.probeWait(g), func() { l.probe(g) })

		g.reportAt = g.since.Add(reportAfter)
		if g.scope.Dependency != "" { // the handler's word counts at once, unless it has just been refuted
			g.reportAt = l.successes[g.scope].Add(reportAfter)
		}
	}

	l.reportLocked(g)
}

// reportLocked reports an outage once that is due. One that pauses its route always is.
func (l *List) reportLocked(g *group) {
	if !g.reported && (g.doubts > 0 || !time.Now().Before(g.reportAt)) {
		g.reported = true
		l.changes = append(l.changes, Change{Scope: g.scope, Paused: l.pauses[g.scope].active(), Detail: g.detail})
	}
}

func (l *List) reportEndLocked(g *group) {
	if g.reported {
		g.reported = false
		l.changes = append(l.changes, Change{Scope: g.scope, Ended: true, Lasted: time.Since(g.since)})
	}
}

func (l *List) endIfEmptyLocked(g *group) {
	if len(g.members)+g.doubts > 0 || l.pauses[g.scope].holds() {
		return
	}

	l.reportEndLocked(g)
	g.stop()
	delete(l.groups, g.scope)
}

// Succeeded records a successful run in scope s. It takes the run's start time, because a run that
// began before a failure is no evidence of recovery.
func (l *List) Succeeded(s Scope, began time.Time) {
	l.mu.Lock()
	defer l.unlock()

	if !l.pauses[s].active() { // the run may have made no call
		l.succeededLocked(s, began)
	}
}

func (l *List) succeededLocked(s Scope, began time.Time) {
	if !began.After(l.successes[s]) {
		return
	}
	if len(l.successes) >= maxScopes {
		clear(l.successes)
	}
	l.successes[s] = began

	g := l.groups[s]
	if g == nil {
		return
	}

	g.doubts = 0
	g.reportAt = time.Now().Add(reportAfter)
	l.reportEndLocked(g)

	for e := range g.members {
		l.reviewLocked(e)
	}
	l.endIfEmptyLocked(g)
}

// Doubted records a failure on a route that left a claim in doubt.
func (l *List) Doubted(route, detail string) {
	l.mu.Lock()
	defer l.unlock()

	g := l.groupLocked(Scope{Route: route})
	g.doubts++
	if len(g.members)+g.doubts >= l.config.Threshold {
		l.startLocked(g, detail)
	}
}

// Paused reports whether a message must wait without running, because its route is down and each
// failure there leaves a claim in doubt. Probes are exempt.
func (l *List) Paused(route string, sequence int64) bool {
	l.mu.Lock()
	defer l.unlock()

	g := l.groups[Scope{Route: route}]
	if !g.down() || g.doubts == 0 {
		return false
	}

	e := l.entries[sequence]
	return e == nil || !e.probe && e.Diagnosis != Poison
}

func (l *List) probeWait(g *group) time.Duration {
	if g.doubts > 0 {
		return costlyProbeWait
	}
	return l.config.Backoff.Wait(g.probes)
}

// probe wakes one message of g to find out whether the outage is over.
func (l *List) probe(g *group) {
	l.mu.Lock()
	defer l.unlock()

	if !g.down() {
		return
	}
	if p := l.pauses[g.scope]; p.active() { // it chooses its own probes
		l.reportLocked(g)
		p.timer.Reset(0) // the timer rests while the pause has no group
		g.timer.Reset(reportAfter)
		return
	}
	if len(g.members) == 0 {
		g.doubts = 0
		l.endIfEmptyLocked(g)
		return
	}

	l.reportLocked(g)
	if e := g.nextProbe(l.config.WaitBeforeProbe); e != nil {
		if e.state == deferred {
			g.nextDeferredProbe = time.Now().Add(max(l.config.NextProbe, time.Since(g.since)))
		}
		e.probe = true
		l.wakeLocked(e)
	}

	g.probes++
	g.timer.Reset(l.probeWait(g))
}

// EndProbe lets another message probe, if this one is a probe whose run is over.
func (l *List) EndProbe(sequence int64) {
	l.mu.Lock()
	defer l.unlock()

	if e := l.entries[sequence]; e != nil {
		e.endProbe()
	}
}

func (e *entry) endProbe() {
	if e.probe {
		e.probe = false
		e.group.probes = 0 // it no longer fails the same way, so try the next one soon
	}
}

// nextProbe returns the message that probes next, or nil while one is running. Locked messages
// probe in rotation. Receiving a deferred one spends a delivery, so it picks the one with the most
// left.
func (g *group) nextProbe(waitBeforeProbe func(uint32) time.Duration) *entry {
	var oldest, freshest *entry
	for e := range g.members {
		switch {
		case e.probe && (e.state == running || e.state == due):
			return nil
		case e.Diagnosis != Outage: // it has retries of its own
		case e.state == locked && (oldest == nil || e.LastFailure.Before(oldest.LastFailure)):
			oldest = e
		case e.state != deferred, !e.affordsProbe(waitBeforeProbe):
		case freshest == nil || e.Deliveries+e.misses < freshest.Deliveries+freshest.misses:
			freshest = e
		}
	}

	if freshest != nil && (oldest == nil || time.Now().After(g.nextDeferredProbe)) {
		return freshest
	}
	return oldest
}

// affordsProbe reports whether a deferred message has enough deliveries left to probe again so soon.
func (e *entry) affordsProbe(waitBeforeProbe func(uint32) time.Duration) bool {
	return waitBeforeProbe == nil || waitBeforeProbe(e.Deliveries) <= max(time.Since(e.LastFailure), 0)
}
