package review

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/textfmt"
)

// Planning holds the inputs to [Reviewer.Plan].
type Planning struct {
	Filter Filter
	// Action applies to every selected message. If it is empty, processed messages are discarded,
	// unapplied ones without an [Obstacle] or a claim are reprocessed, and the rest are left out.
	Action journal.Action
	Choice Choice
	// Most limits the number of steps. Zero means no limit.
	Most int
	// Progress is called after each message with the number of messages seen. It may be nil.
	Progress func(seen int)
}

// A PlanCount counts messages that a plan treats alike.
type PlanCount struct {
	Verdict Kind  `json:"verdict"`
	State   State `json:"-"`
	// Reason is the dead-letter reason.
	Reason string         `json:"reason,omitempty"`
	Action journal.Action `json:"action,omitempty"`
	// LeftOut is why they are not in the plan, or "".
	LeftOut string `json:"leftOut,omitempty"`
	Count   int    `json:"count"`
}

// A PlanSummary accounts for all selected messages.
type PlanSummary struct {
	Seen, Steps int
	// Unanswered counts the messages left out because the store could not be read.
	Unanswered int
	Counts     []PlanCount
	// Discarded counts the conflicts that the plan discards, by their [Difference].
	Discarded []Group
	// Orders also counts the dead letters that only [Filter.Overtaken] keeps from being selected.
	Orders OrderCounts
	// Warning says that the plan applies messages out of order, or is empty.
	Warning string
}

// Reasons are free text, so a summary groups the rest once it has this many rows.
const (
	maxPlanCounts = 100
	otherReasons  = "(other)"
)

// add counts one message in the row that matches c.
func (s *PlanSummary) add(c PlanCount) {
	at := slices.IndexFunc(s.Counts, func(known PlanCount) bool {
		known.Count = 0
		return known == c
	})
	if at < 0 && len(s.Counts) >= maxPlanCounts && c.Reason != otherReasons {
		c.Reason = otherReasons
		s.add(c)
		return
	}

	if at < 0 {
		at = len(s.Counts)
		s.Counts = append(s.Counts, c)
	}

	s.Counts[at].Count++
}

// Plan examines the selected messages and returns the steps for [Reviewer.Apply], without changing
// anything. The header needs only ID, CreatedAt and CreatedBy.
func (r *Reviewer) Plan(ctx context.Context, h PlanHeader, p Planning) (Plan, PlanSummary, error) {
	h.Queue = r.settings.Queue
	h.Forwarded = r.settings.Forwarded
	h.Program = r.settings.Program
	h.Scope = r.settings.Scope
	h.Keys = sentenceOf(h.Scope)
	h.Choice = p.Choice
	if !slices.Contains(p.Filter.Overtaken, OvertakenYes) {
		h.Overtaken = p.Filter.Overtaken
	}
	plan := Plan{PlanHeader: h}

	examine := func(ctx context.Context, m *queue.Message) Item {
		return r.WithCorrections(ctx, r.examineWithRetry(ctx, m))
	}

	var s PlanSummary
	sessions := newPlannedSessions()
	discarded := NewGroups(ByDifference)

	inAnyOrder := p.Filter
	inAnyOrder.Overtaken = nil
	for item, err := range r.list(ctx, inAnyOrder, r.withOrder(examine)) {
		if err != nil {
			return plan, s, err
		}
		if !p.Filter.matchesOrder(item) {
			s.Orders.add(item.Order, "")
			sessions.exclude(item)
			continue
		}

		s.Seen++
		action, leftOut := r.planned(p, item, len(plan.Steps))
		leftOut = sessions.add(item, action, leftOut, r.settings)
		if leftOut == leftStoreFailed {
			s.Unanswered++
		}

		s.add(PlanCount{
			Verdict: item.Verdict.Kind,
			State:   item.Verdict.State(),
			Reason:  item.DeadLetter.ReasonName(),
			Action:  action,
			LeftOut: leftOut,
		})
		if leftOut == "" {
			plan.Steps = append(plan.Steps, stepOf(item, action))
			s.Orders.add(item.Order, action)
		} else {
			s.Orders.add(item.Order, "")
		}
		if leftOut == "" && action == journal.Discard && item.Verdict.Kind == Conflict {
			discarded.Add(item.Digest())
		}

		if p.Progress != nil {
			p.Progress(s.Seen)
		}
	}

	s.Steps = len(plan.Steps)
	s.Discarded = append(s.Discarded, discarded.All()...)

	overtaking, err := sessions.overtaking(ctx, r)
	s.Warning = strings.TrimSpace(overtaking + " " + s.Orders.warning())
	return plan, s, err
}

