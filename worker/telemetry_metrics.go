package worker

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/orderworker/orderworker/worker/internal/consumer"
)

// scope is the OpenTelemetry instrumentation scope.
const scope = "github.com/orderworker/orderworker/worker"

// Metric and span attributes. Those without the orderworker prefix follow the OpenTelemetry
// semantic conventions.
const (
	attrSystem      = attribute.Key("messaging.system")
	attrDestination = attribute.Key("messaging.destination.name")
	attrOperation   = attribute.Key("messaging.operation.name")
	attrOpType      = attribute.Key("messaging.operation.type")
	attrMessageID   = attribute.Key("messaging.message.id")
	attrSequence    = attribute.Key("messaging.servicebus.message.sequence_number")
	attrDeliveries  = attribute.Key("messaging.servicebus.message.delivery_count")
	attrSettlement  = attribute.Key("messaging.servicebus.disposition_status")
	attrEnqueued    = attribute.Key("messaging.servicebus.message.enqueued_time")
	attrErrorType   = attribute.Key("error.type")
	attrServer      = attribute.Key("server.address")
	attrRoute       = attribute.Key("http.route")
	attrStatus      = attribute.Key("http.response.status_code")
	attrCode        = attribute.Key("orderworker.code")
	attrOutcome     = attribute.Key("orderworker.outcome")
	attrCause       = attribute.Key("orderworker.cause")
	attrReason      = attribute.Key("orderworker.reason")
	attrCommitted   = attribute.Key("orderworker.committed")
	attrRepeated    = attribute.Key("orderworker.repeated")
	attrDocumentID  = attribute.Key("orderworker.document_id")
	attrState       = attribute.Key("orderworker.breaker.state")
)

// telemetry turns events into OpenTelemetry metrics, and deliveries into spans.
type telemetry struct {
	tracer trace.Tracer // nil if tracing is off
	name   string       // queue name
	server string       // broker host, or ""
	queue  attribute.KeyValue

	counters      map[EventKind][]metric.Int64Counter
	calls         metric.Int64Counter
	throttled     metric.Int64Counter
	responses     metric.Int64Counter
	charge        metric.Float64Counter
	duration, lag metric.Float64Histogram
	requests      metric.Float64Histogram
	inFlight      metric.Int64UpDownCounter
}

// A counterSpec pairs a counter with the events it counts. [telemetry.Observe] adds the attributes.
type counterSpec struct {
	name, unit, description string
	kinds                   []EventKind
}

func counters() []counterSpec {
	return []counterSpec{
		{"messaging.client.consumed.messages", "{message}", "Messages received", []EventKind{EventReceived}},
		{
			"orderworker.outcomes",
			"{message}",
			"Messages completed, by outcome: created, own_write, redelivered, duplicate, stale, ignored",
			[]EventKind{EventCreated, EventOwn, EventRedelivered, EventDuplicate, EventStale, EventIgnored},
		},
		{
			"orderworker.content_conflicts",
			"{message}",
			"Messages whose key was already committed with different content",
			[]EventKind{EventConflict},
		},
		{"orderworker.dead_lettered", "{message}", "Messages dead-lettered, by reason", []EventKind{EventDeadLettered}},
		{"orderworker.abandoned", "{message}", "Messages abandoned, by cause", []EventKind{EventAbandoned}},
		{"orderworker.deferred", "{message}", "Messages deferred, by cause", []EventKind{EventDeferred}},
		{"orderworker.not_settled", "{message}", "Messages left unsettled, by cause", []EventKind{EventNotSettled}},
		{
			"orderworker.settle.failures",
			"{message}",
			"Settlements that the broker did not confirm",
			[]EventKind{EventSettleFailed},
		},
		{
			"orderworker.locks.lost",
			"{lock}",
			"Locks lost, by whether the message was already committed",
			[]EventKind{EventLockLost},
		},
		{"orderworker.retries", "{retry}", "Retries within a delivery, by cause", []EventKind{EventRetried}},
		{
			"orderworker.receivers.replaced",
			"{receiver}",
			"Receivers replaced, by reason",
			[]EventKind{EventReceiverReplaced},
		},
		{"orderworker.receive.panics", "{call}", "Panics in the Service Bus client", []EventKind{EventReceivePanicked}},
		{
			"orderworker.breaker.opened",
			"{incident}",
			"Store and downstream outages, by cause",
			[]EventKind{EventBreakerOpened, EventHandlerOutage},
		},
		{
			"orderworker.outgoing",
			"{message}",
			"Outgoing messages, by outcome: sent, relayed. The outcome left_unsent counts incoming messages whose " +
				"outbox was left to the relay",
			[]EventKind{EventSent, EventRelayed, EventUnsent},
		},
	}
}

