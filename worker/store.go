package worker

import (
	"cmp"
	"context"
	"time"

	"github.com/orderworker/orderworker/worker/fingerprint"
	"github.com/orderworker/orderworker/worker/identity"
)

// A Store commits effects together with their inbox records. Package storetest has the contract
// tests that an implementation must pass.
type Store interface {
	// Commit applies c atomically. If the inbox record exists, it returns the record and no error:
	// the caller decides whether the messages are equal. It retries ambiguous writes with the same
	// attempt ID while ctx allows. Errors other than this package's count as an [UnavailableError].
	// It is safe for concurrent use, also for one key across processes.
	Commit(ctx context.Context, c Commit) (Outcome, error)

	// Claim stores the record as in progress and returns Outcome.Claim. With c.Claim.ETag it
	// replaces that version. Without one it creates the record, or replaces a released claim and
	// continues its numbering. It recognises its own writes by c.Attempt, returns any other record,
	// and fails as Commit does.
	//
	// Commit completes a claim only if it is still the stored one. Commit and Find treat a released
	// claim as absent.
	Claim(ctx context.Context, c Commit) (Outcome, error)

	// Find returns the inbox record with a document ID, or [ErrNotFound]. An empty partition
	// defaults to the document ID.
	Find(ctx context.Context, partition, documentID string) (Record, error)

	// Read returns a document by id, or ErrNotFound. It must reflect every completed commit,
	// because a handler may reject or ignore a message on that basis.
	Read(ctx context.Context, partition, id string) (State, error)

	// Ready is a health probe. It returns nil, an [UnavailableError] or a [MisconfiguredError]. It
	// is called rarely, and by one goroutine at a time.
	Ready(ctx context.Context) error
}

// A Commit is the transaction of one handler run.
type Commit struct {
	Key        identity.Key
	DocumentID string
	// Attempt identifies the run and its claim. It stays the same when an ambiguous write is
	// repeated, so the run can recognise its own record.
	Attempt        string
	Fingerprint    fingerprint.Fingerprint
	MessageID      string
	SequenceNumber int64
	EnqueuedAt     time.Time
	// SessionID and Lineage are stored in the record for operators. A store may omit them, and must
	// if they would make the commit too large.
	SessionID string
	Lineage   Lineage
	// Body is [Message.Body], for a store that is configured to keep it as [Record.Body].
	Body []byte
	// Program and ProgramVersion name the program whose handler made Documents.
	Program        string
	ProgramVersion string
	// Partition is the partition key value of everything that is committed. Empty means DocumentID.
	Partition string
	// Documents are created. The first is also the inbox record, unless the store keeps a separate
	// one. Of several commits for one key, the one that creates the record wins.
	Documents []Document
	// Changes, Version and Outcome are as in [Effects]. WithoutRecord omits the inbox record.
	Changes       []Change
	Version       *Version
	Outcome       []byte
	WithoutRecord bool
	// Ignored is the code of a claimed message that was ignored after an external call. It is
	// stored in the record, which is then all that the commit writes.
	Ignored string
	// Messages are kept until they are sent: see [Outbox]. Replay is how long they are kept after
	// that.
	Messages []Sending
	Replay   time.Duration
	// Claim is the claim that [Store.Claim] writes or [Store.Commit] completes, or nil.
	Claim *ClaimRecord
	// Steps are the calls of [Once] so far. [Store.Claim] stores them with the claim, and
	// [Store.Commit] keeps them in the record.
	Steps []Step
	// Reads is the run's read set. The commit fails with a [StateMovedError] unless every document
	// in it is unchanged, whether or not Changes names it.
	Reads []Read
	// Route holds the routed types of the message by their source. It is stored in the record.
	Route map[string]string
	// ImpliedRecord is true if the handler asked for no record but its effects need one. A store
	// writes it if it can, even when it is not configured for inbox records.
	ImpliedRecord bool
	// ReusableKey is true if the handler asked for no record, so other messages may have the same
	// key. It is stored in the record, if one is written.
	ReusableKey bool
	// EmbeddedRecords is true if the manifest shows that documents may hold the only copy of an
	// inbox record. A store then preserves it even if the handler changes such a document without a
	// read.
	EmbeddedRecords bool
	// RecordTTL, if not zero, is how long the inbox record is needed. A store may keep it longer.
	RecordTTL time.Duration
}

