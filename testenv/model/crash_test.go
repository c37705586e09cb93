package model_test

import (
	"context"
	"slices"
	"time"

	"github.com/orderworker/orderworker/testenv/history"
)

// maxCrashes is the limit of a worker that counts crashes, as in the templates.
const maxCrashes = 3

// opCrash is a handler or reconciler that kills its process.
const opCrash = "test.crash"

// A crashPoint is where a fatal message kills the process. A run that does not pass that point does
// so at its end.
type crashPoint string

const (
	crashAtStart      crashPoint = ""
	crashInCall       crashPoint = "in a call"
	crashInReconciler crashPoint = "in a call and in the reconciler"
	crashAtEnd        crashPoint = "after the calls"
)

// applyCrashes lets the workers of some sessions count crashes, and adds a message that kills the
// process to most of those with claims. Without sessions, only a rush has such a message.
func (d dice) applyCrashes(s *scenario) {
	s.countsCrashes = s.sessions && (s.claims || d.percent(40))

	inSession := slices.DeleteFunc(slices.Clone(s.messages), func(m *message) bool { return m.session == "" })
	if s.countsCrashes && len(inSession) > 0 && d.percent(50) {
		s.crashes = true
		d.addFatal(s, oneOf(d, inSession...))
	}
	if s.crashes && s.claims {
		s.crashPoint = oneOf(d, crashAtStart, crashInCall, crashInReconciler, crashAtEnd)
	}
}

// addFatal puts a fatal message, and sometimes its duplicate, ahead of another in its session.
func (d dice) addFatal(s *scenario, next *message) {
	m := *next
	m.key = "m40"
	m.Failure = fatal
	if s.layout == defaultKey || s.migration == leaveDefault {
		m.partition = ownPartitionOf(&m)
		s.partitions = max(s.partitions, m.partition+1)
	}

	for range oneOf(d, 1, 1, 1, 2) {
		s.messages = slices.Insert(s.messages, slices.Index(s.messages, next), new(m))
	}
}

// crashIf kills the process if the message is fatal at one of the points. A process that is already
// shutting down ends by its drain timeout.
func (r *replica) crashIf(ctx context.Context, m *message, points ...crashPoint) error {
	if m.failure() != fatal || !slices.Contains(points, r.world.crashPoint) {
		return nil
	}

	w := r.world
	w.replace(kill, func(_ int, other *replica) bool {
		if other == r {
			r.log(opCrash, m, "", "")
			w.incidentsEnd = max(w.incidentsEnd, w.elapsed()+claimLease) // operators wait for its claim
		}
		return other == r
	})
	<-ctx.Done()

	return ctx.Err()
}

// crashesEnd returns when the last message that kills the process was settled.
func (c *checker) crashesEnd() (end time.Duration) {
	for _, t := range c.traces {
		if t.failure() == fatal {
			end = max(end, t.settledAt)
		}
	}

	return end
}

// checkCrashes checks that a session's fatal message kills no more processes than the limit. That
// it is settled is a matter of safety, and checkDeadlines checks that its session then goes on.
func (c *checker) checkCrashes() {
	crashes := map[int64]int{}
	for _, e := range c.events {
		if e.Op != opCrash || !c.scenario.countsCrashes {
			continue
		}

		crashes[e.Sequence]++
		if crashes[e.Sequence] == maxCrashes+1 {
			c.misses.add("crash loop", "event %d: %v", e.Seq, c.arrivals[e.Sequence-1])
		}
	}
}

// keptDying reports whether enough processes were killed after they had run a message. Only its
// first crash may be one that it spent waiting.
func (c *checker) keptDying(t trace) bool {
	ran, deaths := map[string]bool{}, 0
	for _, e := range c.events[:t.settledBy] {
		switch {
		case e.Sequence == t.number && (e.Op == opBegin || e.Op == opDoubt):
			ran[e.Entity] = true
		case isKill(e) && ran[e.Entity]:
			deaths++
		}
	}

	return c.scenario.countsCrashes && deaths >= maxCrashes-1
}

func isKill(e history.Event) bool { return e.Op == opStop && e.Note == string(kill) }
