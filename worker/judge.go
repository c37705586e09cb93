package worker

import (
	"errors"

	"github.com/orderworker/orderworker/worker/fingerprint"
	"github.com/orderworker/orderworker/worker/reason"
)

// A Judgement interprets the outcome of a commit. Every conclusion that a message is already
// committed comes from [Judge]. The worker completes a message whose judgement is
// [Judgement.Committed], and dead-letters a [Conflict].
type Judgement int

// The judgements. Created, Own, Redelivered, Duplicate and Stale mean that the message is known to
// be committed.
const (
	// Created: this call created every document.
	Created Judgement = iota + 1
	// Own: an earlier write of this run succeeded, but its response was lost.
	Own
	// Redelivered: another run committed the message with this sequence number.
	Redelivered
	// Duplicate: equal content was committed for another message.
	Duplicate
	// Conflict: different content, or a different routed type or partition, is stored under the
	// key.
	Conflict
	// HashMissing: the stored document carries no hash that can be compared.
	HashMissing
	// OtherKey: the stored document belongs to another key.
	OtherKey
	// Blocked: one of the message's documents exists although its inbox record does not.
	Blocked
	// Incomplete: equal content was committed, but some of its documents are missing.
	Incomplete
	// UnknownRecord: this release cannot read the stored record.
	UnknownRecord
	// Stale: an equal or newer version is stored, so only the inbox record was committed.
	Stale
	// InProgress: another attempt has claimed the key, and nothing is committed yet.
	InProgress
	// ClaimExpired: an attempt claimed the key and ended without a commit. It had equal content, or
	// made no call.
	ClaimExpired
)

// notJudged is the judgement of a result for which the store has reported neither a write nor a
// record.
const notJudged Judgement = 0

// String returns the name used in logs and spans.
func (j Judgement) String() string {
	names := [...]string{
		"not judged",
		"created",
		"own write",
		"redelivered",
		"duplicate",
		"conflict",
		"stored hash missing",
		"other key",
		"blocked",
		"incomplete",
		"unknown record",
		"stale",
		"in progress",
		"claim expired",
	}
	if j < 0 || int(j) >= len(names) {
		return names[0]
	}
	return names[j]
}

// Committed reports whether the judgement proves that the message is committed.
func (j Judgement) Committed() bool {
	return j == Created || j == Own || j == Redelivered || j == Duplicate || j == Stale
}

// Rehash computes the incoming message's fingerprint with a stored record's parameters. These say
// which parts of a body are hashed, and may differ from the current settings.
type Rehash func(fingerprint.Parameters) (fingerprint.Fingerprint, error)

// Judge interprets the outcome of a commit. If the inbox record existed, which Cosmos DB reports as
// 409 Conflict, [JudgeRecord] decides. It is a pure function.
func Judge(c Commit, o Outcome, rehash Rehash) Judgement {
	switch {
	case o.Stale:
		return Stale
	case o.Created:
		return Created
	case o.Existing == nil && o.Blocking != "":
		return Blocked
	case o.Existing == nil:
		return notJudged
	}
	return JudgeRecord(c, *o.Existing, rehash)
}

// JudgeRecord compares a message with the record stored under its document ID. The message is a
// [Conflict] if their hashes differ, or if another message has used the key with another routed
// type or partition. Otherwise it is committed already, and is [Own], [Redelivered] or a
// [Duplicate], according to who wrote the record. The other judgements concern claims, versions,
// and records that are damaged or belong to something else.
func JudgeRecord(c Commit, r Record, rehash Rehash) Judgement {
	if r.Key != "" && r.Key != c.Key.String() {
		return OtherKey
	}
	if r.Unknown != "" {
		return UnknownRecord // a newer format may give every other member a new meaning
	}
	if r.Claim != nil && !r.Claim.Over {
		return InProgress // even with different content, because the claim may still be released
	}

	if r.Fingerprint == nil || r.Key == "" {
		return HashMissing
	}

	// A claim without an external call leaves the key free for any content.
	released := r.Claim != nil && r.Claim.Released
	unused := r.Claim != nil && len(r.Steps) == 0 && !r.InDoubt()
	madeNoCall := released || unused
	if madeNoCall {
		return ClaimExpired
	}

	// A record with this run's attempt ID is its own write, whose response was lost.
	own := c.Attempt != "" && r.Attempt == c.Attempt
	if !own {
		otherTypeOrPartition := routeMismatch(c.Route, r.Route) != "" || r.outside(c.PartitionKey())

		arrived, err := rehash(r.Fingerprint.Parameters)
		switch {
		case errors.Is(err, fingerprint.ErrUnknownParameters):
			return HashMissing
		case err != nil:
			// This message lacks the parts that the stored hash covers, so its content differs.
			return Conflict
		case arrived.Hash != r.Fingerprint.Hash:
			return Conflict
		case otherTypeOrPartition && !sameMessage(c, r):
			return Conflict
		}
	}

	// From here on, the content is equal.
	if r.Claim != nil {
		return ClaimExpired
	}
	if len(r.MissingParts) > 0 {
		return Incomplete
	}

	switch {
	case own && r.Stale: // the response was lost; Own would wrongly imply that effects were applied
		return Stale
	case own:
		return Own
	case sameMessage(c, r):
		return Redelivered
	}

	return Duplicate
}

// sameMessage reports whether r was committed by a delivery of this very message. Sequence numbers
// are unique only within a queue, so it also compares the enqueue time, in seconds because a store
// may keep no more.
func sameMessage(c Commit, r Record) bool {
	return c.SequenceNumber != 0 && r.SequenceNumber == c.SequenceNumber && c.EnqueuedAt.Unix() == r.EnqueuedAt.Unix()
}

// reasonOf returns the reason code for a judgement that is not a commit.
func reasonOf(j Judgement) string {
	switch j {
	case InProgress:
		return ""
	case ClaimExpired:
		return reason.ClaimExpired
	case Conflict:
		return reason.ContentConflict
	case HashMissing:
		return reason.StoredHashMissing
	case OtherKey:
		return reason.KeyCollision
	case Blocked:
		return reason.DocumentConflict
	case UnknownRecord:
		return reason.StoredRecordUnknown
	case Incomplete:
		return reason.DocumentsMissing
	}

	return reason.ConflictUnread
}
