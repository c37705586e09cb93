package review

import (
	"cmp"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/pending"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/fingerprint"
	"github.com/orderworker/orderworker/worker/identity"
	"github.com/orderworker/orderworker/worker/reason"
)

// A Kind classifies a [Verdict]. The journal and plan files store it.
type Kind = journal.Verdict

// The kinds of verdicts. See [rules] for their meanings and actions.
const (
	NeverApplied   Kind = "never-applied"
	AlreadyApplied Kind = "already-applied"
	AppliedUnsent  Kind = "applied-not-sent"
	Stale          Kind = "stale"
	GivenUp        Kind = "abandoned"
	InProgress     Kind = "in-progress"
	ClaimExpired   Kind = "claim-expired"
	Conflict       Kind = "conflict"
	KeyForgotten   Kind = "key-forgotten"
	Incomplete     Kind = "incomplete"
	HashMissing    Kind = "hash-missing"
	OtherKey       Kind = "other-key"
	OtherProgram   Kind = "other-program"
	OtherSettings  Kind = "other-settings"
	Unreadable     Kind = "unreadable"
	Undecided      Kind = "undecided"
)

// processed reports whether the message is known to have been processed: reprocessing it changes
// nothing.
func processed(k Kind) bool { return k == AlreadyApplied || k == AppliedUnsent || k == Stale }

// A Verdict is a snapshot of whether a dead letter was applied.
type Verdict struct {
	Kind Kind
	// Reason and Detail are the pipeline's reason code and explanation.
	Reason, Detail string
	// Gone is true, for KeyForgotten, if a document existed when the message was dead-lettered.
	Gone bool
	// Resumable is true, for ClaimExpired, if every external call of the attempt has its result.
	Resumable bool
	// Attempt is the number of the claim's latest attempt, for ClaimExpired.
	Attempt int
	// PendingSteps names the calls of the attempt that have no result.
	PendingSteps []string
	// Obstacle is why reprocessing is expected to fail again, for NeverApplied and ClaimExpired.
	Obstacle Obstacle
	// StoredHash and ArrivedHash use the stored fingerprint parameters, or the configured ones if
	// nothing is stored. ArrivedHash is empty if the message lacks the compared fields.
	StoredHash, ArrivedHash string
	// CommittedAt is when the stored document was committed; zero when unknown or when there is
	// none.
	CommittedAt time.Time
	// Differences are the paths at which a conflict differs.
	Differences []fingerprint.Difference
	// Difference is the complete account of them, by which conflicts are grouped and selected.
	Difference Difference
	// MissingParts are the documents that are missing, for Incomplete.
	MissingParts []string
	// Program is the other program to which the message belongs, for OtherProgram.
	Program string
	// Doubt is why the message may belong to another program, or "".
	Doubt string
	// Misdirected is true, for OtherSettings, if no action at all is safe with these settings.
	Misdirected bool
	// Outcome is the JSON value that the handler recorded, if any.
	Outcome []byte
	// Retry is true if the store was temporarily unavailable.
	Retry bool
	// RetryAfter is how long the store asked to wait.
	RetryAfter time.Duration

	// forgottenBefore is the commit time of the oldest record that can still exist, for NeverApplied.
	forgottenBefore time.Time
	variant         variant
	// mayBeCopy is true, for NeverApplied, if the worker takes the message for a changed copy of one
	// that is committed under its former key.
	mayBeCopy bool
	// claim is the expired claim, for ClaimExpired.
	claim pending.Claim
	// leftSteps says what a discard leaves in the claim, for ClaimExpired with steps.
	leftSteps string
	// placements is set by [Reviewer.WithCorrections].
	placements placements
}

// A variant distinguishes situations of one kind that need different advice.
type variant int

const (
	ordinary variant = iota
	// otherClaimed is a Conflict with content that has only claimed the key.
	otherClaimed
	// otherAbandoned is a Conflict with content that an operator has abandoned.
	otherAbandoned
	// unshown is a Conflict with content that is not kept.
	unshown
	// indirect is a Conflict that can only be compared with something other than the first body.
	indirect
	// sameBody is a Conflict in the message's type or partition alone.
	sameBody
	// reformatted is a Conflict between equal JSON values that are compared byte by byte.
	reformatted
	// closed is AlreadyApplied where an operator, not the handler, has committed the key.
	closed
	// ownClaim is InProgress where the attempt is at the dead letter itself, and not at a copy.
	ownClaim
	// formerKey is NeverApplied where other content is committed under its key from before a migration.
	formerKey
)

func conflictVariant(stored worker.Record, r worker.Result) variant {
	switch {
	case stored.Claim != nil:
		return otherClaimed
	case source.Abandoned(stored):
		return otherAbandoned
	case stored.Fingerprint != nil && stored.Fingerprint.Hash == r.ArrivedHash:
		return sameBody
	case len(r.Differences) > 0:
		return ordinary
	case stored.Body != nil || stored.Content != nil:
		return indirect
	}
	return unshown
}

// repeatRisk returns why the message could be applied twice, or "".
func (v Verdict) repeatRisk() string {
	if v.mayBeCopy {
		return "Other content with this MessageId was applied before the key changed. If this is a changed copy " +
			"of it, its effects and external calls are repeated."
	}
	return v.rule().repeatRisk
}

// unanswered reports whether the store could not be read.
func (v Verdict) unanswered() bool {
	return v.Kind == Undecided && v.Reason != reason.StoredRecordUnknown
}

// SameBody reports whether the verdict is a conflict in the message's type or partition alone.
func (v Verdict) SameBody() bool { return v.variant == sameBody }

