package review

import (
	"encoding/hex"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/Azure/go-amqp"

	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/fingerprint"
)

// setStored takes what a message can be compared with from a record: the kept body, or else the
// first document.
func (i *Item) setStored(r worker.Record) {
	i.Stored = r.Content
	i.StoredSession = r.SessionID
	i.storedParts = len(r.Parts)
	i.Absence = ""

	switch {
	case r.Body != nil:
		i.Stored = r.Body
		i.StoredBody = true
	case r.Claim != nil && r.Content == nil:
		i.Absence = "Its key is only claimed, so nothing is committed yet."
	case r.Content == nil:
		i.Absence = missingBody(r)
		i.NoBody = i.Absence
	case i.Verdict.Kind == Conflict && !holdsBody(r):
		i.NoBody = missingBody(r)
	}
}

// holdsBody reports whether a record's content is still the body that was committed.
func holdsBody(r worker.Record) bool {
	if r.Fingerprint == nil {
		return false
	}

	f, err := fingerprint.Compute(r.Content, r.Fingerprint.Parameters)
	return err == nil && f.Hash == r.Fingerprint.Hash
}

// missingBody explains why a committed record has no body.
func missingBody(r worker.Record) string {
	switch {
	case source.Abandoned(r):
		return "The first message's body is not available: an operator abandoned it during an erasure."
	case r.Erased:
		return "The first message's body and outcome are not available: an operator has erased its record."
	case r.BodyTooLarge:
		return "The first message's body is not kept, because it was too large."
	}
	return bodyNotKept
}

const bodyNotKept = "The first message's body is not kept."

// DeveloperHint says how to have the body that this item lacks next time, or returns "".
func (i Item) DeveloperHint() string {
	if !strings.HasSuffix(i.NoBody, bodyNotKept) {
		return ""
	}
	return "To compare later conflicts, set WORKER_KEEP_BODIES=true on the worker."
}

// Committed reports whether anything is committed under the item's key.
func (i Item) Committed() bool { return i.Stored != nil || i.NoBody != "" || i.Verdict.Outcome != nil }

// StoredText formats [Item.Stored] for display, in at most limit characters.
func (i Item) StoredText(limit int) string {
	if isBinary(i.Stored) {
		return queue.BodyOf(amqp.NewMessage(i.Stored), limit).Text
	}
	return textfmt.Truncate(textfmt.Indented(i.Stored), limit)
}

// Sessions returns the sessions of a conflict's two messages, or nil if neither has one.
func (i Item) Sessions() []queue.Fact {
	if i.Verdict.Kind != Conflict || i.StoredSession+i.DeadLetter.SessionID() == "" {
		return nil
	}

	facts := []queue.Fact{
		{Name: "First session", Value: i.StoredSession},
		{Name: "This session", Value: i.DeadLetter.SessionID()},
	}
	if i.StoredSession == "" {
		facts[0].Value = "(none recorded)"
	}
	if i.DeadLetter.SessionID() == "" {
		facts[1].Value = "(none)"
	}
	return facts
}

func isBinary(content []byte) bool {
	return !utf8.Valid(content) || strings.Contains(string(content), "\x00")
}

// displayBodies formats two different bodies that cannot be compared path by path.
func displayBodies(stored, arrived []byte) (string, string) {
	if !isBinary(stored) && !isBinary(arrived) && len(stored) > 0 && len(arrived) > 0 {
		return displayPair(stored, arrived)
	}

	same := 0
	for same < min(len(stored), len(arrived)) && stored[same] == arrived[same] {
		same++
	}

	show := func(body []byte) string {
		const shown = 32
		rest := body[same:]
		if len(rest) == 0 {
			return fmt.Sprintf("%d bytes", len(body))
		}
		return fmt.Sprintf("%d bytes, from offset %d: %s", len(body), same,
			textfmt.Truncate(hex.EncodeToString(rest[:min(len(rest), shown+1)]), 2*shown))
	}
	return show(stored), show(arrived)
}
