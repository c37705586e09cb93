package worker

import (
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/trace"

	"github.com/orderworker/orderworker/worker/internal/supervise"
)

// An EventKind identifies the type of an [Event].
type EventKind string

// Event kinds. The first group concerns a single message. Metrics and logs are derived from the
// same events.
const (
	// EventReceived: a message was received. Lag and ConfirmedID are set.
	EventReceived EventKind = "received"
	// EventCreated, EventOwn and EventDuplicate: the message is committed. See [Created], [Own] and
	// [Duplicate].
	EventCreated   EventKind = "created"
	EventOwn       EventKind = "own_write"
	EventDuplicate EventKind = "duplicate"
	// EventRedelivered: an earlier delivery of the same message committed it, for example before a
	// crash. It does not count as a duplicate.
	EventRedelivered EventKind = "redelivered"
	// EventStale: an equal or newer version is stored, so only the inbox record was committed.
	EventStale EventKind = "stale"
	// EventIgnored: the handler ignored the message. Reason is the reason it gave.
	EventIgnored EventKind = "ignored"
	// EventConflict: different content is stored under the message's key, which warrants an alert.
	// Run counts the conflicts on this key that this process has seen within an hour.
	EventConflict EventKind = "content_conflict"
	// EventDeadLettered: the message was dead-lettered. Reason is set.
	EventDeadLettered EventKind = "dead_lettered"
	// EventAbandoned: the message was abandoned. Cause is set.
	EventAbandoned EventKind = "message_abandoned"
	// EventDeferred: the message was deferred and is due after Duration. Cause is set.
	EventDeferred EventKind = "message_deferred"
	// EventNotSettled: the message was left unsettled and is redelivered when its lock expires.
	// Cause is set.
	EventNotSettled EventKind = "message_not_settled"
	// EventLockLost: the lock was lost. This is harmless if Judgement shows a commit.
	EventLockLost EventKind = "lock_lost"
	// EventSettleFailed: the settlement outcome is unknown. The message may be redelivered.
	EventSettleFailed EventKind = "settle_failed"
	// EventPanicked: the handler or store panicked. It is emitted once per delivery. Stack is set.
	EventPanicked EventKind = "panicked"
	// EventRetried: the message is retried within the same delivery. Cause and Err are set.
	EventRetried EventKind = "retried"
	// EventDeliveriesLow: the message waits under its lock for a downstream outage, and has spent
	// half its deliveries. It is emitted once per delivery. Detail says how many restarts the
	// message survives.
	EventDeliveriesLow EventKind = "deliveries_low"
	// EventSent: outgoing messages were sent after the commit. Messages is set. EventUnsent: some
	// failed with Err and are left to the relay.
	EventSent   EventKind = "sent"
	EventUnsent EventKind = "left_unsent"
	// EventFinished: the last event of a delivery. Duration, Calls and Charge are set.
	EventFinished EventKind = "finished"

	// A [Committer] emits one of these for each request, with Duration, Calls and Charge. A
	// rejected request was declined for its credentials, its content or the stored data; a failed
	// one met a fault or an outage. An HTTP request that outlasts its timeout has two: a failure
	// for the response, and a later one without Status for the result.
	EventRequestCommitted EventKind = "request_committed"
	EventRequestRepeated  EventKind = "request_repeated"
	EventRequestIgnored   EventKind = "request_ignored"
	EventRequestRead      EventKind = "request_read"
	EventRequestRejected  EventKind = "request_rejected"
	EventRequestFailed    EventKind = "request_failed"

	// EventBreakerOpened and EventBreakerClosed: a store outage began, or ended after Duration.
	EventBreakerOpened EventKind = "breaker_opened"
	EventBreakerClosed EventKind = "breaker_closed"
	// EventRetriesWaiting: Messages are waiting for a retry. It repeats every minute while any do.
	// Overdue is set.
	EventRetriesWaiting EventKind = "retries_waiting"
	// EventRetryScanFailed: the queue could not be scanned for deferred messages. Err is set.
	EventRetryScanFailed EventKind = "retry_scan_failed"
	// EventHandlerOutage and EventHandlerRecovered: a downstream outage began, or ended after
	// Duration. Reason names the dependency or route.
	EventHandlerOutage    EventKind = "handler_outage"
	EventHandlerRecovered EventKind = "handler_recovered"
	// EventReceiverReplaced: the receiver was replaced. Reason is set.
	EventReceiverReplaced EventKind = "receiver_replaced"
	// EventReceivePanicked: the Service Bus client panicked while receiving a message. Stack is
	// set.
	EventReceivePanicked EventKind = "receive_panicked"
	// EventReceiveUnreadable: the queue is reachable but peeking fails, for example because the
	// Service Bus client cannot decode a message.
	EventReceiveUnreadable EventKind = "receive_unreadable"
	// EventThinLine: bandwidth is so low that locks age in transit, and the worker requests smaller
	// batches. Detail gives the lock, size and bandwidth.
	EventThinLine EventKind = "thin_line"
	// EventNotReady and EventReady: a part of the worker failed or recovered. Reason names the
	// part. While the handler part has failed, the worker keeps receiving. Cause is then
	// CauseHandlerOutage if every outage was declared with [Unavailable], and otherwise
	// CauseHandlerError. EventNotReady is repeated when that changes.
	EventNotReady EventKind = "not_ready"
	EventReady    EventKind = "ready"
	// EventDestinationDown and EventDestinationUp: an outbox destination became unavailable or
	// recovered. Reason names the queue or topic.
	EventDestinationDown EventKind = "destination_down"
	EventDestinationUp   EventKind = "destination_up"
	// EventRelayed: the relay sent Messages from an earlier commit. EventUnrecorded: they were sent
	// but could not be marked as sent, and will be sent again.
	EventRelayed    EventKind = "relayed"
	EventUnrecorded EventKind = "sent_unrecorded"
	// EventWaiting: the outbox has a backlog. Lag is the oldest message's age and Err the cause.
	// EventSweepFailed: the scan for unsent messages failed.
	EventWaiting     EventKind = "outbox_waiting"
	EventSweepFailed EventKind = "outbox_sweep_failed"
	// EventSessionStopped: Session is paused until an operator resolves the dead letter
	// SequenceNumber, or its state belongs to another program. EventSessionResumed: that dead
	// letter was removed or never created.
	EventSessionStopped EventKind = "session_stopped"
	EventSessionResumed EventKind = "session_resumed"
	// EventStarted and EventStopped: Run has begun, and is about to return.
	EventStarted EventKind = "worker_started"
	EventStopped EventKind = "worker_stopped"
)

