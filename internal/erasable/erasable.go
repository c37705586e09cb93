// Package erasable is the interface between an erasure and a store. It is internal, so it can change
// with the erase command.
package erasable

import (
	"context"
	"encoding/json"
	"errors"
	"regexp"
)

// ErrBlocked is returned for a key that [Holding.Blocked] reports.
var ErrBlocked = errors.New("a claim or an outbox is pending, or the record's format is unknown")

// ErrNoDocuments is returned by a store in which a handler's data is in tables of its own.
var ErrNoDocuments = errors.New("the store has no documents")

// PlacementTag is in the ID of every placement in the archive. Placements hold only digests, and
// prevent a second application of a message, so an erasure never sees them.
const PlacementTag = ".placement-"

// AbandonedCode is the Ignored code of the record that replaces an abandoned claim. It is a stored
// format. A repeat is a duplicate of that record, although the message was never applied.
const AbandonedCode = "AbandonedByErasure"

// A Store finds and removes message content. Its reads reflect every completed write.
type Store interface {
	// Key returns what is stored for a document ID, or nil. An empty partition defaults to the ID.
	// A store that has one record for a key returns it whatever its partition.
	Key(ctx context.Context, partition, documentID string) (*Holding, error)
	// Partition calls visit for every key of a partition. It reports whether it could confirm that
	// the replicas that it read were current.
	Partition(ctx context.Context, partition string, visit func(Holding)) (current bool, err error)
	// Erase removes what is stored for a key now, and changes no expiry. It returns [ErrBlocked],
	// having changed nothing, if the key is blocked. It leaves the record of another partition alone.
	Erase(ctx context.Context, partition, documentID string) error
	// Documents calls visit for every document that a handler has stored in a partition, and stops
	// at its first error. It may return [ErrNoDocuments].
	Documents(ctx context.Context, partition string, visit func(id, documentType string) error) error

	// Journal calls visit for every journal entry, in any order. It reports as Partition does.
	Journal(ctx context.Context, visit func(entry json.RawMessage) error) (current bool, err error)
	// Archive calls visit for everything in the archive except placements. It reports as Partition
	// does. After an interrupted Remove, data is only the beginning.
	Archive(ctx context.Context, visit func(id string, data []byte)) (current bool, err error)
	// Remove deletes archived data, if it exists.
	Remove(ctx context.Context, id string) error
	// RemovalCharge estimates the request units of a Remove. It is zero if the store has none.
	RemovalCharge(bytes int) float64
}

// A Holding describes what a store has for one key. Its JSON form is output of the erase command.
type Holding struct {
	DocumentID string `json:"documentId"`
	Partition  string `json:"partition"`
	Key        string `json:"key,omitempty"`

	// These can be erased. Replies is true for sent messages that are kept for replay.
	Outcome     bool `json:"outcome,omitempty"`
	StepResults int  `json:"stepResults,omitempty"`
	Body        bool `json:"body,omitempty"`
	Replies     bool `json:"replies,omitempty"`
	// Operation is true if the lineage has a request's operation, and Subject if it has a message's
	// subject.
	Operation bool `json:"operation,omitempty"`
	Subject   bool `json:"subject,omitempty"`
	// Released is true for a released claim in a store that has kept bodies in those.
	Released bool `json:"-"`
	// Unmarked is true if a record still has to be marked as erased.
	Unmarked bool `json:"-"`
	// Expiring is true if the erasure lowers the TTL of a handler's document to keep its expiry.
	Expiring bool `json:"-"`
	// Charge estimates the request units of the erasure. It is zero if the store has none.
	Charge float64 `json:"-"`

	// These block the erasure. Unknown describes a format that this release cannot read.
	Claim   bool   `json:"claim,omitempty"`
	Unsent  bool   `json:"unsent,omitempty"`
	Unknown string `json:"unknown,omitempty"`
}

// Erasable reports whether an erasure would change anything.
func (h Holding) Erasable() bool {
	return h.Outcome || h.StepResults > 0 || h.Body || h.Replies || h.Operation || h.Subject || h.Unmarked
}

// Blocked reports whether the key must not be erased. A pending claim needs its steps' results and
// an unsent outbox its messages, and an unknown format may have content anywhere.
func (h Holding) Blocked() bool { return h.Claim || h.Unsent || h.Unknown != "" }

// Lineage removes a request's operation and a message's subject from the members of a stored record,
// and reports which it had. A repeated request is compared with the hash in the record's route.
func Lineage(record map[string]json.RawMessage) (operation, subject bool) {
	var lineage map[string]json.RawMessage
	if json.Unmarshal(record["lineage"], &lineage) != nil {
		return false, false
	}

	operation, subject = lineage["operation"] != nil, lineage["subject"] != nil
	if !operation && !subject {
		return false, false
	}

	delete(lineage, "operation")
	delete(lineage, "subject")
	record["lineage"], _ = json.Marshal(lineage) //nolint:errchkjson // each member has just been decoded
	if len(lineage) == 0 {
		delete(record, "lineage")
	}
	return operation, subject
}

// bareResponse matches the outcome that package workerhttp stores for a status without content.
var bareResponse = regexp.MustCompile(`^\s*\{\s*"httpResponse":\s*\{\s*"status":\s*([2-5]\d\d)\s*\}\s*\}\s*$`)

// KeepStatus adds the HTTP status to the members of a request's committed record, if its outcome
// says nothing else. A repeat can then get the whole response after the erasure.
func KeepStatus(record map[string]json.RawMessage, outcome []byte) {
	const member = "erasedStatus"

	switch match := bareResponse.FindSubmatch(outcome); {
	case len(outcome) == 0:
		record[member] = json.RawMessage("204")
	case match != nil:
		record[member] = match[1]
	}
}

// erasedResult replaces a step's result. A step without one would read as in doubt.
const erasedResult = "null"

// Steps returns the stored form of a record's steps without their results, and how many it removed.
// Both stores keep a result as JSON in a string. Members that a later release has added are kept.
func Steps(stored json.RawMessage) (erased json.RawMessage, results int) {
	var steps []map[string]json.RawMessage
	if json.Unmarshal(stored, &steps) != nil {
		return stored, 0
	}

	const replacement = `"` + erasedResult + `"`
	for _, step := range steps {
		if result := step["result"]; result != nil && string(result) != replacement {
			step["result"] = json.RawMessage(replacement)
			results++
		}
	}

	erased, _ = json.Marshal(steps) //nolint:errchkjson // each member has just been decoded
	return erased, results
}
