package worker

import (
	"bytes"
	"context"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/orderworker/orderworker/internal/body"
	"github.com/orderworker/orderworker/worker/fingerprint"
)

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
