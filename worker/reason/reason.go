// Package reason defines the dead-letter reason codes.
//
// Alerts and filters match these codes, so a code never changes its meaning and is never reused.
// The broker's codes are included so that the review can treat all dead letters alike.
package reason

import "fmt"

// Admission failures. The store was not accessed.
const (
	MissingMessageID         = "MissingMessageId"         // the key is absent, empty or blank
	MissingPartition         = "MissingPartition"         // the partition is absent or cannot be used
	UnsupportedMessageIDType = "UnsupportedMessageIdType" // the key has an unsupported type
	KeyTooLong               = "KeyTooLong"               // the key is too long
	InvalidKey               = "InvalidKey"               // the key is not valid text
	EmptyBody                = "EmptyBody"                // no body, or only whitespace
	UnsupportedBody          = "UnsupportedBody"          // an AMQP list, map or number
	DataContractBody         = "DataContractBody"         // a legacy .NET envelope that cannot be unwrapped
	UnsupportedEncoding      = "UnsupportedEncoding"      // a content encoding other than gzip or identity
	InvalidCompression       = "InvalidCompression"       // declared as gzip, but not valid gzip
	InvalidUTF8              = "InvalidUTF8"              // the body is not UTF-8 text
	NotJSON                  = "NotJSON"                  // the body is not one JSON value
	DuplicateName            = "DuplicateName"            // an object has a duplicate member name
	BodyNotObject            = "BodyNotObject"            // JSON, but not an object
	TooDeep                  = "TooDeep"                  // nested beyond the store's limit
	TooLarge                 = "TooLarge"                 // exceeds the configured limit or the store's
	NumberOutOfRange         = "NumberOutOfRange"         // a number outside the range of a float64
	MissingSelection         = "MissingSelection"         // the selected part of the body is absent
	InvalidEnvelope          = "InvalidEnvelope"          // a malformed CloudEvents or MassTransit envelope
)

// Conflicts with stored documents, and permanent store errors.
const (
	ContentConflict     = "ContentConflict"     // other content is stored under the key
	StoredHashMissing   = "StoredHashMissing"   // the stored document has no hash to compare
	StoredRecordUnknown = "StoredRecordUnknown" // the record needs a newer release
	KeyCollision        = "KeyCollision"        // the document stored under this id belongs to another key
	DocumentConflict    = "DocumentConflict"    // a document other than the first exists already
	ConflictUnread      = "ConflictUnread"      // the store rejected the create but has no document to compare
	DocumentsMissing    = "DocumentsMissing"    // some of the stored documents are missing
	ClaimExpired        = "ClaimExpired"        // an earlier attempt may have had an external effect
	StepSkipped         = "StepSkipped"         // a completed step was left out, or a failed one not retried
	PartitionFull       = "PartitionFull"       // the logical partition is full
	NeverStorable       = "NeverStorable"       // the store fails on this message, but accepts others
)

// Handler rejections and repeated failures.
const (
	Rejected            = "Rejected"            // the default code for a handler's rejection
	InvalidEffects      = "InvalidEffects"      // the handler returned documents that can never be stored
	HandlerPanic        = "HandlerPanic"        // the handler panicked at every delivery
	HandlerError        = "HandlerError"        // the handler failed at every delivery
	Timeout             = "Timeout"             // the handler timed out on every delivery
	StateKeptChanging   = "StateKeptChanging"   // every commit met changed reads or a deadlock
	ChangeTargetMissing = "ChangeTargetMissing" // the document to patch does not exist
	ConditionFailed     = "ConditionFailed"     // a patch condition is false, or an inserted document exists
	InvalidBody         = "InvalidBody"         // the body does not decode into the handler's type
	UnknownType         = "UnknownType"         // the type has no handler or is unreadable
)

// Codes set by Service Bus. A worker also sets TTLExpired, instead of letting a message expire.
const (
	MaxDeliveryCountExceeded = "MaxDeliveryCountExceeded"
	TTLExpired               = "TTLExpiredException"
	HeaderSizeExceeded       = "HeaderSizeExceeded"
)

// A Refusal explains why a message cannot be admitted. It affects only that message, and a retry
// gives the same result.
type Refusal struct {
	// Reason is one of the codes of this package.
	Reason string
	// Detail describes the problem and its fix. It may contain offsets, paths and sizes, but never
	// values from the body.
	Detail string
}

// Refuse builds a refusal whose detail is formatted like [fmt.Sprintf].
func Refuse(code, format string, args ...any) *Refusal {
	return &Refusal{Reason: code, Detail: fmt.Sprintf(format, args...)}
}

// Error returns the reason and the detail.
func (r *Refusal) Error() string { return r.Reason + ": " + r.Detail }
