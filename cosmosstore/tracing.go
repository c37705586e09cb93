package cosmosstore

import (
	"context"
	"net/http"
	"regexp"
	"strconv"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/tracing"
)

// routineStatus lists the routine statuses that do not count as failures.
var routineStatus = map[operation]int{
	opCreate: http.StatusConflict,
	opRead:   http.StatusNotFound,
	opDelete: http.StatusNotFound,
	opProbe:  http.StatusBadRequest,
}

// spanStatus extracts the HTTP status from azcore's description of a failed span.
var spanStatus = regexp.MustCompile(`(?:^|\nRESPONSE )(\d{3})\b`)

// quietTracing forwards spans to p with two changes. Expected responses, such as a duplicate's
// conflict, are not failures. Failures are described by status only, because azcore's description
// quotes the URL and body, which contain message IDs.
func quietTracing(p tracing.Provider) tracing.Provider {
	return tracing.NewProvider(func(module, version string) tracing.Tracer {
		t := p.NewTracer(module, version)
		if !t.Enabled() {
			return t
		}
		return tracing.WrapTracer(t, quietTracer)
	}, nil)
}

func quietTracer(t tracing.Tracer) tracing.Tracer {
	return tracing.NewTracer(
		func(ctx context.Context, name string, o *tracing.SpanOptions) (context.Context, tracing.Span) {
			op, _ := ctx.Value(operationKey{}).(operation)
			ctx, span := t.Start(ctx, name, o)
			return ctx, tracing.NewSpan(tracing.SpanImpl{
				End: span.End, AddEvent: span.AddEvent, SetAttributes: span.SetAttributes,
				SetStatus: func(code tracing.SpanStatus, text string) {
					if code == tracing.SpanStatusError {
						found := spanStatus.FindStringSubmatch(text)
						text = "no response"
						if found != nil {
							status, _ := strconv.Atoi(found[1]) // three digits
							if status == routineStatus[op] {
								return
							}
							text = strings.TrimSpace(found[1] + " " + http.StatusText(status))
						}
					}
					span.SetStatus(code, text)
				},
			})
		},
		&tracing.TracerOptions{SpanFromContext: t.SpanFromContext},
	)
}
