package deadletter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/erasable"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
)

// DefaultScanLimit is how many messages a [Tracer] peeks in each queue by default.
const DefaultScanLimit = 5000

const (
	// traceTimeout applies to each place that a trace searches.
	traceTimeout = 15 * time.Second
	// maxMatches limits the events that one place contributes to a trace.
	maxMatches = 100
)

// A Tracer finds out what happened to a key. It only reads.
type Tracer struct {
	// Broker is nil if Service Bus is not configured.
	Broker   Broker
	Journal  Journal
	Store    worker.Store
	Admitter *admission.Admitter
	Settings Settings
	// FormerConsumers are consumer names from before a migration, whose records still count.
	FormerConsumers []string
	// AnyConsumer is true if a lookup may lead to the records of other consumers of the store.
	AnyConsumer bool
	// PartitionSource is the source that Settings.Scope.Partition names.
	PartitionSource admission.PartitionSource
}

// A Stage is the kind of an [Event].
type Stage string

// The stages.
const (
	StageReceived      Stage = "received"
	StageQueued        Stage = "queued"
	StageRetrying      Stage = "waiting-for-retry"
	StageBlocked       Stage = "blocked-in-session"
	StageClaimed       Stage = "claimed"
	StageInDoubt       Stage = "claim-in-doubt"
	StageUnfinished    Stage = "claim-unfinished"
	StageCommitted     Stage = "committed"
	StageAbandoned     Stage = "abandoned"
	StageUnknownRecord Stage = "unknown-record"
	StageOutboxPending Stage = "outbox-pending"
	StageDeadLettered  Stage = "dead-lettered"
	StageDiscarded     Stage = "discarded"
	StageReplaced      Stage = "replaced"
	StageAction        Stage = "operator-action"
)

// An Event is one entry in a key's timeline.
type Event struct {
	At     time.Time `json:"at,omitzero"`
	Stage  Stage     `json:"stage"`
	Detail string    `json:"detail"`
	// DeadLetter is the sequence number of a dead letter that needs attention.
	DeadLetter int64 `json:"deadLetter,omitempty"`
	// Entry is the journal entry of an operator's action.
	Entry *Entry `json:"action,omitempty"`
	// Due is when a scheduled message enters the queue.
	Due time.Time `json:"due,omitzero"`

	// Claim locates a claim that an operator can resolve or close.
	Claim *Location `json:"-"`

	// partition is empty if it is not known.
	partition string
	// ordinary is true for a document that has the sought ID, but no inbox record.
	ordinary bool
}

// Enqueued reports whether At is the message's enqueue time. Service Bus does not record when a
// message was dead-lettered or began to wait.
func (e Event) Enqueued() bool {
	return e.Stage == StageDeadLettered || e.Stage == StageRetrying || e.Stage == StageBlocked
}

// A Trace is everything that is known about a key.
type Trace struct {
	// Readable names the message that was found: see [Readable].
	Readable string `json:"readable,omitempty"`
	// Note is set if the value named something other than the message that was found, such as an
	// outgoing message of it.
	Note string `json:"note,omitempty"`
	// Status lists the stages that apply now. Several messages can share a key.
	Status []Stage `json:"status"`
	// Events are ordered by time.
	Events []Event `json:"timeline"`
	// Gaps describe the places that were not searched completely.
	Gaps []string `json:"incomplete,omitempty"`
	// Record is where the first inbox record was found, and Stored the content of its first
	// document.
	Record Location `json:"-"`
	Stored []byte   `json:"-"`
	// Partitions are the shared partitions in which the message was seen.
	Partitions []string `json:"partitions,omitempty"`
	// Truncated is true if a higher [Lookup.ScanLimit] would search more messages.
	Truncated bool `json:"-"`
}

// A Location is where an inbox record may be stored.
type Location struct{ Partition, DocumentID string }

const phraseInPartition = " in the partition "

// String omits the default partition.
func (l Location) String() string {
	if l.Partition == "" || l.Partition == l.DocumentID {
		return l.DocumentID
	}
	return l.DocumentID + phraseInPartition + l.Partition
}

// search holds the state of one reading of a lookup. Its Value is that of the reading.
type search struct {
	Tracer
	Lookup
	// namedPartition is Partition, also in a store that finds records without it.
	namedPartition string

	trace     Trace
	doubts    []string
	locations []Location
	// documentIn lists the partitions that have a document whose ID is the value.
	documentIn []string
	// recorded is true once an inbox record has been found.
	recorded bool
}

