package worker

import (
	"slices"
	"time"
)

// Effects are the result of a [Handler]. They are committed atomically with the message's inbox
// record, at most once per key. Empty effects are invalid unless the handler has worked in a [Tx]:
// a handler with nothing to store or send returns [Ignore] or [Reject].
//
// Some effects can be committed only after a change to the deployment. Examples are changes while
// separate inbox records are off, a TTL while the container's time to live is off, and a partition
// that the container's key cannot hold. Every similar message would fail too, so the worker holds
// the message, stops receiving and logs the remedy. An HTTP request with such effects gets status
// 500, and does not affect the queue.
type Effects struct {
	// Documents are created. The first carries the inbox record unless the store keeps a separate
	// one.
	Documents []Document
	// Changes apply to documents in the message's partition. They require separate inbox records.
	Changes []Change
	// Version, if set, makes the message stale when that version or a later one is stored. A stale
	// message is completed without its effects.
	Version *Version
	// Messages are sent once the effects are committed. They need [OutboxConfig.Sender] and a
	// record.
	Messages []Outgoing
	// Outcome is a JSON value of at most [MaxOutcome] bytes, kept in the inbox record for operators
	// and other programs. An outcome alone is committed too, so unlike [Ignore] it takes the key, and
	// a repeat is a duplicate. A container that is partitioned on /id has room for that only if the
	// program declares its document types, and the partition is the key.
	Outcome []byte

	ignored       string
	withoutRecord bool
	replay        time.Duration
	twoVersions   bool // SetVersion was called for two documents, which is invalid
	resolved      bool // empty effects are valid, after [Done] or work in a [Tx]
}

// empty reports whether e has nothing to store or send.
func (e Effects) empty() bool {
	return len(e.Documents) == 0 && len(e.Changes) == 0 && len(e.Messages) == 0 && e.Version == nil &&
		len(e.Outcome) == 0
}

// MaxOutcome bounds [Effects.Outcome] in bytes.
const MaxOutcome = 16 << 10

// Create returns the effects of a message that only creates documents.
func Create(documents ...Document) Effects { return Effects{Documents: documents} }

// Apply returns the effects of a message that only changes documents.
func Apply(changes ...Change) Effects { return Effects{Changes: changes} }

// Ignore completes a message without storing anything, so a repeat runs the handler again. The
// message is counted under code, which follows the rules of [Reject] and defaults to "Ignored".
func Ignore(code string) Effects { return Effects{ignored: sanitizeCode(code, defaultIgnoreCode)} }

// defaultIgnoreCode is the default code of [Ignore].
const defaultIgnoreCode = "Ignored"

// Ignored returns the code that was passed to [Ignore], or "".
func (e Effects) Ignored() string { return e.ignored }

// WithoutRecord omits the inbox record, for idempotent effects such as an upsert of complete state.
// That takes only one write. Messages with the same key are then not compared, so the last one
// wins, or with [Effects.SetVersion] the one with the highest version.
//
// The record is written anyway if the run cannot be repeated safely. That is so if the handler read
// state, or uses [Insert], an ETag, a condition or [Remove]. Effects without a record are invalid
// if they have Documents, Messages, an Outcome, an [Increment] or a patch of an array element.
func (e Effects) WithoutRecord() Effects {
	e.withoutRecord = true
	return e
}

// repeatable reports whether applying the changes a second time would succeed.
func (e Effects) repeatable() bool {
	removes := func(o PatchOperation) bool { return o.Kind == PatchRemove }
	return !slices.ContainsFunc(e.Changes, func(c Change) bool {
		return c.Kind == ChangeInsert || c.ETag != "" || c.Condition != "" || slices.ContainsFunc(c.Operations, removes)
	})
}

// A Version orders the messages that change one document. Deduplication alone is not ordering.
type Version struct {
	// Document is the ID of a document in [Effects.Changes].
	Document string
	// Path is the JSON pointer of the version in the document, such as "/version". The change must
	// write Value there.
	Path string
	// Value is the message's version, from 0 to 2^53-1.
	Value int64
}

// A ChangeKind identifies the operation that a [Change] performs.
type ChangeKind string

// The kinds of changes.
const (
	ChangeInsert  ChangeKind = "insert"
	ChangeUpsert  ChangeKind = "upsert"
	ChangeReplace ChangeKind = "replace"
	ChangePatch   ChangeKind = "patch"
	ChangeDelete  ChangeKind = "delete"
)

// A Change modifies one document in the message's partition. Create one with [Insert], [Upsert],
// [Replace], [Patch] or [Delete]. If the handler read the document, the change is automatically
// conditional on that read.
type Change struct {
	Kind ChangeKind
	// ID is the document's ID. It is used as is, not derived from the message key.
	ID string
	// Content is the whole document, for an insert, upsert or replace. It is stored as given, and
	// the store adds the id and the partition key if it lacks them.
	Content []byte
	// ETag, if set, must match the stored document. Otherwise the handler runs again.
	ETag string
	// Operations lists up to [MaxPatchOperations] operations of a patch.
	Operations []PatchOperation
	// Condition is the Cosmos DB filter predicate of a patch. See [Change.Where].
	Condition string
	// TTL expires the document, or the tombstone of a versioned delete, in whole seconds. If it is
	// zero, a ttl member of Content or the container's default applies. The container must have
	// time to live turned on, as it has in the templates.
	//
	// To end an expiry, load the document and set its ttl field to nil or zero, or patch it with
	// Remove("/ttl"). The container's default then applies. A ttl of -1 overrides that default too.
	TTL time.Duration

	bound          *binding
	emptyCondition bool  // If or Where was called without a predicate
	otherwise      Cause // the result of a false condition, or causeNone to retry
	otherwiseCode  string
	senderTTL      bool
	err            error // why [Doc.Save] has no Content
}

