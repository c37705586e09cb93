package review

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/textfmt"
)

// An Offer describes what one action would do to one message.
type Offer struct {
	Action journal.Action
	// Label is the button text.
	Label string
	// Sentence describes the effect.
	Sentence string
	// Refused is why the action is not available. It is empty if the action is available.
	Refused string
	// Warning is a risk that the operator must acknowledge, if there is one.
	Warning string
	// Again is true if the warning includes that another action has put the message elsewhere. That
	// can arise after the operator has read the offer, so it needs [Choice.Again].
	Again bool
}

// Offers returns the actions for a message, with the recommended one first. Resolve and Edit are
// included only where they apply.
func Offers(m *queue.Message, v Verdict, s source.Settings, c Choice, now time.Time) []Offer {
	actions := []journal.Action{journal.Reprocess, journal.Resubmit, journal.Discard}
	if v.Obstacle != NoObstacle {
		actions = []journal.Action{journal.Discard, journal.Reprocess, journal.Resubmit}
	}
	if v.rule().editable {
		actions = append(actions, journal.Edit)
	}
	if v.First() == journal.Resolve {
		actions = append(actions, journal.Resolve)
	}

	advised := v.First()
	if v.State() == StateRejected {
		advised = v.Proposed()
	}
	if at := slices.Index(actions, advised); at > 0 {
		actions = slices.Insert(slices.Delete(actions, at, at+1), 0, advised)
	}

	offers := make([]Offer, len(actions))
	for i, a := range actions {
		offers[i] = OfferOf(a, m, v, s, c, now)
	}

	return offers
}

// OfferOf describes what one action would do to a message. It is a pure function, so it cannot
// check whether a resubmitted copy fits the queue's size limit.
func OfferOf(a journal.Action, m *queue.Message, v Verdict, s source.Settings, c Choice, now time.Time) Offer {
	r := v.rule()
	var o Offer

	switch a {
	case journal.Reprocess:
		o.Label = cmp.Or(r.reprocess.Label, "Reprocess")
		o.Sentence = cmp.Or(r.reprocess.Sentence, "Runs the handler on this message without returning it to the "+
			"queue, and removes the dead letter once it is committed.")
		o.Warning = v.repeatRisk()
		o.Refused = v.fill(r.futile, reprocessing)

	case journal.Resubmit:
		o.Label = "Resubmit to the queue"
		o.Sentence = "Sends an exact copy to " + s.Queue + ", and removes the dead letter once the copy has arrived."
		if v.Obstacle == HandlerRejected {
			o.Sentence += " The worker repeats any external call that the handler makes."
		}
		o.Warning = v.repeatRisk()
		o.Refused = refuseResubmit(m, v, s, c, now)

	case journal.Discard:
		o.Label = cmp.Or(r.discard.Label, "Discard this message")
		o.Sentence = cmp.Or(r.discard.Sentence, "Removes the dead letter without processing it.")
		o.Warning = v.fill(r.discard.Warning, "")
		o.Refused = v.fill(r.discard.Refused, "")
		if o.Warning == "" && o.Refused == "" && !processed(v.Kind) {
			o.Warning = "This message may never have been applied."
		}
		if v.leftSteps != "" {
			o.warn(v.leftSteps)
		}
		if v.placements.mayHaveCalled(m, s) {
			o.Warning = strings.TrimPrefix(o.Warning, discardsUnapplied) // it may have had an effect
			o.warn(discardsCorrection)
		}

	case journal.Edit:
		o.Label = "Edit and retry"
		o.Sentence = "Runs the handler on a corrected message, and removes the original once that is committed."
		o.Warning = v.repeatRisk()
		if !r.editable || len(m.Damage) > 0 {
			o.Refused = "This message cannot be edited. " + v.Meaning()
		}

	case journal.Resolve:
		o.Label = "Resolve the claim"
		o.Sentence = "If the call succeeded, this records its result and removes the dead letter. If it had no " +
			"effect, this releases the claim, and reprocessing makes the call again."
		switch v.Kind {
		case ClaimExpired:
			if v.Resumable && !c.Resolution.Done {
				o.Refused = "No call is in doubt, and a recorded result cannot be withdrawn. " +
					"Reprocess the message to continue with the recorded results, or discard it."
			}
		case InProgress:
			o.Refused = v.fill(r.futile, "Resolving")
		default:
			o.Refused = "There is no claim to resolve: the message is " + string(v.State()) + "."
		}

	default:
		o.Refused = "There is no such action."
	}

	if (a == journal.Reprocess || a == journal.Resubmit) && v.First() == journal.Resolve && s.ManualClaims {
		const manual = "The program does not retry a claim that is in doubt. "
		switch {
		case c.Importing:
			if a == journal.Reprocess {
				o.Refused = manual + resolveByKey
			}
		case !c.Restoring:
			o.Refused = manual + "Resolve the claim first."
		case a == journal.Reprocess: // only a dead letter can be resolved
			o.Refused = manual + "Restore the message to the queue (--as resubmit), then resolve its new dead letter."
		}
	}

	if m.Replaced && (a == journal.Edit || !processed(v.Kind) && v.Kind != Conflict) {
		o.warn(correctedWarning)
	}
	if a == journal.Reprocess || a == journal.Resubmit {
		warnOfPlacements(s, &o, v.placements.live, m, v.placements.own)
	}

	o.Action = a
	if c.Restoring {
		o = o.restoring(v, s)
	}
	if why := refuseOwner(a, m, v, s, c); why != "" && (o.Refused == "" || v.Kind == OtherProgram) {
		o.Refused = why
	}

	return o
}

