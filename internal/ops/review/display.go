package review

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/pending"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

// Restated reports whether [Verdict.Lead] says what the dead letter's reason and description do, so
// that these belong with the details.
func (i Item) Restated() bool {
	switch code := i.DeadLetter.Reason(); code {
	case reason.ContentConflict, reason.ClaimExpired, reason.StoredHashMissing, reason.KeyCollision,
		reason.DocumentsMissing:
		return true
	default:
		return i.Verdict.Kind == Unreadable && i.Verdict.Reason == code
	}
}

// UnquotedDescription returns the dead letter's description, or "" if [Verdict.Meaning] quotes it or
// is a later account of the same conflict with a commit. A replaced message is shown without its
// verdict.
func (i Item) UnquotedDescription() string {
	description := i.DeadLetter.ReadableDescription()
	outdated := i.Verdict.Kind == Conflict && i.Verdict.variant != otherClaimed && i.NamedByVerdict()
	if !i.Replaced() && (outdated || strings.Contains(i.Verdict.Meaning(), description)) {
		return ""
	}
	return description
}

// Subject returns the message's subject, or else the type by which the handler routes it.
func (i Item) Subject() string { return cmp.Or(i.DeadLetter.Subject(), i.messageType) }

// PartitionValue returns the partition that the message can share with others, such as its order
// number. It is empty if that is unknown, or if each key has a partition of its own.
func (i Item) PartitionValue() string { return i.partitionValue }

// sentPartition returns a message's partition without the store's escapes.
func sentPartition(m worker.Message) string {
	if m.PartitionEscaped() {
		return source.Readable(m.Partition)
	}
	return m.Partition
}

// routedType joins the types of a [worker.Commit.Route].
func routedType(route map[string]string) string {
	var types []string
	for _, source := range slices.Sorted(maps.Keys(route)) {
		if route[source] != "" {
			types = append(types, route[source])
		}
	}
	return strings.Join(types, ", ")
}

// NamedByVerdict reports whether the dead letter's reason is only another name for its verdict.
func (i Item) NamedByVerdict() bool {
	code := i.DeadLetter.Reason()
	return code == reason.ClaimExpired && i.Verdict.Kind == ClaimExpired ||
		code == reason.ContentConflict && i.Verdict.Kind == Conflict
}

// Claim returns the message's expired claim, or nil.
func (i Item) Claim() *pending.Claim {
	if i.Verdict.claim.Claim == nil {
		return nil
	}
	return &i.Verdict.claim
}

// Steps returns the results of the completed steps of an expired claim.
func (i Item) Steps() (facts []queue.Fact) {
	for _, s := range i.Verdict.claim.Steps {
		if s.Result != nil {
			facts = append(facts, queue.Fact{Name: s.Name, Value: displayValue(s.Result)})
		}
	}
	return facts
}

// Diagnostics returns the idempotency keys of the calls in doubt, unless the dead letter's
// description has given them. The values are untrusted text.
func (i Item) Diagnostics() (facts []queue.Fact) {
	if i.Verdict.First() != journal.Resolve {
		return nil
	}

	for _, key := range i.Verdict.claim.KeysInDoubt() {
		if !strings.Contains(i.DeadLetter.Description(), key) {
			facts = append(facts, queue.Fact{Name: "Idempotency key", Value: key})
		}
	}
	return facts
}

// Properties returns the application properties by name, except those whose content a reader has
// already seen as the cause or among the details.
func (i Item) Properties() (facts []queue.Fact) {
	repeated := []string{
		"DeadLetterReason", "DeadLetterErrorDescription", worker.PropertyReason, worker.PropertyDocumentID,
		worker.PropertyStoredHash, worker.PropertyArrivedHash, worker.PropertyPaths, worker.PropertyProgram,
		worker.PropertyVersion,
	}

	all := i.DeadLetter.Decoded.ApplicationProperties
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if !slices.Contains(repeated, name) {
			facts = append(facts, queue.Fact{Name: textfmt.Visible(name), Value: queue.Value(all[name])})
		}
	}
	return facts
}

// TableHeader names the columns of [Item.TableRow].
func TableHeader() []string {
	return []string{
		"sequence", "message id", "verdict", "reason", "came in", "description", "subject", "overtaken", "difference",
		"partition", "attempt",
	}
}

// TableRow returns the item as a CSV row in which no cell can be a spreadsheet formula.
func (i Item) TableRow() []string {
	m, enqueued := i.DeadLetter, ""
	if !m.EnqueuedAt.IsZero() {
		enqueued = m.EnqueuedAt.UTC().Format(time.RFC3339)
	}

	attempt := ""
	if i.Verdict.Attempt > 0 {
		attempt = strconv.Itoa(i.Verdict.Attempt)
	}

	id, _ := m.MessageID()
	return []string{
		strconv.FormatInt(m.Sequence, 10),
		textfmt.Cell(id),
		string(i.Verdict.Kind),
		textfmt.Cell(m.Reason()),
		enqueued,
		textfmt.Cell(m.Description()),
		textfmt.Cell(i.Subject()),
		string(i.Order.Overtaken),
		textfmt.Cell(i.Verdict.Difference.String()),
		textfmt.Cell(i.PartitionValue()),
		attempt,
	}
}
