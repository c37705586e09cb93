package review

import (
	"context"
	"errors"
	"maps"
	"sync/atomic"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/pending"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/fingerprint"
	"github.com/orderworker/orderworker/worker/identity"
	"github.com/orderworker/orderworker/worker/reason"
)

// A Reviewer inspects and resolves the dead letters of one entity.
type Reviewer struct {
	// Records finds the commits that have overtaken a dead letter. Set it before the first use.
	// Without it, the [Order] in a partition is unknown.
	Records worker.RecordLister

	broker   queue.Broker
	pipeline Pipeline
	log      journal.Log
	settings source.Settings

	evidence evidenceCache
	// down is true during a store outage.
	down atomic.Bool
	// partitioned is set once a message of a partitioned entity was peeked.
	partitioned atomic.Bool
}

// NewReviewer returns a reviewer. With a nil journal it is read-only.
func NewReviewer(b queue.Broker, p Pipeline, l journal.Store, s source.Settings) *Reviewer {
	return &Reviewer{broker: b, pipeline: p, log: journal.Log{Store: l, Settings: s}, settings: s}
}

// Settings returns the reviewer's settings.
func (r *Reviewer) Settings() source.Settings { return r.settings }

// Log returns the journal that the reviewer writes to.
func (r *Reviewer) Log() journal.Log { return r.log }

// An Item is a dead letter with its verdict.
type Item struct {
	DeadLetter *queue.Message
	Verdict    Verdict
	// Order is set by [Reviewer.Find] and [Reviewer.ListWithOrder].
	Order Order
	// Stored is the first message's body if StoredBody is true, and otherwise the stored document's
	// content. If it is nil, Absence explains why.
	Stored     []byte
	StoredBody bool
	Absence    string
	// NoBody explains why Stored is not the first message's body, if a comparison needs that.
	NoBody string
	// StoredSession is the session of the first message, if it was recorded.
	StoredSession string
	// Key is the message's key formatted for display, and DocumentID its encoding. Both are empty
	// if it has no key.
	Key, DocumentID string
	// Content is the body as the worker reads it: decoded and decompressed. Nil when it cannot be
	// read.
	Content []byte

	// parameters determine how Stored and Content are compared.
	parameters fingerprint.Parameters
	// storedParts counts the first message's documents after the first.
	storedParts int
	// messageType is the type by which the handler routes the message, if it does.
	messageType string
	// partition is the message's partition key value, if it was admitted.
	partition string
	// recordedIn is the same, also in a store that finds records without it.
	recordedIn string
	// partitionValue is [Item.PartitionValue].
	partitionValue string
	// keyTaken is true if a record is stored under the key.
	keyTaken bool
	// rawBody is [source.Settings.RawBodies].
	rawBody bool
}

// Forwarded counts the forwarded dead letters at the front of the queue itself.
func (r *Reviewer) Forwarded(ctx context.Context) (int, error) {
	page, err := r.broker.PeekQueue(ctx, 1, queue.PageSize)
	n := 0
	for _, m := range page {
		if m.DeadLettered() {
			n++
		}
	}
	return n, err
}

// OfKey returns the sequence numbers of other dead letters with m's MessageId or document ID and
// different content. Duplicates and those of another partition are harmless, so they are
// omitted. A last of zero searches the whole queue.
func (r *Reviewer) OfKey(ctx context.Context, m *queue.Message, last int64) ([]int64, error) {
	var found []int64
	id, _ := m.MessageID()
	for other, err := range r.Messages(ctx, 1, last) {
		if err != nil {
			return nil, err
		}
		otherID, _ := other.MessageID()
		sameKey := id != "" && otherID == id || m.DocumentID() != "" && other.DocumentID() == m.DocumentID()
		samePartition := r.settings.Unpartitioned || source.MayBeSamePartition(m.Partition(), other.Partition())
		if other.Sequence != m.Sequence && sameKey && samePartition && r.conflict(ctx, m, other) {
			found = append(found, other.Sequence)
		}
	}

	return found, nil
}

// conflict reports whether the worker could apply only one of two messages that were dead-lettered
// with the same key. Their keys may differ since a migration, or their bodies only in formatting.
func (r *Reviewer) conflict(ctx context.Context, a, b *queue.Message) bool {
	if queue.SameContent(a, b) {
		return false
	}

	first, second := r.pipeline.Preview(ctx, a.Received()), r.pipeline.Preview(ctx, b.Received())
	switch {
	case !first.Admitted || !second.Admitted:
		return true
	case first.Commit.DocumentID != second.Commit.DocumentID:
		return false
	}

	return first.Commit.PartitionKey() != second.Commit.PartitionKey() ||
		first.Commit.Fingerprint.Hash != second.Commit.Fingerprint.Hash ||
		!maps.Equal(first.Commit.Route, second.Commit.Route)
}

// storeUnreadable is shown in place of a stored document.
const storeUnreadable = "The store could not be read."

