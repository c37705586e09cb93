package model_test

import (
	"slices"

	"github.com/orderworker/orderworker/testenv/history"
)

// checkResponses checks what HTTP clients were told, beyond the outcome that settlement covers.
func (c *checker) checkResponses() {
	for _, t := range c.traces {
		if t.via != viaHTTP {
			continue
		}

		response, answered := c.responses[t.number]
		switch {
		case t.outcome == failed:
			c.checkFailedRequest(t)
		case answered && response.Ignored == "":
			c.checkAcceptedRequest(t)
		case t.outcome != contentConflict:
			c.checkDeclinedRequest(t)
		}
	}
}

// checkAcceptedRequest checks that a response is that of the commit that holds the key.
func (c *checker) checkAcceptedRequest(t trace) {
	var holder trace
	for _, other := range c.copiesOf(t) {
		if len(other.commits) > 0 && other.commits[0] <= t.settledIn {
			holder = other
		}
	}

	got := c.responses[t.number]
	answer := decode(history.Write{Body: got.Outcome}).document
	want := holder.committed

	switch {
	case holder.message == nil:
		c.report("wrong response", "%v looks applied, but nothing is committed", t.message)
	case !got.Repeated && !want.commits && !want.stale:
		c.report("wrong response", "%v looks applied, but was ignored", t.message)
	case answer != want.answer || got.Stale != want.stale:
		c.report("wrong response", "%v got %v (stale: %t), but %v committed %v (stale: %t)",
			t.message, answer, got.Stale, holder.message, want.answer, want.stale)
	case got.Repeated != (holder.number != t.number):
		c.report("wrong response", "%v has Repeated %t, and %v committed", t.message, got.Repeated, holder.message)
	}
}

// checkDeclinedRequest checks that a rejected or ignored request is not applied after all, by the
// late write of one of the client's earlier attempts. Without claims, a replica knows only its own.
func (c *checker) checkDeclinedRequest(t trace) {
	for m := t.message; m != nil; m = m.retries {
		known := c.alwaysClaimed(t) || m.servedBy == t.servedBy
		if known && c.traces[m.number-1].committed.commits {
			c.report("declined although committed", "%v is %s, but %v is applied", t.message, t.outcome, m)
		}
	}
}

// checkFailedRequest checks that a client gave up only on a request that cannot succeed.
func (c *checker) checkFailedRequest(t trace) {
	retried := slices.ContainsFunc(c.arrivals, func(m *message) bool { return m.retries == t.message })
	refusable := slices.ContainsFunc(c.states[t.partition][t.sentIn:t.settledIn+1], func(s state) bool {
		return s.handle(c.routes[t.route], t.message).refusable
	})

	inProgress := c.claims && slices.ContainsFunc(c.copiesOf(t), func(other trace) bool {
		return other.number != t.number && other.at <= t.settledAt && other.settledAt >= t.at
	})

	if !retried && c.healthy(t) && !refusable && !inProgress && !c.excused(t) {
		c.report("request never succeeded", "%v", t.message)
	}
}