// verdictOf computes a message's verdict from a preview by the worker's pipeline. It is a pure
// function.
func verdictOf(m *queue.Message, r worker.Result, s source.Settings, now time.Time) Verdict {
	v := decide(m, r, s, now)
	if v.Kind == NeverApplied && s.KeyMemory > 0 {
		v.forgottenBefore = now.Add(-s.KeyMemory)
	}
	return v
}

func decide(m *queue.Message, r worker.Result, s source.Settings, now time.Time) Verdict {
	if other := foreignOwner(m, s); other != "" {
		return Verdict{Kind: OtherProgram, Program: other}
	}
	if len(m.Damage) > 0 {
		return Verdict{
			Kind:   Unreadable,
			Reason: reason.UnsupportedBody,
			Detail: "Part of the message cannot be decoded: " + strings.Join(m.Damage, "; ") + ".",
		}
	}

	migrated := m.FirstEnqueuedAt().Before(s.OverlapUntil)
	if !migrated && (r.Admitted || r.Cause == worker.CauseRefused) {
		if detail := otherSettings(m, r); detail != "" {
			return Verdict{Kind: OtherSettings, Detail: detail}
		}
	}

	v := Verdict{
		Kind:        kindOf(r),
		Reason:      r.Reason,
		Detail:      r.Detail,
		Differences: r.Differences,
		ArrivedHash: r.ArrivedHash,
	}
	if v.ArrivedHash == "" && r.Admitted && r.Judgement != worker.Conflict {
		v.ArrivedHash = r.Commit.Fingerprint.Hash
	}

	if e := r.Outcome.Existing; e != nil {
		v.CommittedAt = e.CommittedAt
		v.MissingParts = e.MissingParts
		v.Outcome = e.Outcome
		v.Resumable = v.Kind == ClaimExpired && !e.InDoubt()
		if v.Kind == Conflict {
			v.variant = conflictVariant(*e, r)
			v.Difference = differenceOf(v.variant, *e, r)
		}
		if v.Kind == InProgress && e.SequenceNumber == m.Sequence {
			v.variant = ownClaim
		}
		v.PendingSteps = pending.ClaimOf(*e).PendingSteps()
		if v.Kind == ClaimExpired && e.Claim != nil {
			claim := pending.ClaimOf(*e)
			claim.Partition = cmp.Or(claim.Partition, r.Commit.PartitionKey())
			v.claim = claim
			v.Attempt = e.Claim.Number
			v.leftSteps = leftSteps(s, claim)
		}
		if source.Abandoned(*e) {
			v.CommittedAt = time.Time{}
		}
		if e.Fingerprint != nil {
			v.StoredHash = e.Fingerprint.Hash
		}
	}

	switch v.Kind {
	case Undecided:
		v.Retry, v.RetryAfter = r.Cause == worker.CauseUnavailable, r.RetryAfter
		if v.Detail == "" && r.Err != nil {
			v.Detail = strings.TrimSuffix(r.Err.Error(), ".") + "."
		}
	case ClaimExpired:
		v.Obstacle = obstacleOf(m, s)
	case NeverApplied:
		// The record that caused the dead letter is not gone if it is now another message's.
		separated := formerKeyTaken(r) && m.DocumentID() != r.Commit.DocumentID

		switch {
		case storedWhenDeadLettered(m) && !separated:
			v.Kind = KeyForgotten
			v.Gone = true
		case recordMayHaveExpired(m, s, now):
			v.Kind = KeyForgotten
		default:
			v.Obstacle = obstacleOf(m, s)
			if formerKeyTaken(r) && v.Obstacle == NoObstacle {
				v.variant = formerKey
			}
		}
	}

	return v
}

// formerKeyTaken reports whether other content is committed under the message's key from before a
// migration.
func formerKeyTaken(r worker.Result) bool { return r.FormerKey != identity.Key{} }

func kindOf(r worker.Result) Kind {
	for _, row := range rules {
		if row.judged != 0 && row.judged == r.Judgement {
			return row.kind
		}
	}

	switch {
	case r.Judgement.Committed() && r.Outcome.Existing != nil && source.Abandoned(*r.Outcome.Existing):
		return GivenUp
	case r.Judgement == worker.Stale || r.Judgement.Committed() && r.Outcome.Existing != nil &&
		r.Outcome.Existing.Stale:
		return Stale
	case r.Judgement.Committed() && r.Unsent:
		return AppliedUnsent
	case r.Judgement.Committed():
		return AlreadyApplied
	case r.Cause == worker.CauseRefused, r.Cause == worker.CauseIgnored && !r.Admitted:
		return Unreadable
	case r.Cause != 0 || !r.Admitted:
		return Undecided
	}

	return NeverApplied
}

// recordMayHaveExpired reports whether the record of the message, or of the original that it
// repeats, could have expired. The original's age is unknown, so half of the retention is set aside
// for the time between the two.
func recordMayHaveExpired(m *queue.Message, s source.Settings, now time.Time) bool {
	return s.KeyMemory > 0 && (m.EnqueuedAt.IsZero() || now.Sub(m.EnqueuedAt) >= s.KeyMemory/2)
}

// storedWhenDeadLettered reports whether an existing document caused the dead letter.
func storedWhenDeadLettered(m *queue.Message) bool {
	switch m.Reason() {
	case reason.ContentConflict, reason.StoredHashMissing, reason.KeyCollision, reason.DocumentsMissing:
		return true
	}
	_, compared := m.Decoded.ApplicationProperties[worker.PropertyStoredHash]
	return compared
}
