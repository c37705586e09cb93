package model_test

import (
	"maps"
	"slices"
	"strings"

	"github.com/orderworker/orderworker/testenv/history"
)

// checkResultsStored checks that the result of a step is stored if its caller lives to do so.
func (c *checker) checkResultsStored() {
	for _, e := range c.events {
		if e.Op != opCallReturned {
			continue
		}

		if t := c.traces[e.Sequence-1]; c.routes[t.route].call.usesOnce() {
			c.checkResultStored(e, t)
		}
	}
}

func (c *checker) checkResultStored(returned history.Event, t trace) {
	deadline := c.start.Add(max(c.calm(), returned.At.Sub(c.start)) + claimLease)
	stopped := slices.ContainsFunc(c.events, func(e history.Event) bool {
		return e.Op == opStop && e.Entity == returned.Entity && e.At.Before(deadline) && !c.leavesTime(e, returned, t)
	})

	// Another attempt may take the claim over first.
	settled := slices.ContainsFunc(c.versionsOf(t, returned.Seq), func(v version) bool {
		step, _ := v.step(returned.Key)
		return v.event.At.Before(deadline) && (step.Result != "" || v.committed() || v.author != t.message)
	})

	if !settled && !stopped {
		c.misses.add("result not recorded", "event %d: step %s of %v", returned.Seq, returned.Key, t.message)
	}
}

// leavesTime reports whether a replica can store a call's result before it exits: it stops
// gracefully, and the store is up for the last seconds of its drain. A committer outside a program
// has no drain.
func (c *checker) leavesTime(stop, returned history.Event, t trace) bool {
	end := stop.At.Sub(c.start)
	if c.scenario.whole || t.via != viaHTTP {
		end += drainTimeout
	}
	from := end - 2*requestTimeout

	return stop.Note != string(kill) && !c.scenario.randomStoreFaults() && returned.At.Sub(c.start) < from &&
		!c.storeDown(0, from, end)
}

// checkCommitsInDoubt checks that an alert precedes every commit of a step without a result. The
// replica may die as soon as it has committed.
func (c *checker) checkCommitsInDoubt() {
	for _, v := range c.versions {
		if !v.committed() || v.Request.Erased || len(v.pendingSteps()) == 0 {
			continue
		}

		alerted := slices.ContainsFunc(c.events[:v.event.Seq], func(e history.Event) bool {
			return e.Op == opAlert && slices.ContainsFunc(v.event.Writes, func(w history.Write) bool {
				return w.ID == e.Note || strings.HasPrefix(w.ID, e.Note+"~part.")
			})
		})
		if !alerted {
			c.misses.add("call in doubt not reported", "event %d: steps %q of %v",
				v.event.Seq, v.pendingSteps(), v.author)
		}
	}
}

// checkFallbacks checks that a step and its fallback do not both take effect, except by a takeover
// that knows of a doubt, or whose handler may need both.
func (c *checker) checkFallbacks() {
	last := map[string]history.Event{} // by identity
	for _, e := range c.events {
		if !isCall(e) {
			continue
		}

		t := c.traces[e.Sequence-1]
		r := c.routes[t.route]
		if r.companion != fallback || r.firstOfTwo(e.Key) {
			continue
		}

		other, called := last[t.identity()]
		allowed := !c.intervene && (e.Op == opCallInDoubt || c.withheldBefore(t, e.Seq))
		if called && other.Key != e.Key && !allowed && !c.forgottenBetween(t, other.Seq, e.Seq) {
			c.misses.add("step and fallback both called", "events %d and %d: %v", other.Seq, e.Seq, t.message)
		}
		last[t.identity()] = e
	}
}

// checkSkippedSteps checks that a last run that leaves out a step, without asking for its result,
// has no say after the call was made.
func (c *checker) checkSkippedSteps() {
	lastSkips := map[int64][]history.Event{}
	for _, e := range c.events {
		switch e.Op {
		case opRun:
			delete(lastSkips, e.Sequence)
		case opSkip:
			lastSkips[e.Sequence] = append(lastSkips[e.Sequence], e)
		}
	}

	for _, e := range slices.Concat(slices.Collect(maps.Values(lastSkips))...) {
		t := c.traces[e.Sequence-1]
		hidden := t.outcome.rejectedByRule() && !c.responses[t.number].UncommittedCall
		if (len(t.commits) > 0 || hidden) && c.calledBefore(t, e.Key, e.Seq) {
			c.misses.add("step skipped unnoticed", "event %d: %v is %s", e.Seq, t.message, t.outcome)
		}
	}
}

// skippedStep reports whether a run left out a step, without asking, after the call was made, or
// kept failing while it was refused one. TakeOver does not wait, but makes the call.
func (c *checker) skippedStep(t trace) bool {
	if c.awaitsWithheldCall(t) && (!c.intervene || c.hadRetryPeriod(t)) {
		return true
	}

	return slices.ContainsFunc(c.events, func(e history.Event) bool {
		return e.Op == opSkip && e.Sequence == t.number && c.calledBefore(t, e.Key, e.Seq)
	})
}

// hadRetryPeriod reports whether a message was retried as long as any failing one would be: until
// its last delivery, or until its key's retry period had passed.
func (c *checker) hadRetryPeriod(t trace) bool {
	lastDelivery := slices.ContainsFunc(c.events, func(e history.Event) bool {
		return e.Sequence == t.number && e.Delivery >= c.scenario.maxDeliveries()
	})

	return lastDelivery || slices.ContainsFunc(c.traces, func(other trace) bool {
		return other.identity() == t.identity() && t.settledAt-other.at >= retrySpread
	})
}

// withheldBefore reports whether a run for a message's key was refused a step and then failed with
// an error of its own, before an event. The policy then decides whether the step is called.
func (c *checker) withheldBefore(t trace, seq int) bool {
	return slices.ContainsFunc(c.events[:seq], func(e history.Event) bool {
		return e.Op == opWithheld && c.arrivals[e.Sequence-1].identity() == t.identity()
	})
}

// awaitsWithheldCall reports whether a message may need an operator because it was refused a step.
// TakeOver makes the call, which spares a loop the operator, but leaves a fallback unreached.
func (c *checker) awaitsWithheldCall(t trace) bool {
	return (c.intervene || c.routes[t.route].companion == fallback) && c.withheldBefore(t, len(c.events))
}
