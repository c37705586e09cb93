package model_test

import (
	"fmt"
	"slices"

	"github.com/orderworker/orderworker/testenv/history"
)

func isCall(e history.Event) bool { return e.Op == opCall || e.Op == opCallInDoubt }

// checkRepeatedCalls checks that a claimed call is repeated only as TakeOver allows, or after its
// key has been forgotten.
func (o *oracle) checkRepeatedCalls() {
	called := map[effect]int{}
	for _, e := range o.events {
		if !isCall(e) || !o.claims {
			continue
		}

		t := o.traces[e.Sequence-1]
		call := effect{t.identity(), e.Key}
		if earlier := called[call]; earlier > 0 && !o.forgottenBetween(t, earlier, e.Seq) {
			o.checkRepeat(e, t, earlier)
		}
		called[call] = e.Seq
	}
}

// checkRepeat checks that a repeated call is made by a takeover that knows of the doubt, while the
// store does not know what the earlier call did, and no dead letter leaves that to an operator.
func (o *oracle) checkRepeat(call history.Event, t trace, earlier int) {
	between := o.versionsBetween(t, earlier, call.Seq)
	known := slices.ContainsFunc(between, func(v version) bool {
		step, _ := v.step(call.Key)
		return step.Result != "" || v.committed()
	})

	var replaced version // by the attempt that calls
	for _, v := range between {
		if v.Request.Attempt != between[len(between)-1].Request.Attempt {
			replaced = v
		}
	}

	var despite string
	switch {
	case o.intervene:
		despite = "the policy is Intervene"
	case call.Op != opCallInDoubt:
		despite = "the handler is told of no doubt"
	case known:
		despite = "the store has its result"
	case replaced.Request.Claim.DeadLettered && !t.via.byOperator():
		despite = "its claim is that of a dead letter"
	default:
		return
	}
	o.violations.add("external call repeated", "event %d: %v repeats event %d although %s",
		call.Seq, t.message, earlier, despite)
}

// versionsOf returns the versions of a message's inbox record that were written after an event.
func (o *oracle) versionsOf(t trace, after int) []version {
	return slices.DeleteFunc(slices.Clone(o.versions), func(v version) bool {
		return v.author.identity() != t.identity() || v.event.Seq <= after
	})
}

// versionsBetween is versionsOf for the versions between two events.
func (o *oracle) versionsBetween(t trace, from, to int) []version {
	return slices.DeleteFunc(o.versionsOf(t, from), func(v version) bool { return v.event.Seq >= to })
}

// forgottenBetween reports whether a key expires, or its calls are reversed, between two events.
func (o *oracle) forgottenBetween(t trace, from, to int) bool {
	return o.reversedBetween(t, from, to) || slices.ContainsFunc(o.versionsBetween(t, from, to), func(v version) bool {
		return v.event.Op == history.ExpireDocument
	})
}

func (o *oracle) reversedBetween(t trace, from, to int) bool {
	return slices.ContainsFunc(o.events[from:max(from, to-1)], func(e history.Event) bool {
		return e.Op == opReverse && o.arrivals[e.Sequence-1].identity() == t.identity()
	})
}

// checkIdempotencyKeys checks that each effect has one key, and each key one effect. A key derives
// from the settings, so a migration may change it. A claim that has made a call keeps its key
// until its record expires.
func (o *oracle) checkIdempotencyKeys() {
	keys, effects := map[effect]history.Event{}, map[string]effect{}
	for _, e := range o.events {
		if e.Op == opMigrated && !o.claims {
			clear(keys)
		}
		if e.Op != opUseKey {
			continue
		}

		t := o.traces[e.Sequence-1]
		call := effect{t.identity(), e.Key}
		last, used := keys[call]
		if used && last.Note != e.Note && (o.migration == noMigration || !o.forgottenBetween(t, last.Seq, e.Seq)) {
			o.violations.add("idempotency key changed", "%v: %s, then %s", call, last.Note, e.Note)
		}
		if other, used := effects[e.Note]; used && other != call && !o.beganAsOrder(t, e.Seq) {
			o.violations.add("idempotency key shared", "%v and %v both use %s", other, call, e.Note)
		}
		keys[call] = e
		effects[e.Note] = call
	}
}

// checkSteps checks that the store remembers every call through Once, from before it is made, and
// that a handler that asks for its result learns the truth.
func (o *oracle) checkSteps() {
	for _, e := range o.events {
		if !isCall(e) && e.Op != opReadStep {
			continue
		}

		switch t := o.traces[e.Sequence-1]; {
		case e.Op == opReadStep:
			o.checkStepResult(e, t)
		case o.routes[t.route].call.usesOnce():
			o.checkIntent(e, t)
			o.checkStepKept(e, t)
		}
	}
}

// checkIntent checks that the caller's latest version of its claim has the step.
func (o *oracle) checkIntent(call history.Event, t trace) {
	var stored bool
	for _, v := range o.versionsBetween(t, 0, call.Seq) {
		if v.author == t.message {
			_, stored = v.step(call.Key)
		}
	}

	if !stored {
		o.violations.add("call without an intent", "event %d: step %s of %v", call.Seq, call.Key, t.message)
	}
}

func (o *oracle) checkStepResult(read history.Event, t trace) {
	var want int64
	if o.calledBefore(t, read.Key, read.Seq) {
		want = t.Amount
	}

	if read.Note != fmt.Sprint(want) {
		o.violations.add("wrong step result", "event %d: %v reads %s, want %d", read.Seq, t.message, read.Note, want)
	}
}

// checkStepKept checks that every later version of the record has the step.
func (o *oracle) checkStepKept(call history.Event, t trace) {
	keptIn := map[string]bool{} // by partition, since a migration moves the claim
	for _, v := range o.versionsOf(t, call.Seq) {
		if v.event.Op == history.ExpireDocument || o.reversedBetween(t, call.Seq, v.event.Seq) {
			return
		}

		_, keptIn[v.event.Partition] = v.step(call.Key)
		moved := v.Request.Claim.Released && keptIn[o.final().inHistory(t.partition)]
		if !keptIn[v.event.Partition] && !moved {
			o.violations.add("call forgotten", "event %d erases step %s of %v", v.event.Seq, call.Key, t.message)
			return
		}
	}
}

// calledBefore reports whether the provider has had a message's call before an event.
func (o *oracle) calledBefore(t trace, step string, seq int) bool {
	return slices.ContainsFunc(o.events[:seq], func(e history.Event) bool {
		return isCall(e) && e.Key == step && o.arrivals[e.Sequence-1].identity() == t.identity() &&
			!o.forgottenBetween(t, e.Seq, seq)
	})
}