// withoutEffects returns the part of c that identifies the message and the attempt.
func (c Commit) withoutEffects() Commit {
	c.Documents = nil
	c.Changes = nil
	c.Version = nil
	c.Outcome = nil
	c.Ignored = ""
	c.Messages = nil
	c.Lineage.Sent = nil
	c.Lineage.Unlisted = 0
	c.Replay = 0
	c.Reads = nil
	return c
}

// A Read is a document as a handler run saw it. The ETag is empty if it did not exist.
type Read struct {
	State

	ID string
}

// A Snapshot holds documents as [Store.Read] would return them immediately after a commit.
type Snapshot struct{ Documents []Read }

// PartitionKey returns the partition key value of everything that is committed.
func (c Commit) PartitionKey() string { return cmp.Or(c.Partition, c.DocumentID) }

// A Record is a stored inbox record.
type Record struct {
	DocumentID string
	// Partition is [Commit.PartitionKey], in a store that finds records by document ID alone. The
	// same key from another partition is then a conflict.
	Partition string
	// Key is the deduplication key, or empty if the document has none.
	Key     string
	Attempt string
	// Program and ProgramVersion identify the program that committed it, if recorded.
	Program        string
	ProgramVersion string
	// Unknown describes a format that this release cannot read, such as "version 2", and is
	// otherwise empty. Such a record is never judged equal.
	Unknown string
	// Fingerprint is nil when the document carries no usable hash.
	Fingerprint *fingerprint.Fingerprint
	Type        string
	// Content is the payload as the store returns it. Numbers may have been rounded by the store.
	Content        []byte
	MessageID      string
	SequenceNumber int64
	EnqueuedAt     time.Time
	CommittedAt    time.Time
	// SessionID and Lineage are those of the [Commit]. They are zero if they were not stored.
	SessionID string
	Lineage   Lineage
	// Claim is non-nil if the record is in progress and nothing is committed.
	Claim *ClaimRecord
	// Stale is true if the message was stale and only the record was committed.
	Stale bool
	// Outcome is the committed [Effects.Outcome].
	Outcome []byte
	// Ignored is [Commit.Ignored].
	Ignored string
	// Outbox is true if outgoing messages were committed. See [Outbox.Pending].
	Outbox bool
	// Parts are the names of the message's documents after the first.
	Parts []string
	// MissingParts lists the Parts that no longer exist, except those whose own TTL has expired.
	MissingParts []string
	// Steps are the recorded calls of [Once].
	Steps []Step
	// Route is [Commit.Route]. It is nil for a record that was stored without one.
	Route map[string]string
	// ReusableKey is [Commit.ReusableKey].
	ReusableKey bool
	// Body is [Commit.Body], or nil if the store has not kept it. BodyTooLarge is true if only its
	// size has prevented that.
	Body         []byte
	BodyTooLarge bool
	// Erased is true if an operator has removed the outcome, the steps' results and any kept body.
	// The record still proves the commit.
	Erased bool
}

// ordinary reports whether r is not an inbox record but a document that shares the message's id,
// as when the MessageId is the id of the entity that the message changes.
func (r Record) ordinary() bool { return r.Key == "" && r.Attempt == "" && r.Fingerprint == nil }

// outside reports whether r is known to belong to another partition than the given one.
func (r Record) outside(partition string) bool { return r.Partition != "" && r.Partition != partition }

// An Outcome is a store's response to a [Commit].
type Outcome struct {
	// Created is true if this call committed everything.
	Created bool
	// Stale is true if the Version or a later one was stored, so only the record was committed.
	Stale bool
	// Claim is the stored claim after a successful [Store.Claim].
	Claim *ClaimRecord
	// Existing is the record that prevented the commit, or nil.
	Existing *Record
	// Blocking names a document of the message that exists although the record does not.
	Blocking string
	// Written optionally holds documents of [Commit.Reads] as this call left them, which saves the
	// next run a read. Only a store that validates Reads may set it.
	Written *Snapshot
	// Unanswered is true if the commit failed and one of its writes got no response, so that it may
	// still be applied. Set it beside an error of any type. [UnavailableError.Ambiguous] implies
	// it.
	Unanswered bool
	// Calls is the number of requests sent, and Charge their request charge in request units.
	Calls  int
	Charge float64
}
