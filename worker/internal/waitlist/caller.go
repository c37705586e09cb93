package waitlist

// An Outcome is the evidence that a run gives about the provider of a step. Of several, the greatest
// counts.
type Outcome int

const (
	// NotCalled means that the run has not made the call.
	NotCalled Outcome = iota
	// Succeeded means that the call has returned a result, or that the message did not need one.
	Succeeded
	// Inconclusive means that the call had no effect, or that the message or the worker is at fault.
	Inconclusive
	// InDoubt means that the call has kept its message from committing, and may have had an effect.
	InDoubt
)

// A PausedError says that a call has to wait for a pause.
type PausedError struct {
	// Dependency names the pause in retry notes and in reports of outages.
	Dependency string
}

func (e *PausedError) Error() string {
	return "worker: " + e.Dependency + " is paused, because its calls keep ending in doubt"
}

// stepScope returns the scope of a step's pause. It includes the route, because two routes may call
// different providers under one name.
func stepScope(route, step string) Scope { return scopeInRoute("step "+step, route) }

// allStepsScope returns the scope of the pause that counts the first doubt of each step of a route.
// A handler that names its steps after the order, as in "charge-1042", has no second one.
func allStepsScope(route string) Scope { return scopeInRoute("every step", route) }

func scopeInRoute(name, route string) Scope {
	if route != "" {
		name += " of route " + route
	}
	return Scope{Dependency: name}
}

// A Caller applies the pauses to one run of a message. It is safe for concurrent use.
type Caller struct {
	list     *List
	sequence int64
	probes   map[Scope]*pause // the pauses that the run probes, under the list's lock

	// Resumed is true if the message has waited for a pause since its previous call.
	Resumed bool
}

// NewCaller returns the caller for a run of the message with the note n.
func (l *List) NewCaller(n Note) *Caller {
	return &Caller{list: l, sequence: n.Sequence, Resumed: n.Paused()}
}

// StillPaused returns an error if the message with the note n would run only to wait for the same
// pause again.
func (l *List) StillPaused(n Note) *PausedError {
	if !n.Paused() {
		return nil
	}

	l.mu.Lock()
	defer l.unlock()

	p := l.pauses[n.scope()]
	if p.active() && n.ProbeRequested.After(p.probeBegan) {
		p.allowProbe()
	}
	if !p.holds() {
		return nil
	}
	return &PausedError{n.Dependency}
}

// Begin returns an error if a call has to wait. Otherwise the run may have become a probe, and must
// end with [Caller.End].
func (c *Caller) Begin(route, step string) *PausedError {
	l := c.list
	l.mu.Lock()
	defer l.unlock()

	if len(l.pauses) == 0 {
		return nil
	}

	scopes := [...]Scope{stepScope(route, step), allStepsScope(route)}
	for _, s := range scopes {
		if l.pauses[s].holds() && c.probes[s] == nil {
			return &PausedError{s.Dependency}
		}
	}

	for _, s := range scopes {
		if p := l.pauses[s]; p.active() && c.probes[s] == nil {
			c.passLocked(p)
		}
	}
	return nil
}

// passLocked lets the run through a pause that does not hold it.
func (c *Caller) passLocked(p *pause) {
	if e := c.list.entries[c.sequence]; e != nil {
		e.probe = false // it has reached its call, so the next message may be woken
	}
	p.timer.Reset(0)

	if !p.wantsProbe() {
		p.spare--
		return
	}

	p.probing = true
	p.probeBegan = c.list.nowLocked()
	if c.probes == nil {
		c.probes = map[Scope]*pause{}
	}
	c.probes[p.scope] = p
}

// End records the outcomes of the run's calls, by step. detail is the error text of the run.
func (c *Caller) End(route string, calls map[string]Outcome, detail string) {
	l := c.list
	l.mu.Lock()
	defer l.unlock()

	allSteps := allStepsScope(route)
	outcomes := map[Scope]Outcome{}
	for step, o := range calls {
		s := stepScope(route, step)
		outcomes[s] = o

		hasOwnCount := l.pauses[s] != nil && l.pauses[s].doubts > 0
		if o == InDoubt && hasOwnCount && c.probes[allSteps] == nil {
			o = Inconclusive
		}
		outcomes[allSteps] = max(outcomes[allSteps], o)
	}

	for s, p := range c.probes {
		l.probedLocked(p, outcomes[s])
		delete(outcomes, s)
	}
	c.probes = nil

	for s, o := range outcomes {
		l.countLocked(s, o, detail)
	}
}

// Confirmed records that a reconciler has found that a call in doubt succeeded.
func (c *Caller) Confirmed(route, step string) {
	l := c.list
	l.mu.Lock()
	defer l.unlock()

	l.confirmedLocked(l.pauses[stepScope(route, step)])
	l.confirmedLocked(l.pauses[allStepsScope(route)])
}
