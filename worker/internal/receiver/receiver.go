// Package receiver receives messages from one queue over a supervised connection. [Receiver.Run] is
// the loop. It asks only for as many messages as there is room for, and deals with what the Service
// Bus client does not:
//
//   - A receiver may fall silent without an error. The watchdog peeks at the queue to find out, and
//     replaces it (watchdog.go).
//   - A message that the client cannot decode costs its whole batch a delivery. Messages are then
//     received singly, until Service Bus has dead-lettered it (contact.go).
//   - On a slow connection, locks age in transit. Batches are then made smaller (batch.go).
//   - The client cannot take link credit back. So whenever receiving pauses or stops, the link is
//     closed during a last receive call, which takes the messages in transit (withdraw.go). Only a
//     connection that fails or is too slow leaves messages locked until their locks expire.
package receiver

import (
	"context"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/worker/internal/supervise"
)

// A Client is the subset of a peek-lock [azservicebus.Receiver] used here. It mirrors
// worker.Receiver, which this package must not import.
type Client interface {
	ReceiveMessages(ctx context.Context, maxMessages int,
		o *azservicebus.ReceiveMessagesOptions) ([]*azservicebus.ReceivedMessage, error)
	PeekMessages(ctx context.Context, maxMessages int,
		o *azservicebus.PeekMessagesOptions) ([]*azservicebus.ReceivedMessage, error)
	RenewMessageLock(ctx context.Context, m *azservicebus.ReceivedMessage,
		o *azservicebus.RenewMessageLockOptions) error
	CompleteMessage(ctx context.Context, m *azservicebus.ReceivedMessage, o *azservicebus.CompleteMessageOptions) error
	AbandonMessage(ctx context.Context, m *azservicebus.ReceivedMessage, o *azservicebus.AbandonMessageOptions) error
	DeadLetterMessage(ctx context.Context, m *azservicebus.ReceivedMessage, o *azservicebus.DeadLetterOptions) error
	Close(ctx context.Context) error
}

// Config configures a [Receiver].
type Config struct {
	// Open returns a new client on a dedicated connection. It does no I/O.
	Open func(ctx context.Context) (Client, error)
	// LockDuration is the queue's lock duration, and Concurrency the number of slots.
	LockDuration time.Duration
	Concurrency  int
	// Silence, Stuck and NotReceiving are as in worker.WatchdogConfig. HoldFor returns how long
	// another replica may hold a message in its nth delivery.
	Silence      time.Duration
	Stuck        time.Duration
	NotReceiving time.Duration
	HoldFor      func(delivery uint32) time.Duration
	// Room returns how many more messages may start. Changed returns a channel that is closed when
	// that limit changes, and Freed is signalled when a message finishes.
	Room    func() int
	Changed func() <-chan struct{}
	Freed   <-chan struct{}
	// InFlight returns the number of messages in flight, and Has reports whether a sequence number
	// is among them.
	InFlight func() int
	Has      func(sequence int64) bool
	// Late abandons messages from a receive call that returned too late.
	Late func([]*azservicebus.ReceivedMessage)
	// Register is called whenever the queue has responded, until it returns true. Nothing is
	// received before that. If it returns false, Room must be zero until it is worth calling again.
	Register func(context.Context) bool
	// Peeked is called with every peeked page. It may be nil.
	Peeked func([]*azservicebus.ReceivedMessage)
	// Notify receives every notice. It is called concurrently.
	Notify func(Notice)
	// Pool runs the client calls.
	Pool *supervise.Pool
}

// A Receiver receives from one queue. [Receiver.Run] is called once. All other methods are safe for
// concurrent use.
type Receiver struct {
	config  Config
	batches *batchLimiter
	start   func([]*azservicebus.ReceivedMessage, *Link) // the consumer's receive; Run sets it first

	mu      sync.Mutex
	current *Link // nil once retired; the next call opens another
	closed  bool
	closing []*Link // retired links that may still be closing

	// Only the Run goroutine uses the remaining fields.
	last        *Link // the link of the last receive call
	registered  bool
	singlyUntil time.Time
	peekFailure peekFailure
	peekFirst   bool      // check for an undecodable message before the next receive call
	contacted   time.Time // when the queue last responded
	recheck     bool      // a peek found a message, which may be about to arrive
	silence     silenceState
	depth       cursor // how far beyond the head the watchdog has looked
}

// New returns a receiver that has not been started.
func New(c Config) *Receiver {
	return &Receiver{config: c, batches: newBatchLimiter(c.LockDuration, c.Concurrency)}
}

// Failed records a failure on the management link of l. Consecutive failures replace l.
func (r *Receiver) Failed(l *Link, err error) {
	if l.failures.Add(1) >= maxFailures {
		r.replace(l, ReplacedManagement, err)
	}
}

// LostEarly records that a message received at the given time lost its lock before the first
// renewal.
func (r *Receiver) LostEarly(received time.Time) { r.batches.lost(received, time.Now()) }

// replace retires a broken link. The next call opens another on a new connection.
func (r *Receiver) replace(l *Link, why string, err error) {
	if r.retire(l) {
		r.config.Notify(Notice{Kind: Replaced, Reason: why, Err: err})
	}
}

// Backoff returns the backoff for failed receive calls. The client has none: against a flapping
// broker, a bare loop attaches about 200 times a second.
func Backoff() backoff.Policy {
	return backoff.Policy{Base: 100 * time.Millisecond, Max: 30 * time.Second, Floor: 50 * time.Millisecond}
}

// A NoticeKind identifies the type of a [Notice].
type NoticeKind int

// The kinds of notices.
const (
	// Arrived: messages arrived, so the receiver works.
	Arrived NoticeKind = iota + 1
	// Reachable: the queue is reachable.
	Reachable
	// Unreachable: the broker is unreachable or fails requests. Detail suggests a fix.
	Unreachable
	// Stalled: the queue has messages but none arrives. Detail suggests a fix.
	Stalled
	// NoneWaiting: the queue has no message for this receiver.
	NoneWaiting
	// Replaced: the link was replaced. Reason is set.
	Replaced
	// Panicked: the Service Bus client panicked while decoding a message.
	Panicked
	// Unreadable: the queue is reachable but peeking fails.
	Unreadable
	// LowBandwidth: low bandwidth ages locks in transit, so batches are reduced. Detail gives the
	// lock, size and bandwidth.
	LowBandwidth
)

// A Notice reports a receiver event to the worker.
type Notice struct {
	Kind   NoticeKind
	Reason string
	Detail string
	Err    error
}

// The reasons for replacing a link. They appear in logs and metrics.
const (
	ReplacedLost       = "link_lost"       // the link or connection was lost, which is routine
	ReplacedFailing    = "failing"         // receive calls keep failing
	ReplacedStuck      = "stuck"           // a receive call hung
	ReplacedPanic      = "panic"           // the client panicked
	ReplacedSilent     = "silent"          // the queue has messages but none arrives
	ReplacedManagement = "management_link" // renewals or settlements fail
	ReplacedNoAnswer   = "no_answer"       // peeks fail
)
