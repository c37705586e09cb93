package waitlist

import (
	"encoding/json"
	"time"
)

// A Diagnosis attributes a handler's error to the message or to an outage.
type Diagnosis string

// The zero Diagnosis is for failures that are no evidence of an outage, such as a panic.
const (
	// Undecided means that nothing has committed on the route since the message first failed.
	Undecided Diagnosis = "undecided"
	// Outage means that a dependency is down, or that many messages of the route are undecided.
	Outage Diagnosis = "outage"
	// Poison means that the route has worked since, or that the outage has lasted too long.
	Poison Diagnosis = "message"
)

// A Note is the retry state of a message. It travels in an application property, so it survives
// restarts and reaches other replicas.
type Note struct {
	// Sequence binds the note to one message. A forwarded or resubmitted copy starts afresh.
	Sequence     int64     `json:"sequence,string"`
	Due          time.Time `json:"due"`
	FirstFailure time.Time `json:"firstFailure"`
	LastFailure  time.Time `json:"lastFailure"`
	Cause        string    `json:"cause"`
	Detail       string    `json:"detail,omitempty"`
	Route        string    `json:"route,omitempty"`
	Dependency   string    `json:"dependency,omitempty"`
	Diagnosis    Diagnosis `json:"blame,omitempty"`
	// Delivery is the delivery count with which the message was abandoned or deferred.
	Delivery uint32 `json:"delivery,omitempty"`
	// ProbeRequested is when an operator asked that this deferred message probe its pause.
	ProbeRequested time.Time `json:"probeRequested,omitzero"`
}

// Paused reports whether the message waits for the pause of a step. A handler that names a
// dependency has failed, and so has another cause.
func (n Note) Paused() bool { return n.Dependency != "" && n.Cause == "handler_outage" }

// maxNoteBytes is well above any note that a worker writes.
const maxNoteBytes = 8 << 10

// ParseNote decodes the property value of the message with the given sequence number.
func ParseNote(sequence int64, value any) (Note, bool) {
	text, ok := value.(string)
	if !ok || len(text) > maxNoteBytes {
		return Note{}, false
	}

	var n Note
	if json.Unmarshal([]byte(text), &n) != nil || n.Sequence != sequence || n.Due.IsZero() {
		return Note{}, false
	}
	return n, true
}

// Encode returns the property value.
func (n Note) Encode() string {
	text, _ := json.Marshal(n) // fails only for years beyond 9999
	return string(text)
}

// FailedTooLong reports whether the message has been failing for [MaxSuspectedOutage].
func (n Note) FailedTooLong() bool {
	return !n.FirstFailure.IsZero() && time.Since(n.FirstFailure) >= MaxSuspectedOutage
}

// A Scope is the extent of an outage: a dependency if the handler named one, otherwise a route.
type Scope struct {
	Dependency string
	Route      string
}

func (n Note) scope() Scope {
	if n.Dependency != "" {
		return Scope{Dependency: n.Dependency}
	}
	return Scope{Route: n.Route}
}