func newTelemetry(c Config, queue string) (*telemetry, error) {
	t := &telemetry{
		name:     queue,
		server:   c.ServerAddress,
		queue:    attrDestination.String(queue),
		counters: map[EventKind][]metric.Int64Counter{},
	}
	if c.TracerProvider != nil {
		t.tracer = c.TracerProvider.Tracer(scope)
	}
	if c.MeterProvider == nil {
		return t, nil
	}

	m := c.MeterProvider.Meter(scope)
	var errs []error
	counter := func(name, unit, description string) metric.Int64Counter {
		i, err := m.Int64Counter(name, metric.WithUnit(unit), metric.WithDescription(description))
		errs = append(errs, err)
		return i
	}

	for _, each := range append(counters(), deprecatedCounters()...) {
		i := counter(each.name, each.unit, each.description)
		for _, kind := range each.kinds {
			t.counters[kind] = append(t.counters[kind], i)
		}
	}

	t.calls = counter("orderworker.store.calls", "{request}", "Requests sent to the store")
	t.throttled = counter("orderworker.store.throttled", "{request}", "Requests that the store throttled")
	t.responses = counter("orderworker.responses", "{response}", "HTTP responses, by route, status and code")

	var err error
	t.charge, err = m.Float64Counter("orderworker.store.charge", metric.WithUnit("{RU}"),
		metric.WithDescription("Request units charged by the store"))
	errs = append(errs, err)

	// The buckets are wide because a message may wait out an outage.
	t.duration, err = m.Float64Histogram("messaging.process.duration", metric.WithUnit("s"),
		metric.WithDescription("Time from receipt to settlement, waits included"),
		metric.WithExplicitBucketBoundaries(.005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 300, 1800))
	errs = append(errs, err)

	t.lag, err = m.Float64Histogram("orderworker.lag", metric.WithUnit("s"),
		metric.WithDescription("Time from enqueueing to receipt, subject to clock skew"),
		metric.WithExplicitBucketBoundaries(.05, .25, 1, 5, 15, 60, 300, 1800, 7200, 86400))
	errs = append(errs, err)

	t.requests, err = m.Float64Histogram("orderworker.request.duration", metric.WithUnit("s"),
		metric.WithDescription("Time to answer a request, by outcome"),
		metric.WithExplicitBucketBoundaries(.005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60))
	errs = append(errs, err)
	t.inFlight, err = m.Int64UpDownCounter("orderworker.in_flight", metric.WithUnit("{message}"),
		metric.WithDescription("Messages in flight"))
	errs = append(errs, err)

	return t, errors.Join(errs...)
}

