package model_test

import (
	"maps"
	"slices"
)

// checkSettlements checks that every message is settled, and finds its place in the serial order:
// its commit, or a state between its send and its settlement that explains a decided outcome. In a
// session these places must ascend.
func (o *oracle) checkSettlements() {
	reached := map[string]int{} // an event, since a session can span partitions
	for _, t := range o.traces {
		if t.outcome == "" {
			o.violations.add("never settled", "%v", t.message)
			continue
		}

		states := o.states[t.partition]
		place := t.sentIn
		for place+1 < len(states) && states[place+1].since <= reached[t.session] {
			place++
		}

		switch {
		case len(t.commits) > 0:
			o.checkCommitted(t, place)
			place = slices.Max(t.commits)
		case t.outcome.decided():
			place = o.checkUncommitted(t, place)
		}

		if t.session != "" {
			reached[t.session] = max(reached[t.session], states[place].since)
		}
	}
}

func (o *oracle) checkCommitted(t trace, earliest int) {
	last := o.states[t.partition][t.settledIn]
	if t.session != "" && !o.reusedByOtherSession(t) { // later messages of its own must not affect the outcome
		last = o.states[t.partition][min(t.commits[0], t.settledIn)]
	}

	_, keyUsed := last.inbox[t.identity()]

	switch {
	case t.commits[0] <= earliest:
		o.violations.add("session out of order", "%v commits before an earlier message of its session", t.message)
	case !t.outcome.decided(): // such as a broken connection, which says nothing about the commit
	case (keyUsed || t.committed.repeatable) && o.explains(last, t):
		// A duplicate by then, or a repeatable write whose key was reused.
	case t.outcome != completed:
		o.violations.add("refused although committed", "%v: %s", t.message, t.outcome)
	case t.commits[0] > t.settledIn:
		o.violations.add("completed before its commit", "%v", t.message)
	}
}

// reusedByOtherSession reports whether a message was applied without a record, and one outside its
// session then committed its key. Nothing orders that commit after a redelivery.
func (o *oracle) reusedByOtherSession(t trace) bool {
	return t.committed.repeatable && slices.ContainsFunc(o.copiesOf(t), func(other trace) bool {
		return other.session != t.session && len(other.commits) > 0 && other.commits[0] <= t.settledIn
	})
}

func (o *oracle) checkUncommitted(t trace, earliest int) (place int) {
	states := o.states[t.partition]
	for i := earliest; i <= t.settledIn; i++ {
		if o.explains(states[i], t) {
			return i
		}
	}

	last := states[t.settledIn]
	kind := "unexplained settlement"
	if _, seen := last.inbox[t.identity()]; seen {
		kind = "misjudged copy"
	}

	want := last.process(o.routes[t.route], t.message)
	o.violations.add(kind, "%v is %s without a commit; on %v the model has %s (commits: %t)",
		t.message, t.outcome, last.documents, want.outcome, want.commits)

	return earliest
}

// explains reports whether the model settles a message as observed without changing s.
func (o *oracle) explains(s state, t trace) bool {
	want, unseen := s.process(o.routes[t.route], t.message), s.handle(o.routes[t.route], t.message)
	if want.outcome == contentConflict && t.outcome != contentConflict && o.releasedAfter(s, t) {
		want = unseen
	}
	if !want.commits && want.outcome == t.outcome || t.outcome == contentConflict && o.orderTaken(s, t) {
		return true
	}

	// A write without a record leaves no trace if it changes nothing.
	unnoticed := maps.Equal(unseen.documents, s.documents) || o.importedTwice(t)

	return unseen.repeatable && t.outcome == completed && unnoticed
}

// releasedAfter reports whether a message's key became free between s and its settlement. A claim
// that is released counts as no record, so it does not invalidate what was read while it stood.
func (o *oracle) releasedAfter(s state, t trace) bool {
	if _, seen := s.inbox[t.identity()]; seen {
		return false
	}

	return slices.ContainsFunc(o.statesOf(t), func(later state) bool {
		_, claimed := later.claimed[t.identity()]
		_, seen := later.inbox[t.identity()]
		return later.since > s.since && !claimed && !seen
	})
}

// importedTwice reports whether an operator's earlier attempt has applied the same session message.
// Even a write without a record then has one for its sequence number, which stops the repeat.
func (o *oracle) importedTwice(t trace) bool {
	return o.sessions && t.via == viaReprocess && slices.ContainsFunc(o.copiesOf(t), func(other trace) bool {
		same := other.sequence == t.sequence && other.content == t.content
		return same && len(other.commits) > 0 && other.commits[0] <= t.sentIn
	})
}
