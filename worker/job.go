package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/orderworker/orderworker/internal/body"
	"github.com/orderworker/orderworker/internal/manifest"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/identity"
	"github.com/orderworker/orderworker/worker/internal/consumer"
	"github.com/orderworker/orderworker/worker/internal/policy"
	"github.com/orderworker/orderworker/worker/internal/receiver"
	"github.com/orderworker/orderworker/worker/internal/supervise"
	"github.com/orderworker/orderworker/worker/internal/waitlist"
)

// A job is one delivery as package worker sees it. It implements [consumer.Job], which documents
// the methods, by passing the consumer's calls to the message's transaction and reporting the
// events.
type job struct {
	engine  *engine
	t       transaction
	sending sending

	messageID  string
	sequence   int64
	deliveries uint32
	received   time.Time
	span       trace.Span

	panicked  bool // a panic has been reported
	warned    bool // a violated constraint has been logged
	recording sync.WaitGroup
}

// Begin implements [consumer.Engine].
func (e *engine) Begin(
	ctx context.Context,
	m *azservicebus.ReceivedMessage,
	inFlight int,
) (context.Context, consumer.Job) {
	j := &job{
		engine:     e,
		t:          transaction{incomingMessage: incomingMessage{pipeline: e.pipeline}},
		sending:    sending{outboxes: e.pipeline.outboxes},
		messageID:  body.MessageID(m),
		sequence:   consumer.SequenceOf(m),
		deliveries: m.DeliveryCount,
		received:   time.Now(),
		span:       noop.Span{},
	}
	if e.telemetry.tracer != nil {
		ctx, j.span = e.telemetry.startSpan(ctx, m)
	}

	event := j.event(EventReceived)
	event.InFlight = inFlight
	event.ConfirmedID = identity.LooksAssigned(m.MessageID) && body.ConfirmsID(m)
	if m.EnqueuedTime != nil {
		event.Lag = max(-receiver.WallUntil(*m.EnqueuedTime, j.received), 0)
	}
	j.observe(event)

	return e.pipeline.pacer.WithTracker(ctx), j
}

func (j *job) Admit(m *azservicebus.ReceivedMessage, lockedAt time.Time) {
	spent := j.t.cost
	j.t.admit(m, j.engine.pipeline.handler)
	j.t.cost = spent
	j.t.lockedAt = lockedAt
}

func (j *job) Recheck() { j.t.recheck = true }

func (j *job) Pass(ctx context.Context, g consumer.Gate) {
	j.t.pass(ctx, g)

	if stack := supervise.Stack(j.t.result.err); stack != "" && !j.panicked {
		j.panicked = true
		e := j.event(EventPanicked)
		e.Stack = stack
		j.observe(e)
	}

	// Other retries are logged only when their delivery ends, which under a claim takes minutes.
	if j.violation() != policy.NoViolation && !j.warned {
		j.warned = true
		attrs := attrsOf(j.event(EventRetried))
		j.engine.pipeline.config.Logger.LogAttrs(ctx, slog.LevelWarn, "constraint violated", attrs...)
	}
}

// violation returns the kind of constraint of a [TxStore] on which the latest pass has failed.
func (j *job) violation() policy.Violation {
	r := &j.t.result
	failed := r.cause == CauseHandlerError || r.cause == CauseUncertain
	if !failed || j.engine.pipeline.txs == nil {
		return policy.NoViolation
	}
	return violationOf(r.err)
}

func (j *job) Interrupt(err error) { j.t.interrupt(err) }

func (j *job) Status() consumer.Status {
	t, r := &j.t, &j.t.result
	s := consumer.Status{
		Cause:      policy.Cause(r.cause),
		Detail:     r.detail,
		Err:        r.err,
		RetryAfter: r.retryAfter,
		Applied:    r.applied(),
		Recorded:   r.cause == CauseCommitted && !t.commit.WithoutRecord && !t.commit.ImpliedRecord,
		Doubted:    j.doubtsRoute(),
		Violation:  j.violation(),
		Route:      t.route,
		Runs:       t.runs,
		Decided:    t.run != nil && t.run.decided(),
		NeedsClaim: t.need.needed(),
		Claimed:    t.mayHoldClaim(),
		Unanswered: t.hadLateWrite && r.cause != CauseCommitted && t.writeMayLand(),
	}

	if t.hung() {
		s.Hung = t.stuck
	}
	if e, ok := errors.AsType[*DependencyError](r.err); ok {
		s.Dependency = cmp.Or(textfmt.Clip(e.Dependency, maxCodeLength), "unnamed")
	}
	if e, ok := errors.AsType[*waitlist.PausedError](r.err); ok {
		s.Dependency = e.Dependency
	}
	return s
}

// doubtsRoute is [consumer.Status.Doubted].
func (j *job) doubtsRoute() bool {
	t := &j.t
	if !t.result.downstreamInDoubt() {
		return false
	}

	countedForStep := t.run != nil && t.run.doubtedStep
	badRow := t.pipeline.txs != nil && violationOf(t.result.err).RulesOutOutage()
	return !countedForStep && !badRow
}

func (j *job) Retrying() { j.observe(j.event(EventRetried)) }

