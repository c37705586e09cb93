package model_test

import (
	"slices"
	"time"
)

// idleBound is how long a message may take if nothing is in its way.
const idleBound = 10 * time.Second

// recoveryBound is how long a message may take once the last fault has ended.
const recoveryBound = 2*lockDuration + claimLease

// healthy is false for poison, and for a message that had to wait for a document to change or for
// an operator.
func (c *checker) healthy(t trace) bool {
	if c.awaitsWithheldCall(t) {
		return false
	}

	return !t.failure().permanent() && !slices.ContainsFunc(c.statesOf(t), func(s state) bool {
		outcome := s.handle(c.routes[t.route], t.message).outcome
		return outcome == targetMissing || outcome == conditionFailed
	})
}

// calm returns when the last fault and the last call that occupies a slot have ended.
func (c *checker) calm() time.Duration {
	calm := max(c.scenario.faultsEnd(), c.incidentsEnd, c.crashesEnd())
	for _, m := range c.arrivals {
		if m.failure() == dependencyHangs || m.failure() == callHangs {
			calm = max(calm, m.failure().end()+hangTimeout)
		}
	}

	return calm + c.scenario.busyTime()
}

// checkDeadlines checks that a healthy message is settled soon after nothing that it depends on is
// in its way.
func (c *checker) checkDeadlines() {
	calm := c.calm()
	sessionFree := map[string]time.Duration{}
	for _, t := range c.traces {
		ready, bound := max(t.at, sessionFree[t.session]), idleBound
		if c.scenario.faulty() || c.scenario.hasFailure(dependencyHangs, callHangs) || t.failure().temporary() {
			ready = max(ready, calm, t.failure().end())
			bound = recoveryBound
		}
		if c.scenario.faulty() || t.failure().temporary() {
			bound += time.Minute // as a redelivery, it may wait for a write that can still land
		}
		if c.claimsRollOut && c.scenario.faulty() {
			bound += retrySpread // a replica without claims retries until one with claims takes over
		}
		if c.claims { // a copy waits for the holder of the claim
			for _, other := range slices.Concat(c.copiesOf(t), c.otherShipments(t)) {
				if other.number != t.number && (other.settledAt < t.settledAt || !c.healthy(other)) {
					ready = max(ready, other.settledAt)
					bound += claimLease
				}
			}
		}

		ready = max(ready, c.stalledUntil(t), c.pausedUntil(t))
		if c.healthy(t) && t.settledAt > ready+bound {
			c.misses.add("held up", "%v was ready at %v and settled at %v", t.message, ready, t.settledAt)
		}
		if t.session != "" { // a message can expire while an earlier one still holds the session
			sessionFree[t.session] = max(sessionFree[t.session], t.settledAt, c.sessionResumesAt(t))
		}
	}
}

// checkHealthyRoutes checks that messages do not queue behind those of a dependency that is known
// to hang, unless their own route has an outage too.
func (c *checker) checkHealthyRoutes() {
	if c.scenario.focus != hungRoute {
		return
	}

	down := map[int]bool{} // by route
	for _, m := range c.arrivals {
		down[m.route] = down[m.route] || m.Failure == dependencyHangs || m.Failure == unavailable
	}

	for _, t := range c.traces {
		late := t.settledAt > t.at+idleBound
		if !down[t.route] && t.failure() == "" && c.healthy(t) && late {
			c.misses.add("held up by another route", "%v arrived at %v and settled at %v", t.message, t.at, t.settledAt)
		}
	}
}