// observeState registers the gauges. It uses RegisterCallback, because a callback passed when
// creating an instrument is ignored if another worker in the process has already created it.
func (e *engine) observeState(current func() consumer.State) error {
	c := e.pipeline.config
	if c.MeterProvider == nil {
		return nil
	}

	m, queue := c.MeterProvider.Meter(scope), metric.WithAttributes(e.telemetry.queue)
	state, err := m.Int64ObservableGauge("orderworker.breaker.state",
		metric.WithDescription("1 for the circuit breaker's current state"))
	age, ageErr := m.Float64ObservableGauge("orderworker.outbox.oldest_age", metric.WithUnit("s"),
		metric.WithDescription("Age of the oldest committed message that a sweep could not send"))
	sessions, sessionsErr := m.Int64ObservableGauge("orderworker.sessions.stopped", metric.WithUnit("{session}"),
		metric.WithDescription("Stopped sessions that this worker holds until their dead letters are resolved"))
	retries, retriesErr := m.Int64ObservableGauge("orderworker.retries.waiting", metric.WithUnit("{message}"),
		metric.WithDescription("Messages waiting for a retry: locked by this worker, or deferred by any"))
	late, lateErr := m.Int64ObservableGauge("orderworker.retries.overdue", metric.WithUnit("{message}"),
		metric.WithDescription("Deferred messages that were due more than five minutes ago"))
	if err := errors.Join(err, ageErr, sessionsErr, retriesErr, lateErr); err != nil {
		return err
	}

	_, err = m.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		s := current()
		o.ObserveInt64(state, 1, metric.WithAttributes(attrState.String(s.Breaker.String())), queue)
		o.ObserveFloat64(age, e.unsent.age(time.Now(), c.Outbox.SweepAfter+3*c.Outbox.SweepEvery).Seconds(), queue)
		if c.StopSessions {
			o.ObserveInt64(sessions, int64(s.StoppedSessions), queue)
		}

		o.ObserveInt64(retries, int64(s.Waiting), queue)
		o.ObserveInt64(late, int64(s.Overdue), queue)
		return nil
	}, state, age, sessions, retries, late)

	return err
}

// Observe implements [Observer].
func (t *telemetry) Observe(e Event) {
	ctx, attrs := context.Background(), []attribute.KeyValue{t.queue}
	switch e.Kind {
	case EventReceived:
		t.inFlight.Add(ctx, 1, metric.WithAttributes(t.queue))
		t.lag.Record(ctx, e.Lag.Seconds(), metric.WithAttributes(t.queue))
		attrs = t.with(t.queue, attrSystem.String("servicebus"), attrOperation.String("receive"))
	case EventCreated, EventOwn, EventRedelivered, EventDuplicate, EventStale, EventSent, EventRelayed, EventUnsent:
		attrs = append(attrs, attrOutcome.String(string(e.Kind)))
	case EventIgnored:
		attrs = append(attrs, attrOutcome.String(string(e.Kind)), attrReason.String(e.Reason))
	case EventConflict:
		attrs = append(attrs, attrRepeated.Bool(e.Run > 1))
	case EventDeadLettered, EventReceiverReplaced:
		attrs = append(attrs, attrReason.String(e.Reason))
	case EventAbandoned, EventDeferred, EventNotSettled, EventRetried, EventBreakerOpened, EventHandlerOutage:
		attrs = append(attrs, attrCause.String(e.Cause.String()))
	case EventLockLost:
		attrs = append(attrs, attrCommitted.Bool(e.Judgement.Committed()))
	case EventFinished:
		t.finished(ctx, e)
	case EventRequestCommitted, EventRequestRepeated, EventRequestIgnored, EventRequestRead, EventRequestRejected,
		EventRequestFailed:
		t.recordRequest(ctx, e)
	}

	for _, c := range t.counters[e.Kind] {
		c.Add(ctx, int64(max(e.Messages, 1)), metric.WithAttributes(attrs...))
	}
}

func (t *telemetry) countThrottled() {
	t.throttled.Add(context.Background(), 1, metric.WithAttributes(t.queue))
}

func (t *telemetry) finished(ctx context.Context, e Event) {
	attrs := t.with(t.queue, attrSystem.String("servicebus"), attrOperation.String("process"),
		attrCause.String(e.Cause.String()))
	if e.Cause != CauseCommitted && e.Cause != CauseIgnored {
		attrs = append(attrs, attrErrorType.String(e.Cause.String()))
	}
	t.duration.Record(ctx, e.Duration.Seconds(), metric.WithAttributes(attrs...))
	t.inFlight.Add(ctx, -1, metric.WithAttributes(t.queue))
	t.calls.Add(ctx, int64(e.Calls), metric.WithAttributes(t.queue))
	t.charge.Add(ctx, e.Charge, metric.WithAttributes(t.queue))
}
