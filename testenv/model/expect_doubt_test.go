package model_test

import (
	"slices"
	"strings"
	"time"

	"github.com/orderworker/orderworker/testenv/history"
)

// checkDoubt checks that a fault of its own key explains every claim in doubt. A graceful stop is
// no fault, and neither is a store outage whose end the holder lives to see.
func (c *checker) checkDoubt() {
	reported := map[string]bool{}
	for _, e := range c.events {
		deadLettered := e.Op == history.DeadLetter && e.Effect && e.Entity == queue && outcome(e.Note) == claimExpired
		if e.Op != opDoubt && !deadLettered {
			continue
		}

		t := c.traces[e.Sequence-1]
		copies := slices.DeleteFunc(c.copiesOf(t), func(t trace) bool { return t.at > e.At.Sub(c.start) })

		switch {
		case reported[t.identity()]:
			continue
		case slices.ContainsFunc(copies, c.disturbed):
			continue
		case !slices.ContainsFunc(copies, c.metOutage):
			c.misses.add("doubt without a fault", "event %d: %v", e.Seq, t.message)
		case c.outageWasKnown(e) && c.holderLives(t, e):
			c.misses.add("doubt although the holder lives", "event %d: %v", e.Seq, t.message)
		default:
			continue
		}
		reported[t.identity()] = true
	}
}

// disturbed reports whether anything but a store outage may have hidden the result of a call.
func (c *checker) disturbed(t trace) bool {
	if t.at < c.scenario.faultsEnd() && (c.scenario.randomStoreFaults() || c.scenario.brokerFaults) {
		return true
	}

	return c.lostUnrecordedRun(t) || slices.ContainsFunc(c.events, func(e history.Event) bool {
		switch e.Op {
		case opCallLost:
			return e.Sequence == t.number
		case opStop:
			return t.inFlight(e.At.Sub(c.start)) && (e.Note == string(kill) || c.outlastsDrain(t, e))
		}
		return false
	})
}

func (t trace) inFlight(at time.Duration) bool { return t.at <= at && at <= t.settledAt }

// outlastsDrain reports whether a replica stops during a message's run that takes minutes.
func (c *checker) outlastsDrain(t trace, stop history.Event) bool {
	return slices.ContainsFunc(c.events, func(e history.Event) bool {
		return e.Op == opStall && e.Sequence == t.number && e.Entity == stop.Entity
	})
}

// lostUnrecordedRun reports whether a run without a step may have ended without a commit. Unless
// the program declares OnceOnly, such a run counts as a call.
func (c *checker) lostUnrecordedRun(t trace) bool {
	if c.scenario.onceOnly {
		return false
	}

	refused := slices.ContainsFunc(c.statesOf(t), func(s state) bool {
		want := s.handle(c.routes[t.route], t.message)
		return want.refusable || want.outcome.refusedByStore()
	})

	return t.failure() == poisonPanic || !c.routes[t.route].alwaysRecordsStep() && (refused || c.readsChanged(t))
}

// metOutage does not count the short outage of a busy stop, which ends within every drain.
func (c *checker) metOutage(t trace) bool {
	var atLeast time.Duration
	if c.scenario.focus == busyStop {
		atLeast = drainTimeout
	}

	return c.storeDown(atLeast, t.at, max(t.at, t.settledAt))
}

// outageWasKnown reports whether the replica that finds a claim in doubt knows that no holder could
// renew: near the end of an outage it has failed a request, or has run as a program for a minute.
// One that has started since must assume so.
func (c *checker) outageWasKnown(doubt history.Event) bool {
	at := doubt.At.Sub(c.start)

	from, to := at-claimLease-time.Minute, at-claimLease
	throughout := c.scenario.whole && c.storeDown(longOutage, from, from) && c.storeDown(longOutage, to, to)
	for _, e := range c.events {
		if e.Op != opStart || !strings.HasPrefix(e.Note, doubt.Entity+" ") {
			continue
		}

		started := e.At.Sub(c.start)
		since := c.storeDown(longOutage, 0, started) && !c.storeDown(0, started+requestTimeout, at)
		if throughout && started < from || since && !c.scenario.randomStoreFaults() {
			return true
		}
	}

	return slices.ContainsFunc(c.traces, func(t trace) bool {
		recent := t.settledAt <= at && at-t.settledAt < claimLease
		return t.servedBy == doubt.Entity && c.responses[t.number].Code == "Unavailable" && recent &&
			t.failure() == "" && c.storeDown(longOutage, t.settledAt, t.settledAt)
	})
}

// holderLives reports whether the replica that made a key's last step has its result and lives, and
// no third attempt has taken its claim. One that has not seen the outage may do so.
func (c *checker) holderLives(t trace, doubt history.Event) bool {
	stopped := map[string]bool{}
	for _, e := range slices.Backward(c.events[:doubt.Seq]) {
		stopped[e.Entity] = stopped[e.Entity] || e.Op == opStop
		if !isCall(e) && e.Op != opCallReturned {
			continue
		}

		if m := c.arrivals[e.Sequence-1]; m.identity() == t.identity() {
			taken := slices.ContainsFunc(c.versionsOf(t, e.Seq), func(v version) bool {
				return v.event.Seq < doubt.Seq && v.author != m && v.author != t.message
			})
			return e.Op == opCallReturned && c.routes[m.route].call.usesOnce() && !stopped[e.Entity] && !taken
		}
	}

	return false
}

// readsChanged reports whether a document that a message reads changed while it was in flight.
// Other readers matter only if it passes an ETag itself, or changes what it has queried.
func (c *checker) readsChanged(t trace) bool {
	r := c.routes[t.route]
	passesETag := r.style == byRead && slices.ContainsFunc(r.rules, func(r rule) bool {
		return slices.ContainsFunc(r.then.writes, func(w write) bool { return w.kind == replace })
	})

	states := c.statesOf(t)

	return slices.ContainsFunc(r.reads, func(id string) bool {
		guardsQuery := r.style == byQuery && slices.ContainsFunc(r.rules, func(r rule) bool {
			return slices.ContainsFunc(r.then.writes, func(w write) bool { return w.id == id })
		})

		return slices.ContainsFunc(states[1:], func(s state) bool {
			now, exists := s.documents[id]
			before, existed := states[0].documents[id]
			written := slices.ContainsFunc(c.events[s.since-1].Writes, func(w history.Write) bool { return w.ID == id })
			return passesETag || guardsQuery && written || now != before || exists != existed
		})
	})
}