// search searches the queue, the dead-letter queue, the journal and the store. It follows the
// direction in which messages move, so it does not miss one that moves during the search.
func (t Tracer) search(ctx context.Context, l Lookup, r reading) Trace {
	s := &search{Tracer: t, Lookup: l, namedPartition: cmp.Or(r.partition, l.Partition), trace: emptyTrace()}
	s.trace.Note = r.note
	s.Value = r.value
	s.Partition = s.namedPartition
	if t.Settings.Unpartitioned {
		s.Partition = ""
	}

	for _, id := range r.documentIDs {
		s.locate(s.Partition, id)
	}
	s.locateSources(ctx)

	s.searchQueues(ctx)
	s.searchJournal(ctx)
	s.locatePartitions(ctx)
	s.searchStore(ctx)

	if searched := len(s.locations); !s.trace.conclusive() && s.locateByContent(ctx) {
		s.locations = s.locations[searched:]
		s.trace.Events = []Event{}
		s.trace.Record = Location{}
		s.searchJournal(ctx)
		s.searchStore(ctx)
	}

	return s.result()
}

func (s *search) result() Trace {
	t := s.trace
	slices.SortStableFunc(t.Events, func(a, b Event) int { return a.At.Compare(b.At) })
	t.Status = statusOf(t.Events)

	if !t.conclusive() {
		t.Gaps = append(t.Gaps, s.doubts...)
		t.Note = ""
	}
	t.Gaps = distinct(t.Gaps)

	if len(t.Events) == 0 && len(s.documentIn) > 0 {
		t.Note = "No message of this source has this ID, but a document does."
		t.Partitions = s.documentIn
	}

	if t.Readable == "" && len(t.Events) > 0 {
		t.Readable = ReadableMessageID(s.Value)
		if s.Value == "" {
			t.Readable = Readable(s.locations[0].DocumentID)
		}
	}

	return t
}

// documentIDs returns the IDs that are sought.
func (s *search) documentIDs() []string {
	var ids []string
	for _, at := range s.locations {
		ids = append(ids, at.DocumentID)
	}
	return distinct(ids)
}

// seenIn notes the partition of a message, unless the key determines it.
func (s *search) seenIn(partition string) {
	if partition != "" && s.Settings.Partitioned() {
		s.trace.Partitions = distinct(append(s.trace.Partitions, partition))
	}
}

func statusOf(events []Event) []Stage {
	var current []Event
	for _, e := range events {
		if e.Stage == StageReceived || e.Stage == StageAction {
			continue
		}

		// A discarded message that was restored or sent again is no longer discarded.
		current = slices.DeleteFunc(current, func(earlier Event) bool {
			return earlier.Stage == StageDiscarded && mayBeSamePartition(earlier.partition, e.partition)
		})
		current = append(current, e)
	}

	status := []Stage{}
	for _, e := range current {
		status = append(slices.DeleteFunc(status, func(s Stage) bool { return s == e.Stage }), e.Stage)
	}

	return status
}

func (s *search) locate(partition, documentID string) {
	if s.Settings.Unpartitioned {
		partition = ""
	}

	at := Location{cmp.Or(partition, documentID), documentID}
	if !slices.Contains(s.locations, at) {
		s.locations = append(s.locations, at)
	}
}

func (s *search) add(e Event) { s.trace.Events = append(s.trace.Events, e) }

func (s *search) gap(format string, args ...any) {
	s.trace.Gaps = append(s.trace.Gaps, fmt.Sprintf(format, args...))
}

// match reports whether a message is one of those sought, and remembers where it would be stored.
func (s *search) match(l *DeadLetter) (partition string, ok bool) {
	id, _ := l.MessageID()
	sameID := s.Value != "" && s.Caller == "" && id == s.Value
	key, partition, refusal := s.Admitter.Key(l.Received())
	if refusal != nil {
		return "", sameID
	}

	documentID := key.DocumentID()
	sameKey := slices.ContainsFunc(s.locations, func(at Location) bool { return at.DocumentID == documentID })
	sameValue := !s.qualified() && key.Value == s.Value
	otherPartition := s.Partition != "" && s.Partition != cmp.Or(partition, documentID)
	if otherPartition || !sameKey && !sameValue && !sameID {
		return "", false
	}

	s.seenIn(partition)
	if s.Settings.Unpartitioned {
		partition = ""
	}

	s.locate(partition, documentID)
	return partition, true
}

