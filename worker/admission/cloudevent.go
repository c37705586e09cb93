package admission

import (
	"cmp"
	"encoding/base64"
	"fmt"

	"github.com/orderworker/orderworker/internal/body"
	"github.com/orderworker/orderworker/worker/fingerprint"
	"github.com/orderworker/orderworker/worker/identity"
	"github.com/orderworker/orderworker/worker/reason"
)

// eventPrefixes are the prefixes of CloudEvent attributes in application properties: two from the
// AMQP binding, and those left by HTTP and Kafka bridges.
var eventPrefixes = [...]string{"cloudEvents:", "cloudEvents_", "ce-", "ce_"}

// attribute returns a string attribute in either mode, or "" if it is absent. Any CloudEvents
// property selects binary mode, so data that resembles an event is never mistaken for the envelope.
func (m Message) attribute(name string) (string, *reason.Refusal) {
	notText := func(kind string) *reason.Refusal {
		return noKey(reason.MissingMessageID, "CloudEvent's "+name, "it is "+kind+" and not a string")
	}
	if !binaryEvent(m.ApplicationProperties) {
		raw, ok := fingerprint.Extract(m.Envelope(), "/"+name)
		if !ok {
			return "", nil
		}

		s, ok := fingerprint.Unquote(raw)
		if !ok {
			return "", notText(jsonKind(raw))
		}

		return string(s), nil
	}

	found := ""
	for _, prefix := range eventPrefixes {
		v := m.ApplicationProperties[prefix+name]
		s, ok := v.(string)
		switch {
		case v != nil && !ok:
			return "", notText("of type " + body.TypeName(v))
		case found != "" && s != "" && found != s:
			return "", reason.Refuse(
				reason.InvalidKey,
				"The application properties give two values for the CloudEvents attribute %q. "+
					"The sender must set one.",
				name,
			)
		}

		found = cmp.Or(found, s)
	}

	return found, nil
}

// binaryEvent reports whether a message is a binary-mode CloudEvent, which has its attributes in
// properties and its data in the body.
func binaryEvent(props map[string]any) bool {
	for _, prefix := range eventPrefixes {
		for _, name := range []string{"specversion", "id", "source"} {
			if props[prefix+name] != nil {
				return true
			}
		}
	}
	return false
}

// eventKey builds a key from an event's source and ID.
func eventKey(msg *Message) (identity.Key, *reason.Refusal) {
	if !binaryEvent(msg.ApplicationProperties) && !hasSpecVersion(msg.envelope) {
		return identity.Key{}, noKey(
			reason.MissingMessageID,
			"CloudEvent's source and id",
			"the message is not a CloudEvent: its body has no "+
				"\"specversion\" and it has no CloudEvents properties",
		)
	}

	k := identity.Key{Kind: identity.CloudEvent}
	for _, part := range []struct {
		name string
		at   *string
	}{{"source", &k.Source}, {"id", &k.Value}} {
		value, refusal := msg.attribute(part.name)
		if refusal != nil {
			return k, refusal
		}
		if code, problem := unusable(value); problem != "" {
			return k, noKey(code, "CloudEvent's "+part.name, problem)
		}
		*part.at = value
	}

	return k, nil
}

// hasSpecVersion reports whether a body is an event in structured mode.
func hasSpecVersion(envelope []byte) bool {
	_, ok := fingerprint.Extract(envelope, "/specversion")
	return ok
}

// eventData returns the data of a structured-mode event. The envelope must be valid JSON.
func eventData(envelope []byte) ([]byte, *reason.Refusal) {
	if jsonKind(envelope) == "an array" {
		return nil, reason.Refuse(
			reason.MissingSelection,
			"The body is an array, perhaps a batch of CloudEvents, and only the data of one CloudEvent is "+
				"used here. The sender must send each event as a separate message.",
		)
	}
	if version, ok := fingerprint.Extract(envelope, "/specversion"); !ok || version[0] != '"' {
		return nil, reason.Refuse(
			reason.MissingSelection,
			"The body is not a CloudEvent (it has no specversion), and only the data of a CloudEvent is "+
				"used here. The sender must send an event.",
		)
	}

	data, plain := fingerprint.Extract(envelope, "/data")
	encoded, binary := fingerprint.Extract(envelope, "/data_base64")
	switch {
	case plain && binary:
		return nil, reason.Refuse(reason.InvalidEnvelope,
			"The CloudEvent has both data and data_base64. The sender must use one of them.")
	case plain:
		return data, nil
	case !binary:
		return nil, reason.Refuse(
			reason.MissingSelection,
			"The CloudEvent has neither data nor data_base64, and only the data is used here. "+
				"The sender must send the data.",
		)
	}

	text, ok := fingerprint.Unquote(encoded)
	if !ok {
		return nil, reason.Refuse(reason.InvalidEnvelope,
			"The CloudEvent's data_base64 is not a string. The sender must correct the event.")
	}

	content, err := base64.StdEncoding.Strict().DecodeString(string(text))
	if err != nil {
		return nil, reason.Refuse(reason.InvalidEnvelope,
			"The CloudEvent's data_base64 is not base64. The sender must correct the event.")
	}

	return body.Text(content)
}

// EventType returns the CloudEvent type in either mode, or "" if it is absent or unreadable.
func (m Message) EventType() string {
	s, _ := m.attribute("type")
	return s
}

// EventAttribute returns a string attribute of a CloudEvent in either mode, or "" if it is absent.
// It returns an error if the attribute is not a string or has conflicting values.
func (m Message) EventAttribute(name string) (string, error) {
	s, refusal := m.attribute(name)
	if refusal != nil {
		return "", fmt.Errorf("admission: CloudEvent attribute %q is not a single string", name)
	}
	return s, nil
}
