package model_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A state is one partition in the sequential model. It is never modified.
type state struct {
	documents documents
	inbox     map[string]content // by identity
	claimed   map[string]content // identities whose claim is neither completed nor released
	version   int64              // the highest that the view has had, even if it is deleted now
	since     int                // the event that led to it
}

// An outcome is how a message is settled: completed, or dead-lettered with this reason.
type outcome string

const (
	completed         outcome = "completed"
	contentConflict   outcome = "ContentConflict"
	targetMissing     outcome = "ChangeTargetMissing"
	conditionFailed   outcome = "ConditionFailed"
	conditionRejected outcome = "Condition"
	handlerError      outcome = "HandlerError"
	handlerPanic      outcome = "HandlerPanic"
	claimExpired      outcome = "ClaimExpired"
	deliveryLimit     outcome = "MaxDeliveryCountExceeded"
	stepSkipped       outcome = "StepSkipped"
	invalidEffects    outcome = "InvalidEffects"
	ttlExpired        outcome = "TTLExpiredException"

	discarded outcome = "discarded" // by the broker, when its time to live ended
	failed    outcome = "failed"    // a request's client cannot tell whether it is committed
	kept      outcome = "kept"      // an operator's action left the dead letter in its queue, committed or not
	waited    outcome = "waiting"   // a bulk action left it behind an earlier message of its session
)

func (o outcome) rejectedByRule() bool { return strings.HasPrefix(string(o), "Rejected") }

// decided reports whether an outcome states what the message does in the serial order. Any other
// says only that the worker, the broker or a client gave up.
func (o outcome) decided() bool {
	return o == completed || o == contentConflict || o == conditionRejected || o.rejectedByRule()
}

func (o outcome) refusedByStore() bool {
	return o == conditionRejected || o == conditionFailed || o == targetMissing
}

// rejectedWith puts the handler's value into the reason, which shows what the handler read.
func rejectedWith(value int64) outcome { return outcome(fmt.Sprint("Rejected", value)) }

// A result is what processing one message alone does to a state.
type result struct {
	outcome   outcome
	commits   bool
	stale     bool
	documents documents
	version   int64
	answer    document // the outcome in the inbox record, and the body of any outgoing message
	sends     bool
	scheduled bool
	timeout   bool // to its own queue
	replies   bool
	replays   bool
	// refusable is true if Save may fail instead, because the lines cannot be matched for certain.
	refusable bool
	// repeatable is true for a blind write without a record, which may be applied more than once.
	repeatable bool
}

// process is the specification of the engine.
func (s state) process(r route, m *message) result {
	if stored, seen := s.inbox[m.identity()]; seen {
		if stored != m.content {
			return result{outcome: contentConflict}
		}
		return result{outcome: completed}
	}

	if stored, claimed := s.claimed[m.identity()]; claimed && stored != m.content {
		return result{outcome: contentConflict}
	}

	return s.handle(r, m)
}

// handle returns the result of a message whose key is new.
func (s state) handle(r route, m *message) result { return s.handleOn(s.documents, r, m) }

// handleOn is handle for a handler that has read other documents than those it writes to.
func (s state) handleOn(read documents, r route, m *message) result {
	a, value := r.decide(read, m.Amount)
	switch {
	case m.failure() == poisonError:
		return result{outcome: handlerError}
	case m.failure() == poisonPanic, m.failure() == fatal && m.session != "":
		return result{outcome: handlerPanic}
	case m.failure() == fatal:
		return result{outcome: deliveryLimit}
	case a.verb == reject:
		return result{outcome: rejectedWith(value)}
	case a.verb == ignore:
		return result{outcome: completed}
	}

	res := result{
		outcome:    completed,
		commits:    true,
		documents:  maps.Clone(s.documents),
		repeatable: a.withoutRecord && m.via != viaHTTP && (len(r.reads) == 0 || r.ownPartition),
	}
	written := document{N: value, By: m.number}

	res.refusable = slices.ContainsFunc(a.writes, func(w write) bool {
		return w.kind == save && a.edit.uncertain(r.style) && s.documents[w.id].Lines.priced()
	})

	if slices.ContainsFunc(a.writes, func(w write) bool { return w.kind.versioned() }) && s.version >= m.Amount {
		res.stale = true // only the key is recorded
		return res
	}

	for _, w := range a.writes {
		old, exists := s.documents[w.id]
		if w.kind == insert && exists || w.kind == patchIfBelow && old.N >= m.Amount {
			outcomes := map[verb]outcome{"": conditionFailed, reject: conditionRejected, ignore: completed}
			return result{outcome: outcomes[a.otherwise], refusable: res.refusable}
		}
		if w.kind.versioned() {
			res.version = m.Amount
		}

		switch w.kind {
		case upsert, replace, insert, patchIfBelow:
			res.documents[w.id] = written
		case save:
			edited := old.Lines.saved(a.edit, r.style, m.number)
			res.documents[w.id] = document{N: value, By: m.number, Note: old.Note, Lines: edited}
		case increment:
			res.documents[w.id] = document{N: old.N + value, By: m.number}
		case remove, removeVersion:
			delete(res.documents, w.id)
		case upsertVersion, patchVersion:
			if w.kind == patchVersion && !exists {
				return result{outcome: targetMissing, refusable: res.refusable}
			}
			res.documents[w.id] = document{N: value, By: m.number, Version: m.Amount}
		}
	}

	if a.create {
		res.documents[m.entryID()] = written
	}
	if a.part {
		res.documents[m.entryID()+partName] = written
	}
	res.answer = written
	res.sends = a.send
	res.scheduled = a.scheduled
	res.timeout = a.timeout
	res.replies = a.reply && m.expectsReply()
	res.replays = a.replay && m.expectsReply()

	return res
}