func (s *search) searchQueues(ctx context.Context) {
	if s.Broker == nil {
		s.gap("The queues were not searched because Service Bus is not configured.")
		return
	}
	if s.ScanLimit == 0 {
		s.gap("The queues were not searched because the scan limit is 0.")
		return
	}

	var queued []Queued
	partitions := map[int64]string{}
	heads := map[string]int64{} // the first queued message of each session
	err := scan(ctx, s.Broker.PeekQueue, s.ScanLimit, func(l *DeadLetter) bool {
		if l.scheduledAt().IsZero() { // it holds nothing up before it is due
			heads[l.SessionID()] = cmp.Or(heads[l.SessionID()], l.Sequence)
		}
		if s.Settings.Forwarded && l.deadLettered() {
			return true
		}

		partition, ok := s.match(l)
		if ok {
			queued = append(queued, queuedOf(l))
			partitions[l.Sequence] = partition
		}
		return len(queued) < maxMatches
	})

	s.scanned("queue", err)

	stops := map[string]int64{} // the dead letter that stops each session
	err = scan(ctx, s.Broker.Peek, s.ScanLimit, func(l *DeadLetter) bool {
		if s.Settings.Forwarded && !l.deadLettered() {
			return true
		}
		if l.StopsSession(s.Settings) {
			stops[l.SessionID()] = l.Sequence
		}

		partition, ok := s.match(l)
		if ok {
			detail := fmt.Sprintf("Message %d is in the dead-letter queue. Reason: %s. %s",
				l.Sequence, l.ReasonName(), Clip(l.Description(), 1000))
			s.add(Event{
				At:         l.EnqueuedAt,
				Stage:      StageDeadLettered,
				Detail:     strings.TrimSpace(detail),
				DeadLetter: l.Sequence,
				partition:  partition,
			})
		}

		return len(s.trace.Events) < maxMatches
	})

	s.scanned("dead-letter queue", err)

	for _, q := range queued {
		e := q.event(heads[q.Session], stops[q.Session])
		e.partition = partitions[q.Sequence]
		s.add(e)
	}
}

func (s *search) scanned(place string, err error) {
	if err != nil {
		s.trace.Truncated = s.trace.Truncated || errors.Is(err, errScanLimit)
		s.gap("The search of the %s was cut short: %v.", place, err)
	}
}

func (s *search) searchJournal(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, traceTimeout)
	defer cancel()

	documentIDs := s.documentIDs()
	anyOf := map[string][]string{"documentId": documentIDs, "replacedBy": documentIDs}
	if s.Value != "" && s.Caller == "" {
		anyOf["messageId"] = []string{s.Value}
	} else if len(documentIDs) == 0 {
		return
	}

	actions, truncated, err := Actions(ctx, s.Journal, Query{
		From:  time.Now().AddDate(0, 0, -s.Settings.HistoryDays()),
		Queue: s.Settings.Queue,
		AnyOf: anyOf,
		Most:  maxMatches,
	})
	if err != nil {
		s.gap("The journal could not be read: %v", err)
	}

	if truncated {
		s.gap("Only the newest %d journal entries are shown.", maxMatches)
	}

	for _, e := range actions {
		inOriginal := mayBeSamePartition(s.Partition, e.Partition)
		original := inOriginal && slices.Contains(documentIDs, e.DocumentID)
		correction := mayBeSamePartition(s.Partition, e.ReplacedIn) && slices.Contains(documentIDs, e.ReplacedBy)
		if !inOriginal && !correction {
			continue
		}

		if e.DocumentID != "" && (original || inOriginal && s.Value != "" && e.MessageID == s.Value) {
			s.locate(cmp.Or(s.Partition, e.Partition), e.DocumentID)
		}
		if correction {
			s.locate(cmp.Or(s.Partition, e.ReplacedIn), e.ReplacedBy)
		}
		s.add(actionEvent(e, original || !correction))
	}
}

// actionEvent describes an action. ofOriginal is false if only the message's correction is sought.
func actionEvent(e Entry, ofOriginal bool) Event {
	event := Event{At: e.At, Stage: StageAction, Entry: &e, partition: e.Partition}
	event.Detail = fmt.Sprintf("%s by %s: %q. Result: %s.", e.Title(), e.Actor, e.Why, e.Status())

	if e.Reason != "" && e.Origin == "" {
		event.Detail += fmt.Sprintf(" Message %d had been dead-lettered as %s.", e.Sequence, e.Reason)
	}

	switch {
	case e.State != Done:
	case e.Action == Discard:
		event.Stage = StageDiscarded
	case e.moved():
		event.Detail += fmt.Sprintf(" The corrected message is stored as %s.", Location{e.ReplacedIn, e.ReplacedBy})
		if ofOriginal {
			event.Stage = StageReplaced
		}
	}

	return event
}

func (s *search) searchStore(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, traceTimeout)
	defer cancel()

	for _, at := range s.locations {
		first := !s.recorded
		record, err := s.Store.Find(ctx, at.Partition, at.DocumentID)
		if err == nil {
			s.addRecord(at.Partition, record)
		}
		if err == nil && (s.trace.Record == (Location{}) || first && !isOrdinary(record)) {
			s.trace.Record = at
			s.trace.Stored = record.Content
			s.trace.Readable = ReadableRecord(record)
		}

		// An outbox can outlive its inbox record.
		if record.Outbox || errors.Is(err, worker.ErrNotFound) {
			err = s.addOutbox(ctx, at, record.CommittedAt)
		}
		if err != nil && !errors.Is(err, worker.ErrNotFound) {
			s.gap("The store could not be read: %v", err)
			return
		}
	}
}

