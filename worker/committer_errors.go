package worker

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/orderworker/orderworker/internal/pgcommit"
	"github.com/orderworker/orderworker/worker/reason"
)

var (
	// ErrKeyReused means that the caller has used the key for another operation or other content.
	// Over HTTP, respond with 422.
	ErrKeyReused = errors.New("worker: the key was used for a different request")
	// ErrRequestInProgress means that another attempt holds the claim on the key. Over HTTP,
	// respond with 409. It occurs only with [ClaimConfig].
	ErrRequestInProgress = errors.New("worker: a request with this key is in progress")
	// ErrRequestInDoubt means that an attempt with this key may have made an external call, and that
	// an operator must resolve its claim.
	ErrRequestInDoubt = errors.New("worker: the request's claim is in doubt (ClaimExpired)")
	// ErrInvalidValue is a cause of a [FailedError]: the store cannot hold a document ID or a value.
	ErrInvalidValue = errors.New("worker: invalid value")
)

// A FailedError means that a request is not committed, and that repeating it will not help while
// the stored data and the program stay as they are. Test its cause with [errors.Is]:
//
//   - [ErrConditionFailed]: a condition is false, or an ID, a unique key or a foreign key conflicts.
//   - [ErrNotFound]: the document to patch does not exist.
//   - [ErrInvalidValue]: an ID or a value cannot be stored.
//
// Any other is a fault of the program or the store. The text is for operators, not for clients.
type FailedError struct {
	// Reason is a code from package reason.
	Reason string
	Detail string
	Err    error
}

func (e *FailedError) Error() string {
	return fmt.Sprintf("worker: request failed (%s): %s", e.Reason, e.Detail)
}

func (e *FailedError) Unwrap() error { return e.Err }

// An invalidIDError is a defect of a change's ID, which handlers often take from their input.
type invalidIDError string

func (e invalidIDError) Error() string        { return string(e) }
func (e invalidIDError) Is(target error) bool { return target == ErrInvalidValue }

// rewordKeyRefusal replaces admission's description of an unusable key, which speaks of a
// MessageId.
func rewordKeyRefusal(res *result) {
	switch {
	case res.cause != CauseRefused:
	case res.reason == reason.KeyTooLong:
		res.detail = "The idempotency key is too long. Use a shorter one, such as a UUID."
	case res.reason == reason.InvalidKey:
		res.detail = "The idempotency key is not UTF-8 text."
	}
}

// errorOf returns the error for a request that res has not committed.
func errorOf(res *result, inTxStore bool) error {
	switch {
	case res.judgement == Conflict:
		return ErrKeyReused
	case res.cause == CauseInProgress:
		return ErrRequestInProgress
	case res.cause == CauseClaimExpired:
		return errors.Join(fmt.Errorf("%w: %s", ErrRequestInDoubt, res.detail), res.err)
	case res.cause == CauseRefused, res.cause == CauseUnstorable && res.reason == reason.TooLarge:
		return &reason.Refusal{Reason: res.reason, Detail: res.detail}
	case res.cause == CauseRejected:
		if rejected, ok := errors.AsType[*RejectError](res.err); ok {
			return rejected
		}
		return &RejectError{Reason: res.reason, Err: res.err}
	}

	if failed := finalFailure(res, inTxStore); failed != nil {
		return failed
	}
	if res.err != nil {
		return fmt.Errorf("worker: request failed (%s): %w", res.cause, res.err)
	}
	return fmt.Errorf("worker: request failed (%s): %s", cmp.Or(res.reason, res.cause.String()), res.detail)
}

// finalFailure returns nil unless res is final for a request. A message is retried after some of
// these results, because another message may yet change the data. A client is told at once.
func finalFailure(res *result, inTxStore bool) *FailedError {
	failed := func(code string, cause error) *FailedError {
		return &FailedError{Reason: code, Detail: res.detail, Err: errors.Join(cause, res.err)}
	}

	switch state := sqlState(res, inTxStore); {
	case state == "2200H", errors.Is(res.err, pgcommit.ErrNoPartition):
		return nil // an exhausted sequence or a missing table partition is no fault of the request
	case state == "23502", state == "23514", strings.HasPrefix(state, "22"), strings.HasPrefix(state, "54"):
		return failed(reason.NeverStorable, ErrInvalidValue) // not null, check, data exceptions and limits
	case strings.HasPrefix(state, "23"):
		return failed(reason.ConditionFailed, ErrConditionFailed)
	}

	switch uncertain := res.cause == CauseUncertain; {
	case uncertain && res.reason == reason.ChangeTargetMissing:
		return failed(res.reason, ErrNotFound)
	case uncertain && res.reason == reason.ConditionFailed:
		return failed(res.reason, nil)
	case uncertain && uniqueKeyViolator(res.err) != "", res.judgement == Blocked:
		return failed(reason.DocumentConflict, ErrConditionFailed)
	case res.cause == CauseUnstorable && (res.reason == reason.TooDeep || res.reason == reason.NumberOutOfRange):
		return failed(res.reason, ErrInvalidValue)
	case res.cause == CauseHandlerError && errors.Is(res.err, ErrInvalidValue):
		return failed(reason.NeverStorable, nil)
	case res.cause == CauseHandlerError && res.reason == reason.InvalidEffects: // an undeclared destination
		return failed(res.reason, nil)
	case res.cause == CauseUnstorable, res.cause == CauseInvalidEffects, res.cause == CauseConflict:
		return failed(res.reason, nil)
	}

	return nil
}

// sqlState returns the code of the statement that has failed in a [TxStore], or "".
func sqlState(res *result, inTxStore bool) string {
	failed := res.cause == CauseHandlerError || res.cause == CauseUncertain || res.cause == CauseUnstorable

	// A handler that wraps the error in [Unavailable] has asked for a retry, whatever the code
	// says.
	_, declared := errors.AsType[*DependencyError](res.err)
	if e, ok := errors.AsType[sqlError](res.err); ok && failed && !declared && inTxStore {
		return e.SQLState()
	}
	return ""
}

// uniqueKeyViolator returns [UncertainError.Conflicting], or "".
func uniqueKeyViolator(err error) string {
	if e, ok := errors.AsType[*UncertainError](err); ok {
		return e.Conflicting
	}
	return ""
}