// An Event is reported to an [Observer]. Apart from the message fields, only those documented for
// its kind are set.
type Event struct {
	Kind EventKind
	At   time.Time

	// MessageID, SequenceNumber and DeliveryCount are the message's broker properties. An ID that
	// is not a string is spelled as in [Message], such as ulong(42).
	MessageID      string
	SequenceNumber int64
	DeliveryCount  uint32
	// ConfirmedID is true if MessageID looks assigned, but the sender's envelope or headers
	// show that the sender chose it.
	ConfirmedID bool
	// DocumentID is set once the message is admitted.
	DocumentID string
	// Trace is the delivery's span context. It is invalid if tracing is off.
	Trace trace.SpanContext

	Judgement Judgement
	Cause     Cause
	// Reason is a code from package reason, or another label as documented for the kind.
	Reason string
	// Detail is a human-readable explanation.
	Detail string
	Err    error
	// Stack is a panic's stack trace. It contains no message data.
	Stack string
	// Run is the number of recent conflicts on one key. It is unrelated to handler runs.
	Run int

	// Duration is the processing time, including waits, or the length of an incident.
	Duration time.Duration
	// Lag is the time from enqueueing to receipt. It is subject to clock skew with the broker.
	Lag time.Duration
	// Calls and Charge are the requests sent to the store and their request units.
	Calls  int
	Charge float64
	// Messages counts outgoing or waiting messages.
	Messages int
	// Overdue counts retries that were due more than five minutes ago and have not started.
	Overdue int
	// Session is the session ID.
	Session string
	// InFlight is the number of messages in flight, including this one.
	InFlight int

	// Route and Status are the pattern and the response status of a request to package workerhttp.
	// Code is that of an error response, or "Other" once a route has had 50 codes with one status.
	Route  string
	Status int
	Code   string

	// webhook marks the log line of a webhook, for the alert on those that are turned away.
	webhook bool
	// responseOnly is true if the event describes no result of the committer.
	responseOnly bool
}

// An Observer receives every event. It is called synchronously from many goroutines, so it must be
// fast and must not block. A panic is logged once and otherwise ignored.
type Observer interface{ Observe(Event) }

// ObserverFunc adapts a function to [Observer].
type ObserverFunc func(Event)

// Observe calls f.
func (f ObserverFunc) Observe(e Event) { f(e) }

// reporting holds the logs, metrics, traces and observers of a [Worker] or a [Committer].
type reporting struct {
	observers observers
	logs      *logObserver
	telemetry *telemetry
}

// newReporting sets up logs, metrics and traces for a queue.
func newReporting(p *Pipeline, queue string) (reporting, error) {
	c := p.config
	t, err := newTelemetry(*c, queue)
	if err != nil {
		return reporting{}, err
	}

	if p.txs != nil { // such a store has no request units
		t.charge = noop.Float64Counter{}
	}

	logs := newLogObserver(c.Logger, queue)
	all := observers{logs}
	if c.MeterProvider != nil {
		all = append(all, t)
	}

	warning := &throttleWarning{logger: logs.log}
	p.pacer.OnThrottle = func() {
		warning.note()
		if c.MeterProvider != nil {
			t.countThrottled()
		}
	}

	return reporting{observers: all.with(c.Observer, logs), logs: logs, telemetry: t}, nil
}

// observers are the recipients of a worker's or committer's events.
type observers []Observer

// with adds the user's observer, which may be nil.
func (all observers) with(user Observer, logs *logObserver) observers {
	if isNil(user) {
		return all
	}
	return append(all, &containedObserver{observer: user, logs: logs})
}

func (all observers) observe(e Event) {
	e.At = time.Now()
	for _, o := range all {
		o.Observe(e)
	}
}

// A containedObserver recovers from panics in the user's observer, so they cannot affect a message.
type containedObserver struct {
	observer Observer
	logs     *logObserver
	reported sync.Once
}

// Observe implements [Observer]. It logs the first panic directly, because an event would call the
// observer again.
func (o *containedObserver) Observe(e Event) {
	defer func() {
		if v := recover(); v != nil {
			err := &supervise.PanicError{Value: v, Trace: debug.Stack()}
			o.reported.Do(func() {
				e.Detail = fmt.Sprintf(
					"Config.Observer panicked on the event %s. Messages are not affected, and further observer "+
						"panics are not logged. Fix the observer.",
					e.Kind)
				e.Kind = EventPanicked
				e.Err = err
				e.Stack = string(err.Trace)
				o.logs.Observe(e)
			})
		}
	}()

	o.observer.Observe(e)
}
