package review

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/textfmt"
)

// outstanding reports whether a message with this verdict may still have work to do under its key,
// so that a later message of its session could overtake it. An unknown verdict counts.
func outstanding(k Kind) bool {
	switch k {
	case AlreadyApplied, Stale, GivenUp, Conflict, Incomplete, OtherProgram:
		return false
	}
	return true
}

// leavesGap reports whether the message is still outstanding after the action.
func (o Outcome) leavesGap() bool {
	done := o.Result.Removed() || o.Result == journal.Absent || o.Result == journal.WouldAct
	return !done && !o.passable && outstanding(o.Verdict)
}

// sessionOf returns the session to which a message belongs, or "". A SessionId alone does not make a
// session: every subscription of a topic receives it, including those that keep no order.
func sessionOf(m *queue.Message, s source.Settings) string {
	if s.NoSessions && !m.StopsSession(s) {
		return ""
	}
	return m.SessionID()
}

// orderedSession returns the session in whose order an action applies a message, or "".
func orderedSession(a journal.Action, c Choice, m *queue.Message, s source.Settings) string {
	if a == journal.Discard || a == journal.Resolve && !c.Resolution.Done {
		return ""
	}
	return sessionOf(m, s)
}

// gaps holds, for each session, the first outcome that left a message outstanding. The rest of that
// session waits. The empty session has no gap.
type gaps map[string]Outcome

// note records the outcome of a session's message.
func (g gaps) note(session string, out Outcome) {
	if _, known := g[session]; !known && session != "" && out.leavesGap() {
		g[session] = out
	}
}

// wait returns the outcome of a step whose session has a gap.
func (g gaps) wait(session string, step journal.PlanStep) (out Outcome, waits bool) {
	gap, waits := g[session]
	if !waits {
		return out, false
	}

	name := "message " + cmp.Or(textfmt.Truncate(gap.MessageID, journal.MaxText), "without an ID")
	if gap.Sequence != 0 {
		name = "message " + strconv.FormatInt(gap.Sequence, 10)
	}

	return outcomeOf(step).with(journal.Waiting, fmt.Sprintf(
		"Nothing was done, because %s comes earlier in session %q and is not done. Resolve that one, "+
			"then repeat this action.", name, session)), true
}

// plannedSessions keeps the order of sessions while a plan is made.
type plannedSessions struct {
	// selected holds the sequence numbers of the session messages that the plan accounts for.
	selected map[int64]bool
	// waiting holds the sessions of which an outstanding message is left out.
	waiting map[string]bool
	// last holds, for each session, the last message that the plan applies.
	last map[string]int64
}

func newPlannedSessions() plannedSessions {
	return plannedSessions{
		selected: map[int64]bool{},
		waiting:  map[string]bool{},
		last:     map[string]int64{},
	}
}

// add takes the next selected message with the reason to leave it out, if any, and returns the reason
// that remains.
func (p plannedSessions) add(item Item, action journal.Action, leftOut string, s source.Settings) string {
	m := item.DeadLetter
	session := orderedSession(action, Choice{}, m, s)
	if session == "" {
		return leftOut
	}

	p.selected[m.Sequence] = true
	switch {
	case leftOut == "" && p.waiting[session]:
		return leftWaiting
	case leftOut == "":
		p.last[session] = m.Sequence
	case outstanding(item.Verdict.Kind) && leftOut != leftPlaced:
		p.waiting[session] = true
	}

	return leftOut
}

// exclude takes a message that [Filter.Overtaken] does not select. If it is overtaken already, its
// session has no order left to keep, and so it needs no warning.
func (p plannedSessions) exclude(item Item) {
	if item.Order.Overtaken == OvertakenYes {
		p.selected[item.DeadLetter.Sequence] = true
	}
}

// overtaking returns a warning if the plan applies a message ahead of an outstanding dead letter of
// its session that is not selected. The selection is the operator's, so the plan stands.
func (p plannedSessions) overtaking(ctx context.Context, r *Reviewer) (string, error) {
	if len(p.last) == 0 {
		return "", nil
	}

	earlier := Filter{
		LastSequence: slices.Max(slices.Collect(maps.Values(p.last))),
		Skip: func(m *queue.Message) bool {
			return p.selected[m.Sequence] || m.Sequence >= p.last[m.SessionID()]
		},
	}
	for item, err := range r.List(ctx, earlier) {
		if err != nil {
			return "", err
		}
		if m := item.DeadLetter; outstanding(item.Verdict.Kind) {
			return fmt.Sprintf("Dead letter %d is not selected, so later messages of session %q would overtake it. "+
				"To keep the order, select all dead letters of a session in one plan.", m.Sequence, m.SessionID()), nil
		}
	}

	return "", nil
}
