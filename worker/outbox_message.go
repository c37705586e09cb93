package worker

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"go.opentelemetry.io/otel/propagation"

	"github.com/orderworker/orderworker/internal/messagejson"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/identity"
)

// An Outgoing is a message that is sent if and only if the effects are committed. It is sent at
// least once, always with the same MessageId and content, so duplicate detection or an idempotent
// receiver applies it once.
type Outgoing struct {
	// Name distinguishes the messages of one handler run, such as "accepted". The MessageId is
	// derived from the name and the incoming key and partition, so keep the name stable.
	Name string
	// To is a queue or topic of the same namespace, one of [OutboxConfig.Destinations].
	To string

	Subject string
	// CorrelationID defaults to the incoming message's.
	CorrelationID    string
	SessionID        string
	PartitionKey     string
	ReplyTo          string
	ReplyToSessionID string
	ContentType      string
	// Properties are the application properties: strings, numbers, booleans, times and UUIDs of at
	// most 32 KB each. The trace context is added unless traceparent is set.
	Properties map[string]any
	Body       []byte
	// ScheduledAt is when the message becomes available at the destination. Zero means immediately.
	// The message is handed to Service Bus right after the commit, and a handler cannot cancel it.
	//
	// Service Bus cannot leave scheduled messages out of a search. More than about 1,000 of them in
	// the worker's own queue therefore hide retries from the web UI and from lookups. After a
	// restart, a deferred retry can also be late by up to four seconds for every 100 messages that
	// were scheduled after it. Send that many timeouts to a queue of their own.
	ScheduledAt time.Time
	// TTL is the message's time to live. Zero uses the destination's default.
	TTL time.Duration

	err error // why [JSONMessage] has no Body
}

const (
	replyName = "reply"
	// maxTraceValue keeps an inherited trace context within [messageOverhead].
	maxTraceValue = 1 << 10
)

// Reply returns a message to m's ReplyTo address and session, correlated by m's MessageId. The
// address must be one of [OutboxConfig.Destinations]. A repeated request is a duplicate, and gets
// no reply without [Effects.ReplayReply].
func Reply(m Message, body []byte) Outgoing {
	return Outgoing{
		Name:          replyName,
		To:            m.ReplyTo,
		SessionID:     m.ReplyToSessionID,
		CorrelationID: m.MessageID,
		Body:          body,
	}
}

// Send returns e with messages to be sent.
func (e Effects) Send(messages ...Outgoing) Effects {
	e.Messages = append(e.Messages[:len(e.Messages):len(e.Messages)], messages...)
	return e
}

// ReplayReply keeps the reply for the given time and sends it again for each duplicate request. The
// reply is replayed as it was stored, so it goes to the first request's address. The run's other
// messages are not repeated.
//
// Replies are the messages whose Name starts with "reply", as [Reply] sets it. If there are none,
// they are the messages to the request's ReplyTo, or failing that, all messages.
//
// Replay has three requirements:
//
//   - A Cosmos DB container has time to live turned on, as it has in the templates.
//   - The reply queue has no duplicate detection, which would drop the second reply because it has
//     the same MessageId.
//   - The repeated request reaches the worker. An input queue with duplicate detection, as in the
//     templates, drops it within the detection window.
func (e Effects) ReplayReply(keep time.Duration) Effects {
	e.replay = keep
	return e
}

// due returns u with the messages to send now. Once all were sent, those are only the replies.
func (u Unsent) due(replyTo string) Unsent {
	if u.Replayed {
		u.Messages = repliesIn(u.Messages, u.Messages, replyTo)
	}
	return u
}

// replaying adds the replies that were already sent to the messages that still wait.
func (u Unsent) replaying(replyTo string) Unsent {
	if u.Replay > 0 {
		u.Messages = append(repliesIn(u.Omitted, slices.Concat(u.Omitted, u.Messages), replyTo), u.Messages...)
	}
	return u
}

