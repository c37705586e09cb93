// Package history records emulator operations and checks invariants against them.
//
// The emulators append an [Event] for every effect and every rejected request. A [Log] is safe for
// concurrent use, and a nil *Log records nothing. [Check] verifies a complete log.
package history

import (
	"encoding/json"
	"io"
	"slices"
	"sync"
	"time"
)

// An Event is one operation in an emulator.
type Event struct {
	// Seq is the position in the log, from 1. Events are in the order in which they took effect.
	Seq int       `json:"seq"`
	At  time.Time `json:"at"`
	// Op is the operation: "servicebus.complete", "cosmosdb.create".
	Op string `json:"op"`
	// Entity is the queue path, or "database/container".
	Entity string `json:"entity,omitempty"`
	// Key is the MessageId, or the document id.
	Key string `json:"key,omitempty"`
	// Partition is a document's partition key value, as JSON.
	Partition string `json:"partition,omitempty"`
	// Sequence is the broker's sequence number of the message.
	Sequence int64 `json:"sequence,omitempty"`
	// Session is the Service Bus session ID, if any.
	Session string `json:"session,omitempty"`
	// Lock is the delivery's lock token, as a UUID string.
	Lock string `json:"lock,omitempty"`
	// Delivery is the delivery count as the receiver sees it, from 1.
	Delivery int `json:"delivery,omitempty"`
	// Status is the status code of a Cosmos DB or management response, or 0.
	Status    int `json:"status,omitempty"`
	Substatus int `json:"substatus,omitempty"`
	// Effect is true if the operation changed state.
	Effect bool `json:"effect"`
	// RolledBack is true if a batch with writes had no effect, because one of its operations failed.
	RolledBack bool `json:"rolledBack,omitempty"`
	// Error is the AMQP condition or error message of a rejected request.
	Error string `json:"error,omitempty"`
	// Documents are the IDs that a batch created, in order.
	Documents []string `json:"documents,omitempty"`
	// Writes are the resulting documents, in operation order.
	Writes []Write `json:"writes,omitempty"`
	// Charge is the request charge in request units.
	Charge float64 `json:"charge,omitempty"`
	// Activity is the x-ms-activity-id of a Cosmos DB request.
	Activity string `json:"activity,omitempty"`
	// Note gives details, such as the dead-letter reason or the injected fault.
	Note string `json:"note,omitempty"`
}

// Seeded is the note on a write that a test or demo made directly, without a client.
const Seeded = "stored without a request"

// A Write is an event's effect on one document.
type Write struct {
	ID string `json:"id"`
	// Created is true if the document did not exist before.
	Created bool `json:"created,omitempty"`
	// Body is the resulting document as a client would read it, or empty after a delete. Callers
	// must not modify it.
	Body json.RawMessage `json:"body,omitempty"`
}

// Log is an append-only list of events.
type Log struct {
	mu     sync.Mutex
	events []Event
	limit  int
}

// New returns an empty log without a limit.
func New() *Log { return &Log{} }

// NewBounded returns a log that keeps only the newest events, at least limit and at most twice as
// many, for long runs.
func NewBounded(limit int) *Log { return &Log{limit: limit} }

// Add appends an event. It sets Seq, and At if that is zero.
func (l *Log) Add(e Event) {
	if l == nil {
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()

	if e.At.IsZero() {
		e.At = time.Now()
	}

	e.Seq = 1
	if n := len(l.events); n > 0 {
		e.Seq = l.events[n-1].Seq + 1
	}

	l.events = append(l.events, e)
	if l.limit > 0 && len(l.events) > 2*l.limit {
		l.events = append(l.events[:0], l.events[len(l.events)-l.limit:]...)
	}
}

// Events returns a copy of the events in order.
func (l *Log) Events() []Event {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.events)
}

// Position returns the Seq of the latest event, or zero.
func (l *Log) Position() int {
	if l == nil {
		return 0
	}

	l.mu.Lock()
	defer l.mu.Unlock()

	if len(l.events) == 0 {
		return 0
	}
	return l.events[len(l.events)-1].Seq
}

// Count returns how many events satisfy f.
func (l *Log) Count(f func(Event) bool) int {
	n := 0
	for _, e := range l.Events() {
		if f(e) {
			n++
		}
	}
	return n
}

// WriteTo writes the events as JSON lines.
func (l *Log) WriteTo(w io.Writer) (int64, error) {
	var n int64
	for _, e := range l.Events() {
		line, err := json.Marshal(e)
		if err != nil {
			return n, err
		}
		m, err := w.Write(append(line, '\n'))
		n += int64(m)
		if err != nil {
			return n, err
		}
	}

	return n, nil
}
