package timeline

import (
	"cmp"
	"slices"

	"github.com/orderworker/orderworker/internal/ops/pending"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/worker"
)

// This file decides the state of a message for all views.

// StageDocument is shown for a document that has the sought ID, but no inbox record. Scripts know it
// as [StageCommitted], so JSON has that with [RemarkDocument].
const StageDocument Stage = "document"

// verdictConflict is the verdict of a message that another one has taken the key from.
const verdictConflict = "conflict"

const abandonedDetail = "An operator abandoned it during an erasure. It was never applied, and a repeat is not either."

// A State is what people are told about one message.
type State struct {
	// Stage is a [Stage], or the verdict of a dead letter.
	Stage  Stage
	Remark Remark
}

func (s State) String() string {
	if s.Remark == "" {
		return string(s.Stage)
	}
	return string(s.Stage) + ", " + string(s.Remark)
}

// Worked reports whether the state is a plain commit. It is shown as a success only if the rest of
// the answer is finished too: see [Finished] and [Entry.Done].
func (s State) Worked() bool { return s == State{Stage: StageCommitted} }

// finished reports whether nothing is left for a worker or an operator to do. A scheduled message
// counts as finished until it is due, since it is usually a timeout.
func (s State) finished() bool {
	switch s.Stage {
	case StageCommitted:
		return slices.Contains([]Remark{"", RemarkStale, RemarkIgnored, RemarkRefused, RemarkClosed}, s.Remark)
	case StageDiscarded, StageReplaced, StageSent, StageScheduled, StageNoRecord, StageDocument:
		return true
	}
	return false
}

// stateOf returns the state that a record gives its message, and the reason unless it is a plain
// commit. It is the only place that derives one.
func stateOf(r worker.Record) (State, string) {
	switch claim := pending.ClaimOf(r); {
	case isOrdinary(r):
		return State{StageCommitted, RemarkDocument}, ""
	case r.Unknown != "":
		return State{Stage: StageUnknownRecord}, "This version cannot read the record: " + r.Unknown + "."
	case r.Claim != nil && r.Claim.Over && r.InDoubt():
		return State{Stage: StageInDoubt}, claim.CallInDoubt()
	case claim.Unfinished():
		return State{Stage: StageUnfinished}, claim.Standing()
	case r.Claim != nil:
		return State{Stage: StageClaimed}, "An attempt has claimed the key and has not committed."
	case source.Abandoned(r):
		return State{Stage: StageAbandoned}, abandonedDetail
	}

	remark, why := remarkOn(r)
	return State{StageCommitted, remark}, why
}

// isOrdinary reports whether r is only a document that has the ID of a key.
func isOrdinary(r worker.Record) bool {
	return r.Key == "" && r.Attempt == "" && r.Fingerprint == nil && r.Unknown == ""
}

func isClaim(s Stage) bool { return s == StageClaimed || s == StageInDoubt || s == StageUnfinished }

// claimPrevails reports whether a message that has a claim takes the claim's stage, and not the one
// that its place in a queue or in the journal gives it.
func claimPrevails(claim, place Stage) bool {
	switch place {
	case StageQueued, StageScheduled:
		return true
	case StageRetrying, StageBlocked, StageDeadLettered, StageDiscarded, StageReplaced:
		return claim != StageClaimed // its calls need an operator, wherever the message is
	}
	return false // a verdict has taken the claim into account
}

// Shown returns the state that the event stands for.
func (e Event) Shown() State {
	switch {
	case e.remark == RemarkDocument:
		return State{Stage: StageDocument}
	case !e.Due.IsZero():
		return State{Stage: StageScheduled}
	}
	return State{cmp.Or(e.Verdict, e.Stage), e.remark}
}

// Shown returns the state of the entry's message.
func (e Entry) Shown() State { return State{e.State, e.Remark} }

// Shown returns the state of the node's message.
func (n *FlowNode) Shown() State { return State{cmp.Or(n.Verdict, n.State), n.Remark} }

// States returns the distinct states of the messages that have the key, as a [History] lists them.
func (t Trace) States() (states []State) {
	events := currentEvents(t.Events)
	committed := slices.ContainsFunc(events, func(e Event) bool { return e.inbox && e.Stage == StageCommitted })

	// A claim and the place of its message are two facts about one message.
	hidden := map[int]bool{}
	for i, claim := range events {
		for j, e := range events {
			switch place := e.Shown().Stage; {
			case !isClaim(claim.Stage), e.inbox, e.messageID != claim.messageID, place == verdictConflict,
				!source.MayBeSamePartition(e.partition, claim.partition):
			case claimPrevails(claim.Stage, place):
				hidden[j] = true
			default:
				hidden[i] = true
			}
		}
	}

	for i, e := range events {
		remarked := committed && e.Stage == StageOutboxPending // the commit's remark says so
		if !hidden[i] && !remarked && !slices.Contains(states, e.Shown()) {
			states = append(states, e.Shown())
		}
	}
	return states
}

// Finished reports whether nothing in the answer to a search waits for a worker or an operator. The
// history may be nil.
func Finished(traces []Trace, h *History) bool {
	for _, t := range traces {
		if slices.ContainsFunc(currentEvents(t.Events), func(e Event) bool { return e.open || !e.Shown().finished() }) {
			return false
		}
	}
	return h == nil || !slices.ContainsFunc(h.Entries, Entry.unfinished)
}

func (e Entry) unfinished() bool { return e.open || !e.Shown().finished() }

// markDone sets [Entry.Done].
func markDone(entries []Entry) {
	for i, e := range entries {
		entries[i].Done = e.Shown().Worked() && !slices.ContainsFunc(entries, func(other Entry) bool {
			return other.DocumentID == e.DocumentID && other.unfinished()
		})
	}
}

// open reports whether a message below n is unfinished, or has a copy that is dead-lettered.
func (n *FlowNode) open() bool {
	return slices.ContainsFunc(n.Sent, func(sent *FlowNode) bool {
		return !sent.Shown().finished() || sent.DeadLetter != 0 || sent.open()
	})
}