// repliesIn returns a copy of the replies in a part of an outbox; see [Effects.ReplayReply].
func repliesIn(part, outbox []Sending, replyTo string) []Sending {
	part = slices.Clone(part)
	for _, isReply := range []func(Sending) bool{
		func(m Sending) bool { return strings.HasPrefix(m.Name, replyName) },
		func(m Sending) bool { return sameEntity(m.To, replyTo) },
	} {
		if slices.ContainsFunc(outbox, isReply) {
			return slices.DeleteFunc(part, func(m Sending) bool { return !isReply(m) })
		}
	}
	return part
}

// A Sending is the stored form of an [Outgoing].
type Sending struct {
	To        string
	Name      string
	MessageID string
	// Line is the whole message in the JSON Lines format of the send command.
	Line []byte

	// message caches the decoded Line.
	message *azservicebus.AMQPAnnotatedMessage
}

// encodeMessages assigns MessageIds within scope and converts messages to their stored form.
func (c OutboxConfig) encodeMessages(
	ctx context.Context, m Message, scope string, outgoing []Outgoing,
) ([]Sending, error) {
	var all []Sending
	for i, o := range outgoing {
		id := identity.OutgoingMessageID(scope, o.Name)
		if c.UUIDs {
			id = identity.OutgoingUUID(scope, o.Name)
		}

		message := o.message(ctx, m, id)
		line, err := messagejson.Encode(message)
		if err == nil {
			message, err = messagejson.Decode(line) // the first send must equal a send from the store
		}
		if err != nil {
			return nil, fmt.Errorf(
				"a message, Messages[%d] (%+q), that cannot be sent: %w. Use only AMQP types",
				i, textfmt.Clip(o.Name, maxReason), err)
		}
		all = append(all, Sending{To: o.To, Name: o.Name, MessageID: id, Line: line, message: message})
	}

	return all, nil
}

// message converts o to AMQP.
func (o Outgoing) message(ctx context.Context, m Message, id string) *azservicebus.AMQPAnnotatedMessage {
	properties := &azservicebus.AMQPAnnotatedMessageProperties{
		MessageID:      id,
		Subject:        stringOrNil(o.Subject),
		GroupID:        stringOrNil(o.SessionID),
		ReplyTo:        stringOrNil(o.ReplyTo),
		ReplyToGroupID: stringOrNil(o.ReplyToSessionID),
		ContentType:    stringOrNil(o.ContentType),
	}
	if correlation := o.correlationID(m); correlation != "" {
		properties.CorrelationID = m.AMQPID(correlation)
	}

	out := &azservicebus.AMQPAnnotatedMessage{
		Properties:            properties,
		ApplicationProperties: traced(ctx, m, o.Properties),
		Body:                  azservicebus.AMQPAnnotatedMessageBody{Data: [][]byte{bytes.Clone(o.Body)}},
	}
	annotations := map[any]any{}
	if o.PartitionKey != "" {
		annotations["x-opt-partition-key"] = o.PartitionKey
	}
	if !o.ScheduledAt.IsZero() {
		annotations["x-opt-scheduled-enqueue-time"] = o.ScheduledAt.UTC()
	}

	if len(annotations) > 0 {
		out.MessageAnnotations = annotations
	}
	if o.TTL > 0 {
		out.Header = &azservicebus.AMQPAnnotatedMessageHeader{Durable: true, Priority: 4, TTL: o.TTL}
	}

	return out
}

func (o Outgoing) correlationID(incoming Message) string {
	if o.CorrelationID == "" && utf8.ValidString(incoming.CorrelationID) {
		return incoming.CorrelationID
	}
	return o.CorrelationID
}

func stringOrNil(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

// traced adds the trace context of the current span, or of the incoming message if tracing is off.
func traced(ctx context.Context, m Message, properties map[string]any) map[string]any {
	if _, set := properties["traceparent"]; set {
		return properties
	}

	all := maps.Clone(properties)
	if all == nil {
		all = map[string]any{}
	}

	spanned := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, spanned)
	for _, name := range [...]string{"traceparent", "tracestate"} {
		value := spanned[name]
		if len(spanned) == 0 {
			value, _ = m.ApplicationProperties[name].(string)
		}
		if value != "" && len(value) <= maxTraceValue && utf8.ValidString(value) {
			all[name] = value
		}
	}

	return all
}
