package waitlist

import "time"

// healthyCommits is how many commits in a row show that a kind is mostly healthy, however slow its
// last failure was. One hanging message must not hold back a whole backlog.
const healthyCommits = 100

// A failingKind links a kind of message to the outage in which one of that kind has failed, so that
// the consumer can tell that a new message is likely to fail before running it. A kind is a route,
// or whatever else tells messages apart before they run.
//
// After a failure, the kind counts as failing for twice as long as that run took, and is then
// cleared by a commit. healthyCommits in a row clear it sooner.
type failingKind struct {
	scope Scope
	// until is the time from which one commit clears the kind. The slower the failure, the more it
	// would cost the other kinds to clear it wrongly.
	until   time.Time
	commits int // since the latest failure
}

// KindFailed records that a run of the given kind, which began at began, has failed as n describes.
func (l *List) KindFailed(kind string, n Note, began time.Time) {
	if kind == "" { // there is no other kind to protect
		return
	}

	l.mu.Lock()
	defer l.unlock()

	if len(l.failingKinds) >= maxScopes {
		clear(l.failingKinds)
	}

	until := n.LastFailure.Add(2 * n.LastFailure.Sub(began))
	if earlier := l.failingKinds[kind].until; earlier.After(until) {
		until = earlier
	}
	l.failingKinds[kind] = failingKind{scope: n.scope(), until: until}
}

// KindCommitted records that a run of the given kind, which began at began, has been committed.
func (l *List) KindCommitted(kind string, began time.Time) {
	l.mu.Lock()
	defer l.unlock()

	s, failing := l.failingKinds[kind]
	if !failing {
		return
	}

	s.commits++
	l.failingKinds[kind] = s
	if began.After(s.until) || s.commits >= healthyCommits {
		delete(l.failingKinds, kind)
	}
}

// LikelyToFail reports whether a message with the note n will probably fail, because it or its kind
// has failed in an outage that is not known to be over.
func (l *List) LikelyToFail(kind string, n Note) bool {
	l.mu.Lock()
	defer l.unlock()

	if n.Diagnosis == Outage && !l.successes[n.scope()].After(n.LastFailure) {
		return true
	}

	s, failing := l.failingKinds[kind]
	failedInOutage := failing && l.groups[s.scope].down()
	routeDown := l.groups[Scope{Route: kind}].down()
	return failedInOutage || routeDown
}
