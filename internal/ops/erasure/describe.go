package erasure

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/orderworker/orderworker/internal/erasable"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/textfmt"
)

// maxNamed limits the actions, keys or partitions in a text.
const maxNamed = 10

// describe completes the plan's gaps, remains and estimate.
func (s *survey) describe(remains Remains) {
	p := &s.plan
	p.Remains = remains
	p.Kept = p.sentences()
	p.Estimate = estimate(*p, s.requestUnits())

	for _, a := range s.concerned {
		if at := s.correctionOf(a); at.documentID != "" && !s.matches(at) {
			p.Gaps = append(p.Gaps, fmt.Sprintf("A corrected message may be stored as %s. Erase that key too.",
				source.Location{Partition: at.partition, DocumentID: at.documentID}))
		}
	}

	slices.Sort(p.Elsewhere)
	p.Gaps = append(slices.Compact(slices.Sorted(slices.Values(p.Gaps))), s.Migrations...)

	if s.unplaced > 0 {
		p.Gaps = append(p.Gaps, fmt.Sprintf("The archive has %s whose key or partition cannot be read. To erase "+
			"one, give its message ID from the history as the key.", count(s.unplaced, "message")))
	}
	if s.unconfirmed {
		p.Gaps = append(p.Gaps, "Some replicas could not be confirmed as current, so something that was stored a "+
			"moment ago may be missing. Preview the erasure again later.")
	}
}

// requestUnits estimates the charge of the erasure.
func (s *survey) requestUnits() (sum float64) {
	for _, h := range s.plan.Records {
		sum += h.Charge
	}
	for _, k := range s.plan.Pending {
		sum += 2 * k.Charge
	}
	for _, a := range s.plan.Archived {
		sum += s.Store.RemovalCharge(a.size)
	}
	return sum
}

func (p Plan) otherPartitions() string {
	return "the " + textfmt.Plural(len(p.Elsewhere), "partition") + " " + firstOf(p.Elsewhere, maxNamed)
}

// Absence explains a plan that is [Plan.Unknown]. It is untrusted text.
func (p Plan) Absence() string {
	text := "nothing is stored for " + p.Target.String()
	if slices.ContainsFunc(p.Remaining, func(r Remainder) bool { return r.Kind != OtherPartition }) {
		text = "nothing can be erased for " + p.Target.String() + ", but it has other data"
	}
	if len(p.Elsewhere) > 0 {
		text += ": its key belongs to " + p.otherPartitions()
	} else if len(p.Remaining) == 0 {
		text += ". Upper and lower case must match"
	}
	return text
}

func count(n int, noun string) string { return fmt.Sprintf("%d %s", n, textfmt.Plural(n, noun)) }

// A Row is one line of a plan. Both fields are untrusted text.
type Row struct{ Key, Text string }

// Rows describes what the plan erases.
func (p Plan) Rows() (rows []Row) {
	for _, h := range p.Records {
		rows = append(rows, Row{nameOf(h), contentOf(h)})
	}

	for _, a := range p.Archived {
		text := fmt.Sprintf("archived dead letter %d", a.Sequence)
		if a.Outbox {
			text = "archived outbox"
		}
		rows = append(rows, Row{cmp.Or(source.Readable(a.DocumentID), "(unreadable)"), text})
	}

	return rows
}

// PendingRows describes what prevents the erasure, and how to end it.
func (p Plan) PendingRows() (rows []Row) {
	for _, k := range p.Pending {
		text := "Its claim is in progress or in doubt. Wait for the attempt, or resolve the claim."
		switch {
		case k.Unknown != "":
			text = "This release cannot read its record (" + k.Unknown + "). Erase it with the release that wrote it."
		case k.Unsent:
			text = "Its outgoing messages are not sent. Send or discard its outbox."
		case k.Abandonable:
			text = k.ended() + " Let it finish, or abandon the claim: it is then never applied."
		case k.Closable:
			text = k.ended() + " It cannot be abandoned. Let a retry commit, or end it with claims close and " +
				"then reverse or finish its work."
		}
		rows = append(rows, Row{nameOf(k.Holding), text})
	}

	return rows
}

// ended describes a closable claim.
func (k Pending) ended() string {
	text := "Its attempt has ended without a commit"
	if len(k.DoneSteps) > 0 {
		text += fmt.Sprintf(", and the steps %q are done", k.DoneSteps)
	}
	return text + ". " + k.standing
}

// AbandonedRows describes what the pending keys hold.
func (p Plan) AbandonedRows() (rows []Row) {
	for _, k := range p.Pending {
		rows = append(rows, Row{nameOf(k.Holding), contentOf(k.Holding)})
	}
	return rows
}

// Result says what an applied plan has erased. It never says that the target itself is erased.
func (p Plan) Result() string {
	if p.Empty() {
		return "Nothing is left to erase for " + p.Target.String() + "."
	}

	text := "Erased " + p.Summary() + " for " + p.Target.String() + "."
	if len(p.Records)+len(p.Pending) > 0 {
		text += " A record keeps its key and hashes, so that a repeat is still a duplicate."
	}
	return text
}

// Summary counts what the plan erases.
func (p Plan) Summary() string {
	var parts []string
	if n := len(p.Records) + len(p.Pending); n > 0 {
		parts = append(parts, "the content of "+count(n, "inbox record"))
	}
	if n := len(p.Archived); n > 0 {
		parts = append(parts, count(n, "archived item"))
	}
	return strings.Join(parts, " and ")
}

func nameOf(h erasable.Holding) string {
	if strings.HasPrefix(h.DocumentID, "~sha256.") && h.Key != "" {
		return h.Key
	}
	return source.Readable(h.DocumentID)
}

func contentOf(h erasable.Holding) string {
	var parts []string
	add := func(present bool, text string) {
		if present {
			parts = append(parts, text)
		}
	}

	add(h.Outcome, "outcome")
	add(h.StepResults > 0, count(h.StepResults, "step result"))
	add(h.Body, "kept body")
	add(h.Operation, "operation")
	add(h.Subject, "subject")
	add(h.Replies, "messages kept for replay")
	add(len(parts) == 0, "no content; the record is only marked")

	text := strings.Join(parts, ", ")
	if h.Expiring {
		text += "; the ttl of the handler's document is lowered to keep its expiry"
	}
	return text
}