// Refusals explains why the refused offers are unavailable, and gives each reason once.
func Refusals(offers []Offer) (lines []string) {
	previous := ""
	for _, o := range offers {
		switch why := strings.Replace(o.Refused, resubmitting, reprocessing, 1); why {
		case "":
		case previous:
			lines = append(lines, fmt.Sprintf("%s is unavailable for the same reason.", o.Action))
		default:
			lines = append(lines, fmt.Sprintf("%s is unavailable: %s", o.Action, o.Refused))
			previous = why
		}
	}
	return lines
}

// restoring rewords an offer for an archived message, which has no dead letter to remove.
func (o Offer) restoring(v Verdict, s source.Settings) Offer {
	switch o.Action {
	case journal.Reprocess:
		o.Label = "Restore and process"
		o.Sentence = "Runs the handler on the archived message, including any external call it makes."
		if processed(v.Kind) {
			o.Sentence = "The message is already applied, so this only sends any pending outgoing messages."
		}
	case journal.Resubmit:
		o.Label = "Restore to the queue"
		o.Sentence = "Sends an exact copy to " + s.Queue + ". If it fails again, it returns to the dead-letter queue."
	case journal.Edit:
		o.Sentence = "Runs the handler on a corrected copy of the archived message."
	}

	return o
}

// Replaced reports whether the item is an archived message that has no record because a correction
// took its place under another key or partition.
func (i Item) Replaced() bool { return i.DeadLetter.Replaced && !i.keyTaken }

// WouldApply reports whether the action would commit the message under its present key.
func (i Item) WouldApply(a journal.Action) bool {
	return (a == journal.Reprocess || a == journal.Resubmit) && !processed(i.Verdict.Kind)
}

// WithEarlierVersions adds the warning that applying the item triggers while earlier dead letters
// have the same key. Others is the result of [Reviewer.OfKey].
func (o Offer) WithEarlierVersions(item Item, others []int64) Offer {
	n, _ := slices.BinarySearch(others, item.DeadLetter.Sequence)
	if n > 0 && item.WouldApply(o.Action) {
		o.Warning = strings.TrimSpace(o.Warning + " " + earlierVersionsWarning(others[:n]))
	}
	return o
}

func earlierVersionsWarning(earlier []int64) string {
	return fmt.Sprintf("The queue has %d earlier %s with the same key and different content, starting with %d. "+
		"The version that is applied first is stored, and the others become conflicts.",
		len(earlier), textfmt.Plural(len(earlier), "dead letter"), earlier[0])
}