func (j *job) DeliveriesLow(restarts int) {
	e := j.event(EventDeliveriesLow)
	e.Detail = fmt.Sprintf("Each restart costs this waiting message a delivery. It survives %d more, and then "+
		"Service Bus dead-letters it as MaxDeliveryCountExceeded. Avoid restarts until the outage ends, or raise "+
		"the entity's maximum delivery count together with WORKER_MAX_DELIVERY_COUNT.", restarts)
	j.observe(e)
}

// Drop frees the message's content, and keeps only the fields that events and [job.Status] read.
func (j *job) Drop() {
	t, r := &j.t, j.t.result
	j.t = transaction{
		incomingMessage: incomingMessage{
			pipeline: t.pipeline,
			commit:   Commit{DocumentID: t.commit.DocumentID, Partition: t.commit.Partition},
		},
		result: result{cause: r.cause, reason: r.reason, detail: r.detail, err: r.err, retryAfter: r.retryAfter},
		cost:   t.cost,
	}
}

func (j *job) Release(ctx context.Context, deadLettered bool) {
	j.t.deadLettered = deadLettered
	if deadLettered {
		j.t.blameWithheld()
	}
	j.t.finish(ctx, j.t.drain)
}

func (j *job) Send(ctx context.Context) error {
	j.sending.send(ctx, &j.t.commit, j.t.message.ReplyTo, &j.t.result)
	return j.sending.unsent
}

// committedEvents maps each committed judgement to its event kind.
var committedEvents = map[Judgement]EventKind{
	Created:     EventCreated,
	Own:         EventOwn,
	Redelivered: EventRedelivered,
	Duplicate:   EventDuplicate,
	Stale:       EventStale,
}

// Conclude reports the message's result, such as created, duplicate or conflict. It also begins to
// mark the outbox as sent, so that this overlaps the settlement.
func (j *job) Conclude(ctx context.Context) {
	t, r, s := &j.t, &j.t.result, &j.sending
	e := j.event("")
	switch {
	case r.cause == CauseCommitted:
		e.Kind = committedEvents[r.judgement]
	case r.cause == CauseIgnored:
		e.Kind = EventIgnored
	case r.judgement == Conflict:
		e.Kind = EventConflict
		e.Run = j.engine.conflicts.count(t.commit.DocumentID, time.Now())
	case r.cause == CauseLockLost:
		e.Kind = EventLockLost
	default:
		return
	}
	j.observe(e)

	e.Detail = ""
	switch {
	case s.unsent != nil:
		e.Kind = EventUnsent
		e.Err = s.unsent
		j.observe(e)
	case s.sent != nil:
		e.Kind = EventSent
		e.Messages = len(s.sent.Messages)
		j.observe(e)

		j.recording.Go(func() {
			err := s.markSent(ctx)
			if err != nil {
				j.observe(Event{Kind: EventUnrecorded, DocumentID: s.sent.DocumentID, Err: err})
			}
		})
	}
}

// DeadLetterNote returns the reason, description and properties with which the consumer
// dead-letters the message.
func (j *job) DeadLetterNote() consumer.Note {
	p := j.engine.pipeline
	n := noteOf(j.t.export(&j.t.result), p.config.Program, p.config.Version)
	if location := p.manifest.location; location != "" {
		name := PropertyContainer
		if p.txs != nil {
			name = manifest.PropertyStore
		}
		n.Properties[name] = textfmt.Clip(location, maxProperty)
	}
	return n
}

func (j *job) End(end consumer.Ending) {
	defer j.span.End()
	j.recording.Wait()

	t, r := &j.t, &j.t.result
	if kind := settlementEvent(r.cause, end); kind != "" {
		e := j.event(kind)
		if kind == EventDeferred {
			e.Duration = time.Until(end.Due)
		}
		j.observe(e)
	}

	e := j.event(EventFinished)
	e.Duration = time.Since(j.received)
	e.InFlight = end.InFlight
	j.observe(e)

	if j.span.IsRecording() {
		j.engine.telemetry.endSpan(j.span, t.export(r), end.Action, end.Settlement)
	}
}

// settlementEvent returns the event for the end of a delivery, or "" if Conclude has said it all.
func settlementEvent(c Cause, end consumer.Ending) EventKind {
	left := end.Action == policy.Leave
	switch {
	case left && c == CauseLockLost:
		return ""
	case left && policy.Cause(c).Ended() && end.LockLost, end.Settlement == consumer.LockLost:
		return EventLockLost
	case left:
		return EventNotSettled
	case end.Settlement == consumer.Unconfirmed:
		return EventSettleFailed
	case end.Action == policy.DeadLetter:
		return EventDeadLettered
	case end.Action == policy.Defer:
		return EventDeferred
	case end.Action == policy.Abandon:
		return EventAbandoned
	}
	return ""
}

func (j *job) event(k EventKind) Event {
	t, r := &j.t, &j.t.result
	return Event{
		Kind:           k,
		MessageID:      j.messageID,
		SequenceNumber: j.sequence,
		DeliveryCount:  j.deliveries,
		Trace:          j.span.SpanContext(),
		DocumentID:     t.commit.DocumentID,
		Judgement:      r.judgement,
		Cause:          r.cause,
		Reason:         r.reason,
		Detail:         r.detail,
		Err:            r.err,
		Calls:          t.cost.calls,
		Charge:         t.cost.charge,
	}
}

func (j *job) observe(e Event) { j.engine.observers.observe(e) }