func (s *search) addRecord(partition string, r worker.Record) {
	if !r.EnqueuedAt.IsZero() {
		e := Event{At: r.EnqueuedAt, Stage: StageReceived, Detail: "It arrived."}
		if r.SequenceNumber != 0 { // a request has none
			e.Detail = fmt.Sprintf("Message %d arrived.", r.SequenceNumber)
		}
		s.add(e)
	}

	s.recorded = s.recorded || !isOrdinary(r)
	s.seenIn(cmp.Or(r.Partition, partition))
	s.add(recordEvent(partition, r))
}

// isOrdinary reports whether r is only a document that has the ID of a key.
func isOrdinary(r worker.Record) bool {
	return r.Key == "" && r.Attempt == "" && r.Fingerprint == nil && r.Unknown == ""
}

// Abandoned reports whether r replaces a claim that an operator has given up in an erasure.
func Abandoned(r worker.Record) bool { return r.Ignored == erasable.AbandonedCode }

const abandonedDetail = "An operator abandoned it during an erasure. It was never applied, and a repeat is not either."

func recordEvent(partition string, r worker.Record) Event {
	e := Event{At: r.CommittedAt, Stage: StageCommitted, partition: partition, ordinary: isOrdinary(r)}
	claim := claimOf(r)
	if claim.Resolvable() || claim.Closable() && claim.awaiting() != worker.AwaitingQueue {
		e.Claim = &Location{partition, r.DocumentID}
	}

	switch {
	case e.ordinary:
		e.Detail = fmt.Sprintf("A document without an inbox record is stored as %s.", Location{partition, r.DocumentID})
	case r.Unknown != "":
		e.Stage = StageUnknownRecord
		e.Detail = "A record is stored in a format that this version cannot read: " + r.Unknown + "."
	case r.Claim != nil && r.Claim.Over && r.InDoubt():
		e.At = r.Claim.Since
		e.Stage = StageInDoubt
		e.Detail = fmt.Sprintf("Attempt %d did not commit. Its external call may have succeeded.", r.Claim.Number)
	case claim.Closable() && len(r.Steps) > 0:
		e.At = r.Claim.Since
		e.Stage = StageClaimed
		e.Detail = fmt.Sprintf("Attempt %d did not commit, and the steps %q are done. %s",
			r.Claim.Number, claim.DoneSteps(), claim.Standing())
		if claim.Unfinished() {
			e.Stage = StageUnfinished
		}
	case r.Claim != nil:
		e.At = r.Claim.Since
		e.Stage = StageClaimed
		e.Detail = fmt.Sprintf("Attempt %d claimed the key and has not committed.", r.Claim.Number)
	case Abandoned(r):
		e.Stage = StageAbandoned
		e.Detail = abandonedDetail
	case r.Stale:
		e.Detail = "Processed without changes, because an equal or newer version was stored."
	default:
		e.Detail = fmt.Sprintf("Stored as %s.", Location{partition, r.DocumentID})
	}

	if r.Erased && !Abandoned(r) {
		e.Detail += " An operator has erased its outcome, step results and any kept body."
	}
	if len(r.MissingParts) > 0 {
		e.Detail += " Missing documents: " + strings.Join(r.MissingParts, ", ") + "."
	}

	return e
}

func (s *search) addOutbox(ctx context.Context, at Location, committedAt time.Time) error {
	outbox, ok := s.Store.(worker.Outbox)
	if !ok {
		return nil
	}

	u, err := outbox.Pending(ctx, at.Partition, at.DocumentID)
	if err != nil || u.Replayed {
		return err
	}

	detail := fmt.Sprintf("%d outgoing message(s) have not been sent. %s", len(u.Messages), u.LastError)
	s.add(Event{
		At:        cmp.Or(committedAt, time.Now().Add(-u.Age)),
		Stage:     StageOutboxPending,
		Detail:    strings.TrimSpace(detail),
		partition: at.Partition,
	})

	return nil
}

// NeedsPartition reports whether a lookup needs a partition value in addition to the key.
func (s Settings) NeedsPartition() bool {
	return s.Partitioned() && !s.Unpartitioned
}

// NeedsEventSource reports whether a lookup needs a CloudEvent source.
func (s Settings) NeedsEventSource() bool {
	return strings.HasPrefix(s.Scope.Key, "cloudevent") && !strings.Contains(s.Scope.Key, ",")
}

// HistoryDays returns how many days of the journal are searched. They cover the whole archive.
func (s Settings) HistoryDays() int { return max(30, int(math.Ceil(s.Retention().Hours()/24))) }
