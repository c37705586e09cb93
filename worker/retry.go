package worker

import (
	"context"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/internal/consumer"
	"github.com/orderworker/orderworker/worker/internal/waitlist"
)

// A DependencyError reports a downstream outage. See [Unavailable].
type DependencyError struct {
	Dependency string
	Err        error
}

func (e *DependencyError) Error() string {
	return e.Dependency + " is unavailable: " + textfmt.ErrorText(e.Err)
}
func (e *DependencyError) Unwrap() error { return e.Err }

// Unavailable wraps err to state that a dependency, such as "payments", is down. The worker does
// not dead-letter the message, however long the outage lasts. One waiting message at a time probes
// the dependency, and the others are retried when it succeeds. Other messages keep flowing.
//
// Give each endpoint its own name, because a recovery retries every message that waits under that
// name. A deferred message that fails again after a recovery normally keeps its lock from then on,
// so restarts cost it deliveries.
//
// A message that outlives its time to live keeps waiting under its lock. A worker that stops then
// dead-letters it, because Service Bus would not deliver it again.
//
// Service Bus still applies its own limits. The message expires if its lock is lost that late. A
// restart of the worker that has it locked spends one of its deliveries. After the last, the tenth
// by default, Service Bus dead-letters it as MaxDeliveryCountExceeded. [EventDeliveriesLow] warns
// of that from half the deliveries on. To outlast more restarts, raise the entity's limit together
// with [Config.MaxDeliveryCount], or set [RetryConfig.Defer], with which most waiting messages are
// not locked. In a session a restart spends nothing.
//
// A claim that the failure leaves in doubt is dead-lettered too: see [ClaimConfig]. After a fallback
// to another step, the wait is limited to [RetryConfig.Spread]: see [Once].
//
// Unavailable returns nil if err is nil.
//
// # A dependency that hangs
//
// Calls that hang can occupy every slot until the first of them time out. From then on, the worker
// keeps room for messages of another route, or without a [Router] of another subject. A healthy
// message still waits in these cases, most of which a short timeout on the call relieves:
//
//   - It is queued behind new messages that hang, and has the same route or subject.
//   - [Config.Concurrency] is 1.
//   - A run that hangs is in the same partition. The wait lasts up to five seconds, or for the
//     whole run in PostgreSQL or under a claim without [Once].
//   - [RetryConfig.MaxLocked] messages are waiting, which [RetryConfig.Defer] avoids.
//   - It is deferred, and falls due behind hundreds of deferred messages that hang.
func Unavailable(dependency string, err error) error {
	if err == nil {
		return nil
	}
	return &DependencyError{Dependency: dependency, Err: err}
}

// PropertyRetry is the application property orderworker-retry, which holds the retry state of a
// failed message. Read it with [RetryOf].
const PropertyRetry = consumer.PropertyRetry

// A Retry describes a message that is waiting for another attempt.
type Retry struct {
	SequenceNumber int64  `json:"sequenceNumber"`
	MessageID      string `json:"messageId,omitempty"`
	// Due is the time of the next attempt. The end of an outage brings it forward.
	Due          time.Time `json:"due,omitzero"`
	FirstFailure time.Time `json:"firstFailure"`
	// Cause is the name of the last [Cause], and Detail the start of its error text.
	Cause  string `json:"cause"`
	Detail string `json:"detail,omitempty"`
	// Route is the message type, if the handler is a [Router].
	Route string `json:"route,omitempty"`
	// Dependency is the name that the handler passed to [Unavailable]. With the cause
	// "handler_outage", it names a paused step: see [AtMostOnce].
	Dependency string `json:"dependency,omitempty"`
}

// RetryOf is for the operator commands. It returns the retry state in a message's application
// properties, and false if there is none. It leaves MessageID empty. Due is current only if the
// message is deferred.
func RetryOf(sequenceNumber int64, properties map[string]any) (Retry, bool) {
	n, ok := waitlist.ParseNote(sequenceNumber, properties[PropertyRetry])
	return newRetry(n, ""), ok
}

func newRetry(n waitlist.Note, messageID string) Retry {
	return Retry{
		SequenceNumber: n.Sequence,
		MessageID:      messageID,
		Due:            n.Due,
		FirstFailure:   n.FirstFailure,
		Cause:          n.Cause,
		Detail:         n.Detail,
		Route:          n.Route,
		Dependency:     n.Dependency,
	}
}

// RetryDeferred is for the operator commands. It makes a message that a worker deferred due now.
// Running workers pick it up with their next scan. Changing the due time spends a delivery, so
// RetryDeferred fails unless two more would remain under maxDeliveryCount, the entity's limit.
func RetryDeferred(ctx context.Context, r *azservicebus.Receiver, sequenceNumber int64, maxDeliveryCount int) error {
	return consumer.RetryDeferred(ctx, r, sequenceNumber, maxDeliveryCount)
}

// Retries returns the messages that wait under this worker's locks, and the deferred messages that
// it knows of, in sequence order.
func (w *Worker) Retries() []Retry {
	waiting := w.consumer.Waiting()
	all := make([]Retry, len(waiting))
	for i, m := range waiting {
		all[i] = newRetry(m.Note, m.ID)
	}
	return all
}

// RetryNow immediately retries the given messages, or all [Worker.Retries] if none are given. It
// returns how many were waiting. The attempt counts like one that was due. Of the messages that wait
// for a paused step, one is retried as a probe: see [AtMostOnce].
func (w *Worker) RetryNow(sequenceNumbers ...int64) int { return w.consumer.Wake(sequenceNumbers...) }
