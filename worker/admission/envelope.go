package admission

import (
	"strings"

	"github.com/orderworker/orderworker/worker/fingerprint"
	"github.com/orderworker/orderworker/worker/reason"
)

// Envelope names a messaging framework's wrapper around the content.
type Envelope string

// The supported envelopes. For CloudEvents, see [Config.CloudEventData].
const (
	// NoEnvelope uses the whole body. It is the default, and is right for NServiceBus, which keeps
	// its metadata in application properties.
	NoEnvelope Envelope = "none"
	// MassTransit uses the "message" member of a MassTransit JSON envelope.
	MassTransit Envelope = "masstransit"
)

// Envelope returns the decoded body including its CloudEvents or MassTransit envelope, for reading
// metadata. It equals Body if no envelope was removed, and must not be modified.
func (m Message) Envelope() []byte {
	if m.envelope == nil {
		return m.Body
	}
	return m.envelope
}

// massTransitContent returns the message inside a MassTransit envelope. MassTransit's raw JSON
// serialiser sends no envelope and puts the types in a property; such a body is returned unchanged.
func massTransitContent(msg *Message, envelope []byte) ([]byte, *reason.Refusal) {
	if err := fingerprint.Check(envelope, maxDepth+1); err != nil {
		return nil, explain(err, envelope)
	}

	declared := strings.HasPrefix(strings.ToLower(msg.ContentType), "application/vnd.masstransit")
	if !declared && msg.ApplicationProperties["MT-MessageType"] != nil {
		return envelope, nil
	}

	_, typed := fingerprint.Extract(envelope, "/messageType")
	content, found := fingerprint.Extract(envelope, "/message")
	if !typed || !found {
		return nil, reason.Refuse(reason.InvalidEnvelope,
			`The body is not a MassTransit envelope: it needs the members "messageType" and "message". `+
				"Correct the sender, or unset WORKER_ENVELOPE and reprocess the message.")
	}

	return content, nil
}