// Examine computes the verdict of one message now.
func (r *Reviewer) Examine(ctx context.Context, m *queue.Message) Item {
	item := Item{DeadLetter: m, Absence: "Nothing is stored under its key.", rawBody: r.settings.RawBodies}
	if r.settings.Partitioned() {
		item.partitionValue = m.Partition()
	}

	if other := foreignOwner(m, r.settings); other != "" || len(m.Damage) > 0 {
		item.Verdict = verdictOf(m, worker.Result{}, r.settings, time.Now())
		item.Absence = "It was not looked up, because part of the message cannot be decoded."
		if other != "" {
			item.Absence = "It was not looked up: only " + other + " knows where it would be stored."
		}
		return item
	}

	if why := r.settings.Missing; why != "" {
		item.Verdict = Verdict{Kind: OtherSettings, Detail: why, Misdirected: true}
		item.Absence = "It was not looked up, because this program lacks a setting of the worker."
		return item
	}

	if why := r.misdirected(ctx, m); why != "" {
		item.Verdict = Verdict{Kind: OtherSettings, Detail: why, Misdirected: true}
		item.Absence = "It was not looked up, because the worker stores it elsewhere."
		return item
	}

	result := r.pipeline.Preview(ctx, m.Received())
	stored := result.Outcome.Existing
	item.Verdict = verdictOf(m, result, r.settings, time.Now())
	item.Verdict.Doubt = r.ownershipDoubt(ctx, m, stored)
	if item.Verdict.Kind == NeverApplied && formerKeyTaken(result) {
		delivered := r.pipeline.Preview(ctx, asFirstDelivery(m))
		item.Verdict.mayBeCopy = delivered.Judgement == worker.Conflict || delivered.Err != nil
		stored = delivered.Outcome.Existing
	}

	item.messageType = routedType(result.Commit.Route)
	item.parameters = result.Message.Fingerprint.Parameters
	if result.Admitted {
		item.Key = result.Message.Key.String()
		item.DocumentID = result.Message.DocumentID
		item.Content = result.Message.Body
		item.recordedIn = result.Commit.PartitionKey()
	}
	if result.Admitted && r.settings.Partitioned() {
		item.partitionValue = sentPartition(result.Message)
	}
	if result.Admitted && !r.settings.Unpartitioned {
		item.partition = result.Commit.PartitionKey()
	}

	switch {
	case stored != nil:
		item.setRecord(stored)
		if r.closed(ctx, item, *stored) {
			item.Verdict.variant = closed
			item.Absence = "Only the operator's outcome is stored."
			item.NoBody = ""
		}
	case item.Verdict.Kind == Undecided:
		item.Absence = storeUnreadable
	case item.Verdict.Kind == Unreadable:
		r.lookUp(ctx, &item)
	}

	return item
}

// asFirstDelivery returns a dead letter as its sender sent it. The worker leaves some conflicts to
// an operator, and takes the retry of a dead letter for that decision.
func asFirstDelivery(msg *queue.Message) *azservicebus.ReceivedMessage {
	m := *msg.Received()
	m.DeadLetterReason = nil
	m.ApplicationProperties = maps.Clone(m.ApplicationProperties)
	delete(m.ApplicationProperties, worker.PropertyResubmitCount)
	return &m
}

// closed reports whether an operator has committed the item's key by closing its claim.
func (r *Reviewer) closed(ctx context.Context, item Item, stored worker.Record) bool {
	if item.Verdict.Kind != AlreadyApplied || !r.settings.Claims {
		return false
	}

	stored.Partition = item.recordedIn
	return pending.ClaimOf(stored).Closed(ctx, r.log)
}

// setRecord adds a stored record to the item.
func (i *Item) setRecord(stored *worker.Record) {
	i.keyTaken = true
	i.setStored(*stored)
	if stored.Fingerprint != nil {
		i.parameters = stored.Fingerprint.Parameters
	}
	if i.Verdict.Kind == Conflict && i.Verdict.variant == ordinary && i.onlyReformatted() {
		i.Verdict.variant = reformatted
	}
}

// lookUp adds the record under an unreadable message's key, since a valid version may have been
// applied.
func (r *Reviewer) lookUp(ctx context.Context, item *Item) {
	key, record, err := r.pipeline.Lookup(ctx, item.DeadLetter.Received())
	_, refused := errors.AsType[*reason.Refusal](err)
	if refused && key.Value == "" {
		item.Absence = "The message has no key."
		return
	}

	item.Key = key.String()
	item.DocumentID = key.DocumentID()
	if refused {
		item.Absence = "It was not looked up, because its partition is not known."
		return
	}
	if err == nil && !r.settings.Unpartitioned {
		item.partition = record.Partition
	}

	v := &item.Verdict
	switch {
	case errors.Is(err, worker.ErrNotFound):
	case err != nil:
		item.Absence = storeUnreadable
	case record.Key != item.Key:
		item.Absence = "The record stored under its ID does not have this key."
	case record.Claim != nil:
		item.keyTaken = true
		item.Absence = "Another message, perhaps a correction of this one, has claimed its key and is not committed."
	case source.Abandoned(record):
		item.keyTaken = true
		item.Absence = "Another message with this key was abandoned by an operator and never applied."
	default:
		v.CommittedAt = record.CommittedAt
		item.keyTaken = true
		item.setStored(record)
		v.Detail += " Another message with this key was committed at " + textfmt.Time(record.CommittedAt) +
			". It may be a corrected version of this one."
		return
	}

	v.Detail += " " + item.Absence
}

// Pipeline processes a message as the worker does. [worker.Pipeline] implements it.
type Pipeline interface {
	// Preview reads and never writes.
	Preview(ctx context.Context, m *azservicebus.ReceivedMessage) worker.Result
	// Process runs the handler and commits its effects.
	Process(ctx context.Context, m *azservicebus.ReceivedMessage) worker.Result
	// ResolveStep records a finding in a claim that has expired.
	ResolveStep(ctx context.Context, m *azservicebus.ReceivedMessage, step string, done bool, outcome []byte) worker.Result
	// LeaveClaim marks an expired claim as needing an operator.
	LeaveClaim(ctx context.Context, m *azservicebus.ReceivedMessage) worker.Result
	// Lookup returns a message's key and record, even if its body is invalid. It returns a
	// [*reason.Refusal] if there is no key, and [worker.ErrNotFound] if nothing is stored.
	Lookup(ctx context.Context, m *azservicebus.ReceivedMessage) (identity.Key, worker.Record, error)
}

var _ Pipeline = (*worker.Pipeline)(nil)
