package model_test

import (
	"slices"
	"time"

	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
)

// A focus concentrates a scenario on one kind of race. Each needs several features and faults to
// coincide, which independent draws would take thousands of seeds to do. Features that a focus does
// not set stay random.
type focus string

const (
	noFocus       focus = ""
	sessionOrder  focus = "session order"
	externalCalls focus = "external calls"
	hotDocument   focus = "hot document"
)

// applyFocus gives some scenarios a focus.
func (d dice) applyFocus(s *scenario) {
	if !d.percent(30) {
		return
	}

	s.focus = oneOf(d, sessionOrder, externalCalls, hotDocument)
	switch s.focus {
	case sessionOrder:
		d.focusOnSessionOrder(s)
	case externalCalls:
		d.focusOnExternalCalls(s)
	case hotDocument:
		d.focusOnHotDocument(s)
	}
}

// redraw generates the routes, traffic and incidents for the scenario's current features.
func (d dice) redraw(s *scenario) {
	for i := range s.routes {
		s.routes[i] = d.route(s.features)
	}
	s.messages = d.traffic(s)
	s.incidents = d.incidents(s)
}

// focusOnSessionOrder lets late writes and redeliveries fall behind later messages of a session.
// One route writes no inbox record, and senders reuse keys.
func (d dice) focusOnSessionOrder(s *scenario) {
	s.sessions = true
	s.deferral = false
	s.claims = false
	s.intervene = false
	s.partitions = 1
	s.lookFirst = d.percent(75) // a redelivery then finds the record of a reused key
	s.storeFaults = true
	s.brokerFaults = true
	d.redraw(s)

	s.routes[0] = route{rules: []rule{{always, d.commitWithoutRecord()}}}
	for _, m := range s.messages {
		m.session = "s0.0"
	}
	for i := 1; i < len(s.messages); i += 2 {
		s.messages[i-1].route = 0
		s.messages[i].key = s.messages[i-1].key
	}

	slowFailure := fault.Reject("com.microsoft:server-busy")
	slowFailure.Delay = 300 * time.Millisecond // long enough for the next message to commit
	s.extraFaults = []fault.Choice{
		{Op: history.ExecuteBatch, Phase: fault.Before, Probability: 0.1, Action: fault.Wait(burstEvery)},
		{Op: history.Complete, Phase: fault.Before, Probability: 0.2, Action: slowFailure},
	}
}

// focusOnExternalCalls kills replicas between an external call's effect and its return.
func (d dice) focusOnExternalCalls(s *scenario) {
	s.claims = true
	s.intervene = d.percent(50)
	s.restarts = true
	d.redraw(s)

	s.routes[0].call = twoSteps
	s.incidents = slices.DeleteFunc(s.incidents, func(i incident) bool { return i.kind == kill })
	for range 3 {
		s.fatalCalls = append(s.fatalCalls, 1+d.Int64N(8))
	}
}

// focusOnHotDocument has every route read one document that another service keeps changing. Slow
// responses let it change, and the next message arrive, before a replica learns of its own commit.
func (d dice) focusOnHotDocument(s *scenario) {
	const slow = 100 * time.Millisecond

	s.claims = false
	s.intervene = false
	s.sessions = false
	s.defaultTTL = false
	s.lookFirst = false
	s.partitions = 1
	s.replicas = oneOf(d, 1, 1, 1, 2)
	s.concurrency = 4
	d.redraw(s)

	hot := accounts[0]
	for i := range s.routes {
		r := route{reads: []string{hot}}
		r.rules = []rule{
			{oneOf(d, sumBelow, sumEven), action{verb: oneOf(d, reject, reject, ignore)}},
			{always, d.commit(s.features, r)},
		}
		s.routes[i] = r
	}
	s.routes[0].rules = []rule{{always, action{verb: commit, writes: []write{{upsert, hot}}}}}

	// The second message of a pair arrives while the first awaits the response to its commit.
	for i, m := range s.messages {
		m.route = i % 2 * (1 + d.IntN(len(s.routes)-1))
		m.at = time.Duration(1+i/2)*time.Second + time.Duration(i%2)*slow*3/2 + d.duration(slow/2)
		s.incidents = append(s.incidents, incident{at: m.at - time.Millisecond, kind: foreignWrite, id: hot})
	}

	s.extraFaults = []fault.Choice{
		{Op: history.ExecuteBatch, Phase: fault.After, Probability: 0.9, Action: fault.Wait(slow)},
	}
}
