package model_test

import (
	"maps"
	"reflect"

	"github.com/orderworker/orderworker/testenv/history"
)

// An amendment is an operator's last word on a key: its commit, or the erasure of its outcome.
type amendment struct {
	position int // in the states of its partition
	erased   bool
}

// amends reports whether an operator has written a version of an inbox record.
func (s stored) amends() bool {
	finished := s.Request.Outcome != nil && *s.Request.Outcome == operatorOutcome

	return s.committed() && (finished || s.Request.Erased || s.Request.Ignored == "AbandonedByErasure")
}

// replayAmendment checks that an operator changes no document, and commits only a claimed key.
func (o *oracle) replayAmendment(e history.Event) {
	partition, ok := o.partitionOf(e)
	if !ok || ordersSession(e.Writes[0].ID) {
		return
	}

	position := len(o.states[partition])
	before := o.states[partition][position-1]
	if after, _, _ := o.applyWrites(before.documents, e); !maps.Equal(after, before.documents) {
		o.violations.add("write without a message", "event %d turns %v into %v", e.Seq, before.documents, after)
	}

	next := before
	next.inbox = maps.Clone(before.inbox)
	next.claimed = maps.Clone(before.claimed)
	next.since = e.Seq
	o.replayRecords(e, &next)

	record := decode(inboxRecords(e)[0])
	m := o.authorOf(record, e.At)
	_, claimed := before.claimed[m.identity()]
	if _, seen := before.inbox[m.identity()]; !seen && !claimed {
		o.violations.add("write without a message", "event %d commits the unused key of %v", e.Seq, m)
	}

	next.inbox[m.identity()] = m.content
	o.amendments[m.identity()] = append(o.amendments[m.identity()], amendment{position, record.Request.Erased})
	o.states[partition] = append(o.states[partition], next)
}

// resolvesCommit reports whether an event replaces only a committed record with a step in doubt.
func (o *oracle) resolvesCommit(e history.Event) bool {
	if len(e.Writes) != 1 || len(e.Writes[0].Body) == 0 {
		return false
	}

	old := o.records[location{e.Partition, e.Writes[0].ID}]

	return old != nil && old.committedInDoubt()
}

// replayFinding checks that an operator's finding on a commit ends one doubt, and changes nothing else.
func (o *oracle) replayFinding(e history.Event) {
	at := location{e.Partition, e.Writes[0].ID}
	old, next := *o.records[at], decode(e.Writes[0])

	want := old.Request
	want.Steps = next.Request.Steps
	if !reflect.DeepEqual(next.Request, want) || len(next.pendingSteps()) != len(old.pendingSteps())-1 {
		o.violations.add("commit replaced", "event %d is no finding on the record of %v", e.Seq, old.author)
	}

	o.checkExpiry(e)
	o.records[at] = &record{next, old.author, e.At}
	o.versions = append(o.versions, version{e, *o.records[at]})
}
