package worker

import (
	"errors"
	"fmt"
	"time"
)

// ErrNotFound means that a record, document or outbox does not exist.
var ErrNotFound = errors.New("worker: document not found")

// ErrConditionFailed is the cause of a [StateMovedError] when a patch condition is false, or an
// inserted document exists, although everything that the handler read is unchanged.
var ErrConditionFailed = errors.New("worker: condition failed")

// UnavailableError means that the store is temporarily unusable. It counts against the circuit
// breaker, not the message.
type UnavailableError struct {
	// RetryAfter is the delay that the store requested, or zero.
	RetryAfter time.Duration
	// Ambiguous is true if a write may have succeeded.
	Ambiguous bool
	Cause     error
}

func (e *UnavailableError) Error() string { return fmt.Sprintf("store unavailable: %v", e.Cause) }

func (e *UnavailableError) Unwrap() error { return e.Cause }

// MisconfiguredError means that nothing can be stored until an operator corrects the permissions,
// container or account. It does not count against the message.
type MisconfiguredError struct {
	// Fix describes the correction.
	Fix   string
	Cause error
}

func (e *MisconfiguredError) Error() string { return fmt.Sprintf("%v. %s", e.Cause, e.Fix) }

func (e *MisconfiguredError) Unwrap() error { return e.Cause }

// UnstorableError means that the message can never be stored. It is dead-lettered immediately.
type UnstorableError struct {
	// Reason and Detail are the dead letter's reason code and description. They default to
	// NeverStorable and the cause.
	Reason string
	Detail string
	Cause  error
}

func (e *UnstorableError) Error() string { return e.Reason + ": " + e.Detail }

func (e *UnstorableError) Unwrap() error { return e.Cause }

// StateMovedError means that a document changed after the handler read it. Nothing was committed,
// and the handler runs again, unless Cause is [ErrConditionFailed].
type StateMovedError struct {
	// Document is the ID of the changed document. It is empty if a [Tx] has conflicted with another.
	Document string
	Cause    error
}

func (e *StateMovedError) Error() string {
	if e.Document == "" {
		return fmt.Sprintf("the transaction conflicted with another: %v", e.Cause)
	}
	return fmt.Sprintf("document %q has changed since it was read: %v", e.Document, e.Cause)
}

func (e *StateMovedError) Unwrap() error { return e.Cause }

// UncertainError means that this message could not be committed or judged for a possibly transient
// reason, such as replica lag, an expiring document or a malformed response. The message is retried
// and finally dead-lettered. The circuit breaker is not affected unless Refused is set.
type UncertainError struct {
	// Reason and Detail are as in [UnstorableError].
	Reason string
	Detail string
	// Refused is true if the store rejected this write but passes probes, so either may be at
	// fault. The error counts as an [UnavailableError] until another message has been written or,
	// if only a few messages fail, for a day.
	Refused bool
	// Conflicting is the ID of a document that is known to violate a unique key, or empty.
	Conflicting string
	Cause       error
}

func (e *UncertainError) Error() string { return e.Reason + ": " + e.Detail }

func (e *UncertainError) Unwrap() error { return e.Cause }
