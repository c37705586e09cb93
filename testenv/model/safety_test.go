package model_test

import (
	"slices"
	"time"

	"github.com/orderworker/orderworker/testenv/history"
)

// An oracle replays a history on the model and checks the guarantees, which hold whatever goes
// wrong. It knows the handlers and their deployment, but not which faults a scenario has, so no
// fault can excuse a violation. If it rejects a right history, the specification is wrong.
type oracle struct {
	deployment
	observation
	routes []route

	states     [][]state // each partition's states, in commit order
	traces     []trace   // in the order of the messages
	records    map[location]*record
	versions   []version              // of all inbox records, in commit order
	amendments map[string][]amendment // by identity
	migrated   bool

	violations findings
}

// A trace is what happened to one message. Positions are indexes into its partition's states.
type trace struct {
	*message
	sentIn    int
	settledIn int
	commits   []int   // the states that its commits produced
	committed result  // of its last commit
	outcome   outcome // empty until it is settled
	settledAt time.Duration
	settledBy int // the event
}

// replay returns an oracle that has checked a history.
func replay(d deployment, routes []route, observed observation) *oracle {
	o := &oracle{
		deployment:  d,
		observation: observed,
		routes:      routes,
		records:     map[location]*record{},
		amendments:  map[string][]amendment{},
	}
	for range d.partitions {
		empty := state{documents: documents{}, inbox: map[string]content{}, claimed: map[string]content{}}
		o.states = append(o.states, []state{empty})
	}
	for _, m := range o.arrivals {
		o.traces = append(o.traces, trace{message: m})
	}

	for _, e := range o.events {
		switch {
		case !e.Effect:
		case e.Op == opMigrated:
			o.migrated = true
		case o.recordsUnknownMessage(e):
			o.violations.add("write without a message", "event %d records a message that no one has sent", e.Seq)
		case slices.ContainsFunc(e.Writes, func(w history.Write) bool { return decode(w).amends() }):
			o.replayAmendment(e)
		case o.resolvesCommit(e):
			o.replayFinding(e)
		case len(inboxRecords(e)) > 1:
			o.replayGroup(e)
		case len(e.Writes) > 0:
			o.replayCommit(e)
		case e.Op == opArrive, e.Op == opAnswer, e.Entity == queue && e.Sequence > 0:
			o.replayDelivery(e)
		}
	}

	o.checkSettlements()
	o.checkResponses()
	o.checkOutgoing()
	o.checkTimeouts()
	o.checkReplies()
	o.checkSteps()
	o.checkRepeatedCalls()
	o.checkCallsAccountedFor()
	o.checkIdempotencyKeys()

	return o
}

func (o *oracle) recordsUnknownMessage(e history.Event) bool {
	return slices.ContainsFunc(e.Writes, func(w history.Write) bool {
		s := decode(w)
		return s.Type == "inboxRecord" && o.authorOf(s, e.At) == nil
	})
}

// stateAt returns a partition's state after an event.
func (o *oracle) stateAt(partition, seq int) state {
	states := o.states[partition]
	later := slices.IndexFunc(states, func(s state) bool { return s.since > seq })
	if later < 0 {
		later = len(states)
	}

	return states[later-1]
}

// statesOf returns the states of a message's partition from its arrival to its settlement.
func (o *oracle) statesOf(t trace) []state {
	return o.states[t.partition][t.sentIn : max(t.sentIn, t.settledIn)+1]
}

func (o *oracle) replayDelivery(e history.Event) {
	t := &o.traces[e.Sequence-1]
	now := len(o.states[t.partition]) - 1

	switch e.Op {
	case opArrive:
		t.sentIn = now
		return
	case history.Complete:
		t.outcome = completed
	case history.Expired:
		t.outcome = discarded
	case history.DeadLetter, opAnswer:
		t.outcome = outcome(e.Note)
	default:
		return
	}

	t.settledIn = now
	t.settledAt = e.At.Sub(o.start)
	t.settledBy = e.Seq
}

// copiesOf returns all messages with the identity of t, including t.
func (o *oracle) copiesOf(t trace) []trace {
	return slices.DeleteFunc(slices.Clone(o.traces), func(other trace) bool { return other.identity() != t.identity() })
}
