package worker

import (
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/causelink"
	"github.com/orderworker/orderworker/internal/manifest"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/identity"
)

const (
	// maxListed bounds [Lineage.Sent], and maxReceivers each [SentMessage.Receivers].
	maxListed    = 100
	maxReceivers = 8
	// maxLabel bounds a name, subject or operation in a [Lineage], in bytes.
	maxLabel = 128
	// maxStoredSession holds every session ID that Service Bus accepts.
	maxStoredSession = 3 * maxSessionID
)

// A Lineage links an inbox record to its cause and to the messages that it sent. It is only shown
// to operators: nothing is decided by it, and a store need not keep it. Its JSON form is a stored
// format.
type Lineage struct {
	// Operation is [Request.Operation] without any query string.
	Operation string `json:"operation,omitempty"`
	// Subject is [Message.Subject], cut to 128 bytes. It is empty for a request, and if
	// [Commit.Route] has the message's type.
	Subject string `json:"subject,omitempty"`
	// Cause is the record that sent the message, according to the message.
	Cause RecordLocation `json:"cause,omitzero"`
	// Sent lists the first 100 of [Commit.Messages], and Unlisted counts the rest. They apply only
	// if [Record.Outbox] is true.
	Sent     []SentMessage `json:"sent,omitempty"`
	Unlisted int           `json:"unlisted,omitempty"`
}

// IsZero reports whether there is nothing to store.
func (l Lineage) IsZero() bool {
	return l.Operation == "" && l.Subject == "" && l.Cause == RecordLocation{} && len(l.Sent) == 0
}

// A RecordLocation is where an inbox record is stored. An empty Partition means DocumentID.
type RecordLocation struct {
	DocumentID string `json:"id,omitempty"`
	Partition  string `json:"partition,omitempty"`
}

// A SentMessage describes a committed [Outgoing] without its content.
type SentMessage struct {
	Name string `json:"name"`
	// Subject is empty if it equals Name.
	Subject     string    `json:"subject,omitempty"`
	To          string    `json:"to"`
	MessageID   string    `json:"messageId"`
	SessionID   string    `json:"sessionId,omitempty"`
	ScheduledAt time.Time `json:"scheduledAt,omitzero"`
	// Receivers says where the sources that consume To will record the message, by entity path in
	// lower case. It covers the sources in the manifest for which the MessageId does not tell. An
	// empty DocumentID means that the MessageId is the key.
	Receivers map[string]RecordLocation `json:"receivers,omitempty"`
}

// originOf returns the lineage that says what a message or a request is, and where it came from.
func originOf(m *Message, request bool) Lineage {
	if !request {
		id, partition := causelink.Read(m.MessageID, m.ApplicationProperties)
		return Lineage{Subject: textfmt.Clip(m.Subject, maxLabel), Cause: RecordLocation{id, partition}}
	}

	operation := m.Subject
	if i := strings.IndexAny(operation, "?#"); i >= 0 { // a query string may hold a secret
		operation = operation[:i]
	}
	return Lineage{Operation: textfmt.Clip(operation, maxLabel)}
}

// listSent lists a commit's messages, which were encoded from outgoing.
func (l *Lineage) listSent(messages []Sending, outgoing []Outgoing, g *manifestGuard) {
	listed := messages[:min(len(messages), maxListed)]
	l.Sent = nil
	l.Unlisted = len(messages) - len(listed)

	for i, m := range listed {
		o := outgoing[i]
		sent := SentMessage{
			Name:      textfmt.Clip(m.Name, maxLabel),
			To:        m.To,
			MessageID: m.MessageID,
			SessionID: textfmt.Clip(o.SessionID, maxStoredSession),
			Receivers: g.view.Load().locate(o, m),
		}
		if o.Subject != o.Name {
			sent.Subject = textfmt.Clip(o.Subject, maxLabel)
		}
		if due := o.ScheduledAt.UTC(); due.Year() > 1 && due.Year() <= 9999 { // JSON has no other years
			sent.ScheduledAt = due.Truncate(time.Millisecond)
		}
		l.Sent = append(l.Sent, sent)
	}
}

// A knownReceiver is a source in the manifest whose records a MessageId alone does not locate.
type knownReceiver struct {
	source   string
	admitter *admission.Admitter
}

// receiversIn returns the known receivers of this program's destinations, by [manifest.Source].
func (g *manifestGuard) receiversIn(log manifest.Log) map[string][]knownReceiver {
	receivers := map[string][]knownReceiver{}
	plain := manifest.IdentityOf("", admission.Config{})

	for _, current := range log.Current() {
		to, _, _ := strings.Cut(current.Source, "/subscriptions/")
		byMessageID := current.Key == plain.Key && current.Partition == plain.Partition
		if byMessageID || !g.config.Outbox.sendsTo(to) || len(receivers[to]) == maxReceivers {
			continue
		}

		// Another program's partition function cannot be restored.
		if admitter, _, err := g.admitterFor(current.Identity); err == nil {
			receivers[to] = append(receivers[to], knownReceiver{current.Source, admitter})
		}
	}

	return receivers
}

// locate returns [SentMessage.Receivers]. A key or partition may come from the body, which is gone
// by the time an operator asks.
func (v *manifestView) locate(o Outgoing, s Sending) map[string]RecordLocation {
	receivers := v.receivers[manifest.Source(o.To)]
	if len(receivers) == 0 {
		return nil
	}

	correlationID, _ := s.message.Properties.CorrelationID.(string)
	m := &azservicebus.ReceivedMessage{
		MessageID:             s.MessageID,
		Subject:               &o.Subject,
		CorrelationID:         &correlationID,
		SessionID:             &o.SessionID,
		PartitionKey:          &o.PartitionKey,
		ContentType:           &o.ContentType,
		ApplicationProperties: s.message.ApplicationProperties,
		Body:                  o.Body,
		RawAMQPMessage:        s.message,
	}

	locations := map[string]RecordLocation{}
	for _, r := range receivers {
		key, partition, refusal := r.admitter.Key(m)
		if refusal != nil {
			continue
		}

		var at RecordLocation
		if key.Kind != identity.String || key.Value != s.MessageID {
			at.DocumentID = key.DocumentID()
		}
		if partition != key.DocumentID() {
			at.Partition = partition
		}
		locations[r.source] = at
	}

	return locations
}
