package model_test

import (
	"maps"
	"slices"
	"time"
)

// checkFailures checks that nothing is given up that could have succeeded.
func (c *checker) checkFailures() {
	for _, t := range c.traces {
		switch {
		case t.outcome.decided(), t.outcome.timedOut():
		case t.outcome == waited: // checkBulkWait has judged that
		case t.outcome == failed:
			c.checkFailedRequest(t)
		case slices.ContainsFunc(c.statesOf(t), func(s state) bool { return c.failsOn(s, t) }):
		case c.keptForOutbox(t):
		case len(t.commits) > 0:
			c.misses.add("dead-lettered although committed", "%v: %s", t.message, t.outcome)
		case !c.hadToFail(t):
			c.misses.add("needless failure", "%v is %s", t.message, t.outcome)
		}
	}
}

// checkFailedRequest checks that a client gave up only on a request that cannot succeed.
func (c *checker) checkFailedRequest(t trace) {
	retried := slices.ContainsFunc(c.arrivals, func(m *message) bool { return m.retries == t.message })
	refusable := slices.ContainsFunc(c.statesOf(t), func(s state) bool {
		return s.handle(c.routes[t.route], t.message).refusable
	})

	if !retried && c.healthy(t) && !refusable && !c.hadToFail(t) {
		c.misses.add("request never succeeded", "%v", t.message)
	}
}

// keptForOutbox reports whether an operator's action had to keep the dead letter of a committed
// message, because a fault left its outbox pending. Either the session could otherwise overtake the
// outbox, or sending was all that the action had to do.
func (c *checker) keptForOutbox(t trace) bool {
	mustSend := c.sessions || len(t.commits) == 0
	duringFaults := c.scenario.faulty() && t.at < c.calm()

	return t.outcome == kept && mustSend && duringFaults && c.outboxPending(t)
}

// outboxPending reports whether a message's key had an unsent outbox when it was settled.
func (c *checker) outboxPending(t trace) bool {
	unsent := map[string]bool{}     // by attempt
	attempts := map[string]string{} // by the partition and ID of their outbox
	for _, e := range c.events[:t.settledBy] {
		for _, w := range e.Writes {
			s := decode(w)
			if s.Type == "outbox" {
				attempts[e.Partition+w.ID] = s.Request.Attempt
			}
			if attempt, isOutbox := attempts[e.Partition+w.ID]; isOutbox { // a delete has no type
				unsent[attempt] = s.Outbox.Unsent
			}
		}
	}

	return slices.ContainsFunc(c.versionsOf(t, 0), func(v version) bool { return unsent[v.Request.Attempt] })
}

// failsOn reports whether a message fails as observed in a state of the model.
func (c *checker) failsOn(s state, t trace) bool {
	want := s.process(c.routes[t.route], t.message)
	committed, seen := s.inbox[t.identity()]
	duplicate := seen && committed == t.content

	switch t.outcome {
	case kept: // also if the handler ignores it, which leaves the decision to the operator
		return !want.commits && !duplicate || want.refusable || c.orderTaken(s, t)
	case invalidEffects:
		return want.refusable
	case handlerError, handlerPanic: // the handler may run before a conflict shows
		return !duplicate && s.handle(c.routes[t.route], t.message).outcome == t.outcome
	}

	return c.explains(s, t)
}

// hadToFail reports whether something that the model leaves out explains why a message failed.
func (c *checker) hadToFail(t trace) bool {
	switch t.outcome {
	case deliveryLimit:
		return c.scenario.losesLocks() && !c.healthy(t)
	case handlerError:
		return c.awaitsWithheldCall(t)
	case handlerPanic:
		return c.keptDying(t)
	case saleClosed:
		return t.failure() == saleCloses
	case stepSkipped:
		return c.skippedStep(t)
	case claimExpired:
		return c.needsOperator(t)
	case failed:
		return c.needsOperator(t) || c.skippedStep(t) || c.besideCopy(t)
	case kept:
		return c.needsOperator(t) || c.skippedStep(t) || c.besideCopy(t) || c.uneditable(t)
	}

	return false
}

// needsOperator reports whether a message ended behind a claim in doubt that the program could not
// resolve. Whether the doubt was necessary is for checkDoubt.
func (c *checker) needsOperator(t trace) bool {
	if c.scenario.reconcilesSteps && c.routes[t.route].companion != heedless {
		return false
	}

	ran := len(c.runsOf(t, t.settledBy)) > 0

	return slices.ContainsFunc(c.claimsAt(t, t.settledBy), func(v version) bool {
		return v.inDoubt() && (c.intervene || v.Request.Claim.DeadLettered || ran) || c.claimsRollOut
	})
}

// claimsAt returns the claims that hold a message's key after an event. A migration can leave two.
func (c *checker) claimsAt(t trace, seq int) []version {
	latest := map[string]version{} // by partition
	for _, v := range c.versionsBetween(t, 0, seq+1) {
		latest[v.event.Partition] = v
	}

	return slices.DeleteFunc(slices.Collect(maps.Values(latest)), func(v version) bool { return !v.held() })
}

// besideCopy reports whether a copy of a message was in flight with it, and may have had its claim.
func (c *checker) besideCopy(t trace) bool {
	return c.claims && slices.ContainsFunc(c.copiesOf(t), func(other trace) bool {
		return other.number != t.number && other.at <= t.settledAt && t.at <= other.settledAt
	})
}

// uneditable reports whether an edit was refused because the original is applied or claimed.
func (c *checker) uneditable(t trace) bool {
	original := t.corrects

	return original != nil && slices.ContainsFunc(c.statesOf(t), func(s state) bool {
		_, claimed := s.claimed[original.identity()]
		return claimed || s.inbox[original.identity()] == original.content
	})
}

// checkConflicts checks that a message waits, instead of being refused as a conflict, while all
// that holds its key is a claim that may yet be released: a live one, or one that has made no call.
func (c *checker) checkConflicts() {
	for _, t := range c.traces {
		binds := func(v version) bool {
			called := len(v.steps()) > 0 || !v.Request.Claim.OnceOnly
			over := v.leaseEnd().Sub(c.start) <= t.settledAt+time.Second // the store's clock has whole seconds
			return called && over
		}
		taken := func(s state) bool {
			_, seen := s.inbox[t.identity()]
			return seen || c.orderTaken(s, t) || slices.ContainsFunc(c.claimsAt(t, s.since), binds)
		}

		if t.outcome == contentConflict && !slices.ContainsFunc(c.statesOf(t), taken) {
			c.misses.add("conflict too early", "%v", t.message)
		}
	}
}
