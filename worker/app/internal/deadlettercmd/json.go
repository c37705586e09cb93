package deadlettercmd

import (
	"encoding/json"
	"time"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/pending"
	"github.com/orderworker/orderworker/internal/ops/review"
)

// messageJSON is the JSON output for a dead letter.
type messageJSON struct {
	Sequence    int64           `json:"sequence"`
	MessageID   string          `json:"messageId"`
	Subject     string          `json:"subject,omitempty"`
	Key         string          `json:"key,omitempty"`
	DocumentID  string          `json:"documentId,omitempty"`
	Partition   string          `json:"partition,omitempty"`
	EnqueuedAt  time.Time       `json:"enqueuedAt,omitzero"`
	Reason      string          `json:"reason"`
	Description string          `json:"description,omitempty"`
	Program     string          `json:"program,omitempty"`
	Deliveries  uint32          `json:"deliveries"`
	Bytes       int             `json:"bytes"`
	Verdict     review.Kind     `json:"verdict"`
	Meaning     string          `json:"meaning"`
	StoredHash  string          `json:"storedHash,omitempty"`
	ArrivedHash string          `json:"arrivedHash,omitempty"`
	CommittedAt time.Time       `json:"committedAt,omitzero"`
	Outcome     json.RawMessage `json:"outcome,omitempty"`
	Differences []review.Change `json:"differences,omitempty"`
	Attempt     int             `json:"attempt,omitempty"`
	First       journal.Action  `json:"firstAction"`
	Notices     []string        `json:"notices,omitempty"`
	Offers      []offerJSON     `json:"actions,omitempty"`

	Session   string           `json:"session,omitempty"`
	Overtaken review.Overtaken `json:"overtaken,omitempty"`
	// DiffersOnlyAt is absent unless the paths are a conflict's whole difference.
	DiffersOnlyAt review.Paths `json:"differsOnlyAt,omitempty"`

	// Only show sets these. BodyB64 replaces Body if the body is not UTF-8.
	Facts      []factJSON        `json:"facts,omitempty"`
	Properties map[string]string `json:"properties,omitempty"`
	Body       string            `json:"body,omitempty"`
	BodyB64    []byte            `json:"body_b64,omitempty"`
	Stored     json.RawMessage   `json:"stored,omitempty"`
	// StoredB64 replaces Stored if that is not JSON. NoBody is why neither is the first body.
	StoredB64     []byte `json:"stored_b64,omitempty"`
	StoredSession string `json:"storedSession,omitempty"`
	NoBody        string `json:"noBody,omitempty"`
}

type factJSON struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

type offerJSON struct {
	Action   journal.Action `json:"action"`
	Sentence string         `json:"sentence"`
	Refused  string         `json:"refused,omitempty"`
	Warning  string         `json:"warning,omitempty"`
	// Again is true if the action needs --apply-again.
	Again bool `json:"again,omitempty"`
}

// describe does not escape text, because the JSON output does.
func (s *Session) describe(item review.Item) messageJSON {
	m, v := item.DeadLetter, item.Verdict
	id, _ := m.MessageID()
	program, _ := m.Program()
	out := messageJSON{
		Sequence:    m.Sequence,
		MessageID:   id,
		Subject:     m.Subject(),
		Key:         item.Key,
		DocumentID:  item.DocumentID,
		Partition:   item.PartitionValue(),
		EnqueuedAt:  m.EnqueuedAt,
		Reason:      m.Reason(),
		Description: m.Description(),
		Program:     program,
		Deliveries:  m.Deliveries(),
		Bytes:       len(m.Encoded),
		Verdict:     v.Kind,
		Meaning:     v.Meaning(),
		StoredHash:  v.StoredHash,
		ArrivedHash: v.ArrivedHash,
		CommittedAt: v.CommittedAt,
		Attempt:     v.Attempt,
		First:       v.First(),
		Outcome:     v.Outcome,

		Session:       m.SessionID(),
		Overtaken:     item.Order.Overtaken,
		DiffersOnlyAt: v.Difference.Paths,
	}

	for _, n := range item.Notices(s.Settings(), time.Now()) {
		out.Notices = append(out.Notices, n.Text)
	}

	if v.First() == journal.Resolve {
		out.Notices = append(out.Notices, pending.CheckAdvice)
	}

	return out
}
