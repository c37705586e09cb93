package review

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/fingerprint"
)

// EditableBody returns the body as text for an editor. It returns false if the body exceeds limit
// bytes, or if the worker accepts arbitrary bytes and would commit the editor's escapes literally.
func (i Item) EditableBody(limit int) (string, bool) {
	content := i.DeadLetter.DecodedBody()
	if len(content) > limit {
		return "", false
	}

	return Editable(content), !i.CommitsEscapes(content)
}

// CommitsEscapes reports whether [Editable] changes the meaning of content, and the worker would
// accept the result as a body.
func (i Item) CommitsEscapes(content []byte) bool {
	lossless := Editable(content) == string(content) || utf8.Valid(content) && json.Valid(content)
	return i.rawBody && !lossless
}

// Editable escapes the characters that an editor would hide or alter. Valid JSON keeps its meaning.
// Invalid UTF-8 becomes \xNN, which is not JSON, so it cannot be committed unnoticed.
func Editable(content []byte) string {
	if utf8.Valid(content) && json.Valid(content) {
		return string(textfmt.VisibleJSON(content))
	}
	return textfmt.VisibleLines(string(content))
}

// An EditPreview describes what applying an edited message in place of the original would do.
type EditPreview struct {
	Offer
	Edited Item
	// Changes lead from the original (Stored) to the edited message (Arrived).
	Changes []Change

	unchanged bool
	notice    string // repeats the part of Sentence that the outcome should show too
}

// repeatedElsewhere is no warning, because it holds whenever an edit supplies the key or partition.
const repeatedElsewhere = "If the sender has repeated it in a readable form under another key or partition, " +
	"both are applied."

// PreviewEdit checks an edited message against the store without writing anything.
func (r *Reviewer) PreviewEdit(ctx context.Context, original Item, edited *queue.Message, c Choice) EditPreview {
	return r.compareEdit(original, r.Examine(ctx, edited), c)
}

// compareEdit holds the checks for every edit, whether it comes from an editor or from a file.
func (r *Reviewer) compareEdit(original, edited Item, c Choice) EditPreview {
	p := EditPreview{
		Offer:   OfferOf(journal.Edit, original.DeadLetter, original.Verdict, r.settings, c, time.Now()),
		Edited:  edited,
		Changes: editChanges(original.DeadLetter, edited.DeadLetter),
	}
	p.unchanged = len(p.Changes) == 0 && sameKey(original, edited)

	switch v := p.Edited.Verdict; {
	case p.Refused != "":
	case p.unchanged:
		p.Refused = "The message is unchanged. Edit its body, MessageId, subject or a property."
	case v.Kind == Conflict:
		p.Refused = "Different content is already stored under this key, and an edit never overwrites it. " +
			"To store this message in addition, give it a new key."
	case v.First() == journal.Resolve:
		p.Refused = "The edited message was attempted before. " + resolveByKey
	case v.Resumable:
		p.Sentence = "Continues an earlier attempt of the edited message. Its completed external calls are " +
			"recorded, so reprocessing does not repeat them."
		if !c.NewKey {
			p.warn(newKeyWarning(original, edited))
		}
	case v.Kind != NeverApplied && v.Kind != KeyForgotten && !processed(v.Kind):
		p.Refused = "The edited message cannot be applied. " + v.Meaning()
	case processed(v.Kind):
		p.Warning = ""
		p.Sentence = "The edited message is already applied. This only archives and removes the original."
	default:
		p.Warning = cmp.Or(p.Warning, v.repeatRisk())
		if !c.NewKey {
			p.warn(newKeyWarning(original, edited))
		}
	}

	if !processed(edited.Verdict.Kind) {
		placeUnknown := original.DocumentID == "" || r.settings.NeedsPartition() && original.partition == ""
		if original.Verdict.Kind == Unreadable && placeUnknown {
			p.notice = repeatedElsewhere
			p.Sentence += " " + p.notice
		}
		warnOfPlacements(r.settings,
			&p.Offer, original.Verdict.placements.live, original.DeadLetter, placeOf(r.settings, edited))
	}

	return p
}

func sameKey(a, b Item) bool {
	return a.DocumentID == b.DocumentID && source.MayBeSamePartition(a.partition, b.partition)
}

// newKeyWarning explains the risk of an edit that moves a message to another key or partition.
func newKeyWarning(original, edited Item) string {
	switch {
	case original.DocumentID == "" || sameKey(original, edited):
		return ""
	case original.Verdict.variant == otherAbandoned:
		return "This makes the handler's external calls again. Those of the abandoned message may have been made."
	case original.keyTaken:
		return fmt.Sprintf("This creates a second set of records, such as a second "+
			"order, and makes the handler's external calls again. Those stored under %s stay unchanged: cancel or "+
			"correct them separately.", original.Key)
	}

	return fmt.Sprintf("The edit changes the key or partition. If the sender repeats %s, both will be applied.",
		original.Key)
}

// messageIDPath is the path of a change to the MessageId.
const messageIDPath = "Message ID"

func editChanges(original, edited *queue.Message) []Change {
	var changes []Change
	compare := func(name, before, after string) {
		if before != after {
			c := Change{Path: name, Kind: fingerprint.Changed}
			c.Stored, c.Arrived = displayPair([]byte(before), []byte(after))
			changes = append(changes, c)
		}
	}

	oldID, _ := original.MessageID()
	newID, _ := edited.MessageID()
	compare(messageIDPath, oldID, newID)
	compare("Subject", original.Subject(), edited.Subject())
	for _, name := range slices.Sorted(maps.Keys(edited.Decoded.ApplicationProperties)) {
		if !queue.IsDeadLetterProperty(name) {
			compare("Property "+textfmt.Visible(name), original.Property(name), edited.Property(name))
		}
	}

	before, after := original.DecodedBody(), edited.DecodedBody()
	parameters := wholeJSON()
	canonical := func(text []byte) bool {
		_, err := fingerprint.Canonical(text, parameters)
		return err == nil
	}
	if canonical(before) && canonical(after) {
		return append(changes, jsonChanges(before, after, parameters)...)
	}

	compare("", string(before), string(after))

	return changes
}

// wholeJSON returns the parameters that compare every member of a JSON body.
func wholeJSON() fingerprint.Parameters {
	parameters, _ := fingerprint.NewParameters(fingerprint.FormJSON, nil, nil) // only pointers can be invalid
	return parameters
}
