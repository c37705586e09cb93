package worker

import (
	"bytes"
	"context"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/orderworker/orderworker/internal/body"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/fingerprint"
	"github.com/orderworker/orderworker/worker/internal/consumer"
	"github.com/orderworker/orderworker/worker/internal/policy"
)

// with returns attrs plus the broker's host, if it is known.
func (t *telemetry) with(attrs ...attribute.KeyValue) []attribute.KeyValue {
	if t.server == "" {
		return attrs
	}
	return append(attrs, attrServer.String(t.server))
}

// startSpan starts a delivery's span. It is both a child of the sender's span and linked to it,
// because the conventions let a backend look for the creation context in either place. With a
// parent-based sampler, it is recorded only if the sender's span was.
func (t *telemetry) startSpan(ctx context.Context, m *azservicebus.ReceivedMessage) (context.Context, trace.Span) {
	attrs := t.with(
		attrSystem.String("servicebus"),
		attrDestination.String(t.name),
		attrOperation.String("process"),
		attrOpType.String("process"),
		attrMessageID.String(textfmt.Clip(body.MessageID(m), maxReason)),
		attrSequence.Int64(consumer.SequenceOf(m)),
		attrDeliveries.Int64(int64(m.DeliveryCount)),
	)
	if at := m.EnqueuedTime; at != nil {
		attrs = append(attrs, attrEnqueued.Int64(at.Unix()))
	}

	options := []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKindConsumer), trace.WithAttributes(attrs...)}
	for i, sender := range senderSpans(m) {
		if i == 0 {
			ctx = trace.ContextWithRemoteSpanContext(ctx, sender)
		}
		options = append(options, trace.WithLinks(trace.Link{SpanContext: sender}))
	}

	return t.tracer.Start(ctx, "process "+t.name, options...)
}

// disposition is the name of a settlement in the semantic conventions, or "" when the message was
// not settled.
func disposition(a policy.Action) string {
	switch a {
	case policy.Complete:
		return "complete"
	case policy.Abandon:
		return "abandon"
	case policy.Defer:
		return "defer"
	case policy.DeadLetter:
		return "dead_letter"
	}
	return ""
}

// endSpan records the delivery's outcome on its span.
func (t *telemetry) endSpan(span trace.Span, r Result, a policy.Action, how consumer.Settlement) {
	attrs := []attribute.KeyValue{attrCause.String(r.Cause.String())}
	if name := disposition(a); name != "" {
		attrs = append(attrs, attrSettlement.String(name))
	}
	if r.Reason != "" {
		attrs = append(attrs, attrReason.String(r.Reason))
	}
	if r.Judgement != 0 {
		attrs = append(attrs, attrOutcome.String(r.Judgement.String()))
	}

	if r.Commit.DocumentID != "" {
		attrs = append(attrs, attrDocumentID.String(r.Commit.DocumentID))
	}

	switch {
	case !policy.Cause(r.Cause).Ended():
		attrs = append(attrs, attrErrorType.String(r.Cause.String()))
		span.SetStatus(codes.Error, r.Cause.String())
	case how != consumer.Confirmed:
		attrs = append(attrs, attrErrorType.String("settlement"))
	}

	span.SetAttributes(attrs...)
}

// senderSpans returns the valid trace contexts of a message, the parent first. The properties
// describe the last hop, so they precede a CloudEvent's attributes, which describe its origin.
func senderSpans(m *azservicebus.ReceivedMessage) []trace.SpanContext {
	var spans []trace.SpanContext

	hop := propertySpan(m.ApplicationProperties)
	if hop.IsValid() {
		spans = append(spans, hop)
	}

	origin := eventSpan(m)
	if origin.IsValid() && (origin.TraceID() != hop.TraceID() || origin.SpanID() != hop.SpanID()) {
		spans = append(spans, origin)
	}

	return spans
}

// propertySpan reads traceparent, or else Diagnostic-Id, under which the Azure SDKs send it.
func propertySpan(properties map[string]any) trace.SpanContext {
	state, _ := properties["tracestate"].(string)
	for _, name := range [...]string{"traceparent", "Diagnostic-Id"} {
		parent, _ := properties[name].(string)
		if span := parseSpan(parent, state); span.IsValid() {
			return span
		}
	}
	return trace.SpanContext{}
}

// eventSpan reads the tracing attributes of a CloudEvent in either mode. It decodes the body
// itself, because the span also covers admission, and a message that is refused has one too.
func eventSpan(m *azservicebus.ReceivedMessage) trace.SpanContext {
	event := Message{ApplicationProperties: m.ApplicationProperties}
	parent, _ := event.EventAttribute("traceparent")

	if parent == "" {
		decoded, _ := body.Decode(m, body.Options{})
		if !bytes.Contains(decoded.Bytes, []byte("traceparent")) {
			return trace.SpanContext{}
		}

		event.Body = decoded.Bytes
		if inner, quoted := fingerprint.Unquote(event.Body); quoted {
			event.Body = inner
		}
		if version, _ := event.EventAttribute("specversion"); version == "" {
			return trace.SpanContext{}
		}
		parent, _ = event.EventAttribute("traceparent")
	}

	state, _ := event.EventAttribute("tracestate")
	return parseSpan(parent, state)
}

func parseSpan(parent, state string) trace.SpanContext {
	if parent == "" {
		return trace.SpanContext{}
	}

	carrier := propagation.MapCarrier{"traceparent": parent, "tracestate": state}
	return trace.SpanContextFromContext(propagation.TraceContext{}.Extract(context.Background(), carrier))
}
