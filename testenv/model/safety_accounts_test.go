package model_test

import (
	"slices"

	"github.com/orderworker/orderworker/testenv/history"
)

// checkCallsAccountedFor checks that whenever an operator looks, every call that was made under a
// claim is committed, acknowledged or listed. A message that the broker still has counts as listed.
func (o *oracle) checkCallsAccountedFor() {
	for _, s := range o.surveys {
		for _, e := range o.events[:s.Position] {
			if isCall(e) && !o.accountedFor(e, s) {
				o.violations.add("call unaccounted for", "event %d: step %s of %v, after event %d",
					e.Seq, e.Key, o.arrivals[e.Sequence-1], s.Position)
			}
		}
	}
}

func (o *oracle) accountedFor(call history.Event, s survey) bool {
	t := o.traces[call.Sequence-1]
	if s.Listed[t.identity()] || o.forgottenBetween(t, call.Seq, s.Position+1) {
		return true
	}

	if _, committed := o.stateAt(t.partition, s.Position).inbox[t.identity()]; committed {
		return !o.committedInDoubt(t, call.Key, s.Position)
	}

	return s.Queued[t.identity()] || o.acknowledged(call, s.Position)
}

// committedInDoubt reports whether a key's committed record has a step without a result.
func (o *oracle) committedInDoubt(t trace, step string, position int) (pending bool) {
	for _, v := range o.versionsBetween(t, 0, position+1) {
		if v.committed() {
			pending = slices.Contains(v.pendingSteps(), step)
		}
	}

	return pending
}

// acknowledged reports whether a run that has ended before a position has read the result of a call,
// and has rejected without effects and without a failed step. Either could have been the refund.
func (o *oracle) acknowledged(call history.Event, position int) bool {
	t := o.traces[call.Sequence-1]
	reads := func(e history.Event) bool {
		standsFor := e.Key == call.Key || o.routes[t.route].companion == nested && call.Key == reserve
		return e.Op == opReadStep && e.Seq > call.Seq && standsFor
	}
	undone := func(e history.Event) bool { return e.Op == opDropsEffects || e.Op == opStepFailed }

	return slices.ContainsFunc(o.runsOf(t, position), func(run []history.Event) bool {
		rejects := run[len(run)-1].Note == string(reject)
		return rejects && slices.ContainsFunc(run, reads) && !slices.ContainsFunc(run, undone)
	})
}

// runsOf returns the events of each handler run for a key that has ended before a position.
func (o *oracle) runsOf(t trace, position int) (runs [][]history.Event) {
	open := map[int64][]history.Event{}
	for _, e := range o.events[:position] {
		if !isHandlers(e) || o.arrivals[e.Sequence-1].identity() != t.identity() {
			continue
		}
		if e.Op == opBegin {
			open[e.Sequence] = nil
		}

		open[e.Sequence] = append(open[e.Sequence], e)
		if e.Op == opEnd {
			runs = append(runs, open[e.Sequence])
		}
	}

	return runs
}
