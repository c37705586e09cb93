package worker

import (
	"context"
	"errors"
	"net/http"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/orderworker/orderworker/internal/pace"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/internal/supervise"
	"github.com/orderworker/orderworker/worker/reason"
)

// begin starts a request's span. The returned function ends it, and emits the request's events,
// or leaves them in x for [Committer.Report] if x is not nil.
func (c *Committer) begin(ctx context.Context, r *request, x *Exchange) (context.Context, func(*result, EventKind)) {
	began := time.Now()

	var span trace.Span = noop.Span{}
	if c.telemetry.tracer != nil {
		ctx, span = c.telemetry.tracer.Start(ctx, "process request")
	}

	return pace.Urgent(c.pipeline.pacer.WithTracker(ctx)), func(res *result, kind EventKind) {
		defer span.End()

		e := Event{
			Kind:       kind,
			DocumentID: r.t.commit.DocumentID,
			Trace:      span.SpanContext(),
			Judgement:  res.judgement,
			Cause:      requestCause(res),
			Reason:     res.reason,
			Detail:     res.detail,
			Err:        res.err,
			Stack:      supervise.Stack(res.err),
			Duration:   time.Since(began),
			Calls:      r.t.cost.calls,
			Charge:     r.t.cost.charge,
		}
		describeRequest(span, e)

		emit := func(answered Exchange) {
			c.observers.observe(c.withResponse(e, answered))
			c.reportSending(e, &r.sending)
		}
		if x == nil {
			emit(Exchange{})
		} else {
			x.emitResult = emit
		}
	}
}

// reportSending emits the event for the outgoing messages of a request, if it has any.
func (c *Committer) reportSending(request Event, s *sending) {
	e := Event{DocumentID: request.DocumentID, Trace: request.Trace, Err: s.unsent}
	switch {
	case s.unsent != nil:
		e.Kind = EventUnsent
		c.observers.observe(e)
	case s.sent != nil:
		e.Kind = EventSent
		e.Messages = len(s.sent.Messages)
		c.observers.observe(e)
	}
}

// reportResponse emits the event of an HTTP request that was answered without a result.
func (c *Committer) reportResponse(ctx context.Context, x Exchange) {
	e := Event{
		Kind:         EventRequestFailed,
		Trace:        trace.SpanContextFromContext(ctx),
		Reason:       textfmt.Clip(x.Code, maxLabel),
		Detail:       x.Detail,
		Err:          x.Err,
		responseOnly: true,
	}
	if x.Status != 0 && x.Status < http.StatusInternalServerError {
		e.Kind = EventRequestRejected
		e.Cause = CauseRefused
	}

	c.observers.observe(c.withResponse(e, x))
}

func (c *Committer) withResponse(e Event, x Exchange) Event {
	e.Route = x.Route
	e.Status = x.Status
	e.Code = c.codes.bound(x.Route, x.Status, textfmt.Clip(x.Code, maxLabel))
	e.webhook = x.Webhook
	return e
}

// requestCause returns the cause to report for a request. It tells an outage that the handler has
// declared from the handler's own fault, because alerts page only for the second.
func requestCause(res *result) Cause {
	_, declared := errors.AsType[*DependencyError](res.err)
	timedOut := res.is(CauseHandlerTimeout) || res.is(CauseStopped) && errors.Is(res.err, context.DeadlineExceeded)
	if declared && (res.is(CauseHandlerError) || timedOut) {
		return CauseHandlerOutage
	}
	return res.cause
}

// requestEvent returns the kind of event for what a request returns.
func requestEvent(r Response, err error) EventKind {
	if errors.Is(err, ErrUncommittedCall) {
		return EventRequestFailed
	}

	declined := []error{ErrKeyReused, ErrRequestInProgress}
	if _, final := errors.AsType[*FailedError](err); final {
		declined = []error{ErrConditionFailed, ErrNotFound, ErrInvalidValue}
	}
	for _, target := range declined {
		if errors.Is(err, target) {
			return EventRequestRejected
		}
	}

	rejection, rejected := errors.AsType[*RejectError](err)
	_, refused := errors.AsType[*reason.Refusal](err)
	switch {
	case errors.Is(err, ErrRequestInDoubt): // which may wrap a rejection
		return EventRequestFailed
	case rejected && rejection.Reason != reason.InvalidEffects, refused:
		return EventRequestRejected
	case err != nil:
		return EventRequestFailed
	case r.Repeated:
		return EventRequestRepeated
	case r.Ignored != "":
		return EventRequestIgnored
	}

	return EventRequestCommitted
}

func describeRequest(span trace.Span, e Event) {
	span.SetAttributes(requestAttributes(e)...)
	if e.DocumentID != "" {
		span.SetAttributes(attrDocumentID.String(e.DocumentID))
	}
	if e.Kind == EventRequestFailed {
		span.SetAttributes(attrErrorType.String(e.Cause.String()))
		span.SetStatus(codes.Error, e.Cause.String())
	}
}

func requestAttributes(e Event) []attribute.KeyValue {
	attrs := []attribute.KeyValue{attrOutcome.String(string(e.Kind))}
	if e.Reason != "" {
		attrs = append(attrs, attrReason.String(e.Reason))
	}
	return attrs
}

func responseAttributes(e Event) []attribute.KeyValue {
	attrs := []attribute.KeyValue{attrStatus.Int(e.Status)}
	if e.Route != "" {
		attrs = append(attrs, attrRoute.String(e.Route))
	}
	if e.Code != "" {
		attrs = append(attrs, attrCode.String(e.Code))
	}
	return attrs
}

// recordRequest records the metrics of a request.
func (t *telemetry) recordRequest(ctx context.Context, e Event) {
	if e.Status != 0 {
		t.responses.Add(ctx, 1, metric.WithAttributes(append(responseAttributes(e), t.queue)...))
	}
	if e.responseOnly {
		return
	}

	if e.Code == otherCode {
		e.Reason = otherCode
	}
	t.requests.Record(ctx, e.Duration.Seconds(), metric.WithAttributes(append(requestAttributes(e), t.queue)...))
	t.calls.Add(ctx, int64(e.Calls), metric.WithAttributes(t.queue))
	t.charge.Add(ctx, e.Charge, metric.WithAttributes(t.queue))
}