// Application combines a plan with an operator's command. It fails if the plan was made for another
// program, queue or [source.Scope].
func (r *Reviewer) Application(p Plan, c Command) (Application, error) {
	switch s := r.settings; {
	case p.Program != "" && p.Program != s.Program:
		return Application{}, fmt.Errorf(
			"the plan was made by the program %s, and this is %s. Run:  %s deadletter apply FILE",
			p.Program, s.Program, s.CommandOf(p.Program))
	case p.Queue != s.Queue:
		return Application{}, fmt.Errorf("the plan was made for queue %q, and this is %q", p.Queue, s.Queue)
	case p.Forwarded != s.Forwarded: // every message would appear to be gone
		with := map[bool]string{true: "with", false: "without"}[p.Forwarded]
		return Application{}, fmt.Errorf(
			"the plan was made %s --forwarded. Apply it %s that flag",
			with, with)
	}

	if err := p.checkScope(r.settings.Scope); err != nil {
		return Application{}, err
	}

	c.Action = ""
	c.Plan = p.ID
	c.PlannedAt = p.CreatedAt
	c.Choice = p.Choice
	c.Overtaken = p.Overtaken
	return Application{Command: c, Steps: p.Steps}, nil
}

// The reasons why a message is left out of a plan.
const (
	leftToDecide    = "an operator must decide"
	leftRefused     = "the action is not allowed for it"
	leftWarned      = "the action carries a warning that was not acknowledged"
	leftPlaced      = "it was corrected or resubmitted under another key or partition"
	leftWaiting     = "an earlier message of its session is left out; include or discard that one"
	leftPlanFull    = "the plan has reached its maximum size"
	leftNoSequence  = "it has no sequence number"
	leftBlocked     = "one of its documents already exists, so it would fail again"
	leftRejected    = "the handler rejected it; select it by its reason to run the handler again"
	leftStoreFailed = "the store could not be read"
	leftProgram     = "it belongs to another program"
	leftDoubt       = "its owning program is unknown; --accept-unknown-program includes it"
)

func (r *Reviewer) planned(p Planning, item Item, steps int) (journal.Action, string) {
	action := p.Action
	if item.Verdict.unanswered() {
		return action, leftStoreFailed
	}
	if item.Verdict.Obstacle == HandlerRejected && action != journal.Discard {
		// With claims the handler makes external calls, so an action for the whole queue is not
		// enough.
		confirmed := p.Filter.Sequences != nil || len(p.Filter.MessageIDs) > 0 || p.Choice.Acknowledged
		intended := len(p.Filter.Reasons) > 0 || action != "" && (confirmed || !r.settings.Claims)
		if !intended {
			return action, leftRejected
		}
		if item.Verdict.First() != journal.Resolve { // a reason does not ask to repeat a call in doubt
			action = cmp.Or(action, journal.Reprocess)
		}
	}

	if action == "" {
		action = item.Verdict.First()
		switch kind := item.Verdict.Kind; {
		case kind == OtherProgram:
			return "", leftProgram
		case item.Verdict.Obstacle == DocumentExists:
			return "", leftBlocked
		case kind != NeverApplied && !processed(kind):
			return "", leftToDecide
		case len(p.Filter.Reasons) == 0 && obstacleOf(item.DeadLetter, r.settings) == HandlerRejected:
			return "", leftToDecide
		case len(p.Filter.Reasons) == 0 && item.Verdict.variant == formerKey: // it may be a changed copy
			return "", leftToDecide
		}
	}

	offer := OfferOf(action, item.DeadLetter, item.Verdict, r.settings, p.Choice, time.Now())
	switch {
	case item.DeadLetter.Sequence == 0:
		return action, leftNoSequence
	case item.Verdict.Doubt != "" && !p.Choice.UnknownProgram && offer.Refused != "":
		return action, leftDoubt
	case offer.Refused != "":
		return action, leftRefused
	case offer.Again:
		return action, leftPlaced
	case offer.Warning != "" && !p.Choice.Acknowledged:
		return action, leftWarned
	case p.Most > 0 && steps >= p.Most:
		return action, leftPlanFull
	}

	return action, ""
}

func stepOf(item Item, action journal.Action) journal.PlanStep {
	id, _ := item.DeadLetter.MessageID()
	document := item.DocumentID
	if document == id {
		document = ""
	}

	return journal.PlanStep{
		DocumentID:  document,
		Sequence:    item.DeadLetter.Sequence,
		Action:      action,
		Verdict:     item.Verdict.Kind,
		MessageID:   id,
		EnqueuedAt:  item.DeadLetter.EnqueuedAt.UTC(),
		Reason:      textfmt.Truncate(item.DeadLetter.Reason(), journal.MaxText),
		ArrivedHash: item.Verdict.ArrivedHash,
		StoredHash:  item.Verdict.StoredHash,
	}
}
