package consumer

import (
	"context"
	"errors"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/worker/internal/breaker"
	"github.com/orderworker/orderworker/worker/internal/drain"
	"github.com/orderworker/orderworker/worker/internal/policy"
	"github.com/orderworker/orderworker/worker/internal/waitlist"
)

// The causes with which the consumer cancels the context of a [Job].
var (
	ErrLockLost = errors.New("worker: message lock lost")
	ErrStopping = errors.New("worker: the worker is stopping")
)

// An Engine processes what a consumer receives. It is safe for concurrent use.
type Engine interface {
	// Begin returns the job for a delivery, and the context in which to work on it.
	Begin(ctx context.Context, m *azservicebus.ReceivedMessage, inFlight int) (context.Context, Job)
	// Probe checks the store's health once.
	Probe(ctx context.Context) breaker.Report
	// Register records the consumer in the store. It is called once the broker has confirmed the
	// source, and again after a report with an error. No message is received until it succeeds.
	Register(ctx context.Context) breaker.Report
	// Relay sends the outgoing messages that no job sent, until ctx ends.
	Relay(ctx context.Context)
	// Watch returns the error for which the consumer must stop, or nil when ctx ends.
	Watch(ctx context.Context) error
	// Observe reports an event that concerns no single job.
	Observe(Event)
	// Close is called once, when the consumer has drained.
	Close()
}

// A Job is the engine's work on one delivery. One goroutine uses it at a time, and calls the
// methods roughly in this order.
type Job interface {
	// Admit derives the message's key, partition and content hash, or refuses it. It is called again
	// after Drop. lockedAt is when the message or its session was locked, and thus when every earlier
	// delivery had ended.
	Admit(m *azservicebus.ReceivedMessage, lockedAt time.Time)
	// Recheck says that another delivery may have committed the message, whatever its delivery
	// count shows. The next pass finds out before it runs the handler.
	Recheck()
	// Pass takes the message as far towards its commit as it can without waiting for a retry. It
	// continues where the previous pass ended.
	Pass(ctx context.Context, g Gate)
	// Interrupt records why there is no next pass: a [*NotStarted], or the cause of a context.
	Interrupt(err error)
	// Status returns the result of the latest of these calls. During a pass, only the fields that
	// describe the job rather than its result are current.
	Status() Status

	// Retrying reports that the message waits for another pass.
	Retrying()
	// DeliveriesLow reports that the message waits for an outage, and survives only so many
	// restarts.
	DeliveriesLow(restarts int)
	// Drop forgets the message's content for a long wait. The job must not be Claimed or Hung.
	Drop()

	// Release gives up a claim that the job still holds, once no pass follows.
	Release(ctx context.Context, deadLettered bool)
	// Send sends a committed message's outgoing messages. After an error it may be called again.
	Send(ctx context.Context) error
	// Conclude reports the result, before the message is settled.
	Conclude(ctx context.Context)
	// DeadLetterNote explains the result to an operator.
	DeadLetterNote() Note
	// End reports how the delivery ended.
	End(Ending)
}

// A Gate is how the consumer controls a pass from the inside. The transaction hands it each step
// that calls the store or the handler, or that waits, and the gate applies the slots, the rate
// limit, the circuit breaker and shutdown. An error means that the step may not begin. It is a
// [*NotStarted] or the cause of the context.
type Gate interface {
	// Store runs step, which calls the store and returns what that revealed about its health. The
	// result says whether the circuit breaker, which sees all messages, attributes a failure to the
	// store or to the message.
	Store(ctx context.Context, step func() breaker.Report) (breaker.AtFault, error)
	// Rerun is Store for a step that calls the handler, and so may be slow although the store is
	// not.
	Rerun(ctx context.Context, step func() breaker.Report) (breaker.AtFault, error)
	// Handler runs step, which calls the handler and may use the gate itself.
	Handler(ctx context.Context, step func()) error
	// BeforeRun must be called within Handler, just before each run of a handler or a reconciler.
	BeforeRun(ctx context.Context)
	// Await waits until ready receives, and lets other messages run meanwhile.
	Await(ctx context.Context, ready <-chan struct{}) error
	// Queue is Await for a job whose run has yet to begin. It also ends at the Cutoff.
	Queue(ctx context.Context, ready <-chan struct{}) error
	// Sleep is Await for a duration. It ends as soon as shutdown begins, so that it cannot hold up
	// the drain.
	Sleep(ctx context.Context, d time.Duration) error
	// LikelyToFail reports whether the job will probably fail, and so should let others go first.
	LikelyToFail() bool
	// NewCaller returns the pauses that the next run has to observe before its steps, or nil.
	NewCaller() *waitlist.Caller
	// Drain returns the graceful stop that a run has to observe between its steps, or nil.
	Drain() *drain.Drain
	// Cutoff returns a channel that is closed once shutdown forbids the job to begin a run.
	Cutoff() <-chan struct{}
}

// A NotStarted is the consumer's reason for not starting a job's next step or pass.
type NotStarted struct {
	Cause policy.Cause
	// Reason, Detail and Err are optional, and as in worker.Result.
	Reason string
	Detail string
	Err    error
}

func (d *NotStarted) Error() string { return "worker: step not started: " + d.Cause.String() }

// A Status is the state of a job, as far as the consumer needs it.
type Status struct {
	// Cause is CauseNone until admission, a pass or an interruption has produced a result.
	Cause  policy.Cause
	Detail string
	Err    error
	// RetryAfter is the delay that the handler or the store requested.
	RetryAfter time.Duration
	// Dependency is the name of the dependency that the handler reported as unavailable, that of
	// the pause for which the message waits, or "".
	Dependency string
	// Applied is true if this delivery committed the message, and Recorded if the message is
	// committed and a lookup is certain to find that.
	Applied  bool
	Recorded bool
	// Doubted is true if the message's claim is in doubt and needs an operator, after a failure
	// that a downstream outage may have caused, and that the pause of no step has counted.
	Doubted bool
	// Violation is the kind of constraint on which the pass failed, if any.
	Violation policy.Violation

	// Route is the routed type of the message, or "".
	Route string
	// Runs counts the handler calls.
	Runs int
	// Decided is true if the latest run has returned effects, Ignore or Reject, whether or not that
	// is then committed.
	Decided bool
	// NeedsClaim is true if the message is claimed before its handler runs.
	NeedsClaim bool
	// Claimed is true while the job holds a claim that it must not give up, because that could
	// leave the message in doubt.
	Claimed bool
	// Unanswered is true while a write without a response may still commit the message.
	Unanswered bool
	// Hung is non-nil while a call that ignored its context is running, and closed when it returns.
	Hung <-chan struct{}
}

// An Ending is how a delivery ended.
type Ending struct {
	Action     policy.Action
	Settlement Settlement
	// LockLost is true if the lock has expired.
	LockLost bool
	// Due is when a deferred message is retried.
	Due time.Time
	// InFlight is the number of messages in flight, including this one.
	InFlight int
}
