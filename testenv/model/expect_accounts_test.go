package model_test

import (
	"slices"

	"github.com/orderworker/orderworker/testenv/history"
)

// checkCallsDisclosed checks that a refusal tells the client of a call that the handler has not
// acknowledged. The client would otherwise repeat it under a new key.
func (c *checker) checkCallsDisclosed() {
	for _, t := range c.traces {
		refused := t.via == viaHTTP && !slices.Contains([]outcome{completed, failed, contentConflict}, t.outcome)
		if c.claims && refused && !c.responses[t.number].UncommittedCall {
			c.checkAcknowledged(t)
		}
	}
}

// checkAcknowledged checks that the handler has acknowledged every call before a request's refusal.
func (c *checker) checkAcknowledged(t trace) {
	end := slices.IndexFunc(c.events, func(e history.Event) bool { return e.Op == opEnd && e.Sequence == t.number })

	for _, e := range c.events[:max(end, 0)] {
		if !isCall(e) {
			continue
		}

		m := c.arrivals[e.Sequence-1]
		own := m.identity() == t.identity() && m.content == t.content
		if own && !c.forgottenBetween(t, e.Seq, t.settledBy) && !c.acknowledged(e, t.settledBy) {
			c.misses.add("call not disclosed", "event %d: %v is %s", e.Seq, t.message, t.outcome)
			return
		}
	}
}

// checkNeedlessListings checks that operators are spared a request whose only run has acknowledged
// its calls.
func (c *checker) checkNeedlessListings() {
	if len(c.surveys) == 0 || c.scenario.faulty() {
		return
	}

	s := c.surveys[0]
	for _, t := range c.traces {
		runs := c.runsOf(t, s.Position)
		if !s.Listed[t.identity()] || len(runs) != 1 || !t.outcome.rejectedByRule() {
			continue
		}

		open := func(e history.Event) bool { return isCall(e) && !c.acknowledged(e, s.Position) }
		if !slices.ContainsFunc(runs[0], open) {
			c.misses.add("acknowledged call listed", "%v", t.message)
		}
	}
}