// MaxPatchOperations is the Cosmos DB limit on operations per patch.
// [Effects.SetVersion] adds one.
const MaxPatchOperations = 10

// Insert returns a change that creates a document. If the handler read it as absent and another
// writer was faster, the handler runs again. Otherwise an existing document is a false condition:
// see [Change.Where].
func Insert(id string, content []byte) Change {
	return Change{Kind: ChangeInsert, ID: id, Content: content}
}

// Upsert returns a change that creates or replaces a document. Members that content lacks are lost,
// so use [Load] and [Doc.Save] to edit a document.
func Upsert(id string, content []byte) Change {
	return Change{Kind: ChangeUpsert, ID: id, Content: content}
}

// Replace returns a change that replaces a document if its ETag still matches. If the ETag differs
// or the document is absent, the handler runs again.
//
// In Cosmos DB, even the commit of a handler that only reads the document changes its ETag. So a
// slow handler among frequent readers should use [Doc.Save] or [Upsert], which depend only on the
// content that it read.
func Replace(id string, content []byte, etag string) Change {
	return Change{Kind: ChangeReplace, ID: id, Content: content, ETag: etag}
}

// Patch returns a change that modifies members of an existing document. If the document is absent,
// the message is retried and then dead-lettered as ChangeTargetMissing.
//
// Cosmos DB rejects a path whose parent is missing, such as /meta/version in a document without
// meta. It also rejects a member name that consists of 20 or more digits, and an array index with a
// sign or leading zeros. The message is retried before it is dead-lettered, because the document
// may still change. Use [Load] and [Doc.Save] for such members.
func Patch(id string, operations ...PatchOperation) Change {
	return Change{Kind: ChangePatch, ID: id, Operations: operations}
}

// Delete returns a change that deletes a document. A non-empty ETag must match. Without one, an
// absent document is not an error. Use [Effects.SetVersion] to keep older messages from restoring
// the document.
func Delete(id, etag string) Change { return Change{Kind: ChangeDelete, ID: id, ETag: etag} }

// A PatchKind identifies the type of a [PatchOperation].
type PatchKind string

// The kinds of patch operations.
const (
	PatchSet       PatchKind = "set"
	PatchAdd       PatchKind = "add"
	PatchReplace   PatchKind = "replace"
	PatchRemove    PatchKind = "remove"
	PatchIncrement PatchKind = "incr"
)

// A PatchOperation changes one member of a document.
type PatchOperation struct {
	Kind PatchKind
	// Path is a JSON pointer such as "/order/status" or, to append to an array, "/history/-".
	// In a name, write ~ as ~0 and / as ~1. That also applies to an ID that is already escaped,
	// such as [Message.Partition]: the map key auth0~7C42 has the path /users/auth0~07C42.
	Path string
	// Value is encoded as JSON. A removal has none, and an increment has an int64.
	Value any
}

// Set creates or overwrites a member. A nil value is stored as null.
func Set(path string, value any) PatchOperation { return PatchOperation{PatchSet, path, value} }

// Add adds a member, or an element to an array.
func Add(path string, value any) PatchOperation { return PatchOperation{PatchAdd, path, value} }

// Remove removes a member.
func Remove(path string) PatchOperation { return PatchOperation{Kind: PatchRemove, Path: path} }

// Increment adds to a number. It is not idempotent, so it requires an inbox record.
func Increment(path string, by int64) PatchOperation { return PatchOperation{PatchIncrement, path, by} }

// SetVersion returns e with a [Version] for one document. The effects then apply only if the stored
// version is lower or missing. Otherwise the message is stale: it commits only its inbox record,
// sends nothing, and is completed.
//
// Call SetVersion after adding the document's change, which cannot be an [Insert] or have an ETag:
//
//   - The content of an [Upsert] must already contain the version.
//   - SetVersion adds the version to a [Patch].
//   - A [Delete] leaves a tombstone with the version, so that an older upsert cannot restore the
//     document. [Change.TTL] limits how long the tombstone is kept.
//
// In Cosmos DB, a versioned upsert or delete costs one read, unless the handler has read the
// document. If the document is absent, checking for the tombstone of a versioned delete adds a read
// and up to two operations.
func (e Effects) SetVersion(document, path string, value int64) Effects {
	e.twoVersions = e.twoVersions || e.Version != nil && e.Version.Document != document
	e.Version = &Version{Document: document, Path: path, Value: value}

	e.Changes = slices.Clone(e.Changes)
	for i, c := range e.Changes {
		if c.ID == document && c.Kind == ChangePatch {
			e.Changes[i].Operations = append(slices.Clone(c.Operations), Set(path, value))
		}
	}
	return e
}

// A Document is created once per message, with an ID derived from the message key.
type Document struct {
	// Name distinguishes a message's documents. The first has none; each other needs a unique UTF-8
	// name, such as "line-1".
	Name string
	// Type is the kind of document, such as "order". Content is stored under this member name.
	Type string
	// Content is one JSON object. It cannot override the store's own members.
	Content []byte
	// TTL expires the document, in whole seconds. When the first document expires, the key is no
	// longer deduplicated, unless a separate inbox record exists.
	TTL time.Duration
}
