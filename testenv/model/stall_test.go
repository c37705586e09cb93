package model_test

import (
	"context"
	"slices"
	"time"

	"github.com/orderworker/orderworker/testenv/history"
)

// A stall is where one run of a scenario takes minutes, although nothing fails.
type stall string

const (
	noStall         stall = ""
	stallAfterReads stall = "after the reads"
	stallInCall     stall = "in a call"
)

const (
	stallTime    = 5 * time.Minute // far beyond the deadlines of other messages, even under faults
	turnPatience = 5 * time.Second // how long a slow run may keep its partition waiting
)

// applyStall makes one run very slow in some scenarios: often the first after the start.
func (d dice) applyStall(s *scenario) {
	if s.focus == slowCall {
		s.stall = stallInCall
		s.concurrency = max(s.concurrency, 4)
		return
	}
	if s.hasFailure(dependencyHangs, callHangs) || !d.percent(15) { // those need a short timeout
		return
	}

	s.stall = stallAfterReads
	calls := slices.ContainsFunc(s.routes, func(r route) bool { return r.call != noCall })
	limited := slices.ContainsFunc(s.routes, func(r route) bool { return r.limit != noLimit })
	if calls && !limited && d.percent(50) {
		s.stall = stallInCall
	}
	s.stallFrom = oneOf(d, 0, d.moment(50*time.Millisecond))
	s.concurrency = max(s.concurrency, 4) // leaves slots for new messages and for retries
}

// stallIf takes stallTime if this is the scenario's slow run.
func (u *run) stallIf(ctx context.Context, here stall) error {
	w := u.replica.world
	if u.arrival.via == viaReprocess { // an operator's action has a time limit of its own
		return nil
	}
	if w.stall != here || w.elapsed() < w.stallFrom || w.elapsed() >= recoveryTime || w.stalled.Swap(true) {
		return nil
	}

	u.replica.log(opStall, u.arrival, "", "")
	select {
	case <-time.After(stallTime):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// stalledUntil returns how long the slow run may delay a message. Other partitions never wait for
// it, and other keys only briefly. Its session waits anyway.
func (c *checker) stalledUntil(t trace) time.Duration {
	i := slices.IndexFunc(c.events, func(e history.Event) bool { return e.Op == opStall })
	if i < 0 {
		return 0
	}

	slow, began := c.traces[c.events[i].Sequence-1], c.events[i].At.Sub(c.start)
	switch {
	case c.scenario.countsCrashes && c.scenario.losesLocks(): // all wait behind one that has to run alone
		return began + stallTime
	case slow.partition != t.partition:
		return 0
	case slow.number == t.number, c.claims && slow.identity() == t.identity(), c.readsWithoutOnce():
		return began + stallTime
	case c.claims && !c.scenario.onceOnly && c.scenario.stall == stallAfterReads &&
		c.routes[slow.route].readsBeforeOnce():
		return began + stallTime
	}

	return began + turnPatience
}

// readsWithoutOnce reports whether a claimed run may read state and record no step. Its process
// then handles one message per partition at a time.
func (c *checker) readsWithoutOnce() bool {
	return c.claims && !c.scenario.onceOnly && slices.ContainsFunc(c.routes, func(r route) bool {
		return len(r.reads) > 0 && !r.alwaysRecordsStep() && !c.neverClaimed(r)
	})
}

// readsBeforeOnce reports whether a run has read state before its first step. Without OnceOnly, it
// keeps its turn until that step.
func (r route) readsBeforeOnce() bool {
	return len(r.reads) > 0 && (r.call == onceLast || r.call == onceToDecide)
}
