package consumer

import (
	"context"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/worker/internal/policy"
	"github.com/orderworker/orderworker/worker/internal/receiver"
	"github.com/orderworker/orderworker/worker/internal/supervise"
)

// forcedSettleTimeout limits all attempts to settle a message after a forced stop.
const forcedSettleTimeout = 2 * time.Second

// A Settlement is the known outcome of settling a message.
type Settlement int

const (
	// Unconfirmed means that the settlement may or may not have taken effect.
	Unconfirmed Settlement = iota
	// Confirmed means that the broker confirmed it.
	Confirmed
	// LockLost means that it did not happen, because the lock was lost.
	LockLost
)

// A Note is what a settlement attaches to a message. Only a dead letter has a reason and
// description.
type Note struct {
	Reason      string
	Description string
	Properties  map[string]any
}

// Bare returns a minimal note, for use when the full one may be too large for the broker.
func (n Note) Bare() Note { return Note{Reason: n.Reason} }

// settleTime returns the time limit for a settlement: the remaining lock time, or less after a
// forced stop.
func (c *Consumer) settleTime(e *expiry) time.Duration {
	left := e.left()
	if supervise.Closed(c.forceStop) {
		left = min(left, forcedSettleTimeout)
	}
	return left
}

// settleOnce makes the broker call for an action, without retries.
func settleOnce(
	ctx context.Context,
	l *receiver.Link,
	m *azservicebus.ReceivedMessage,
	action policy.Action,
	note Note,
	timeout time.Duration,
) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	return l.Call(ctx, supervise.Grace, func(ctx context.Context, c receiver.Client) error {
		switch action {
		case policy.Complete:
			return c.CompleteMessage(ctx, m, nil)
		case policy.DeadLetter:
			return c.DeadLetterMessage(ctx, m, &azservicebus.DeadLetterOptions{
				Reason:             &note.Reason,
				ErrorDescription:   &note.Description,
				PropertiesToModify: note.Properties,
			})
		case policy.Defer:
			deferring, ok := c.(Deferrer)
			if !ok {
				return errCannotDefer
			}
			options := &azservicebus.DeferMessageOptions{PropertiesToModify: note.Properties}
			return deferring.DeferMessage(ctx, m, options)
		default:
			return c.AbandonMessage(ctx, m, &azservicebus.AbandonMessageOptions{PropertiesToModify: note.Properties})
		}
	})
}
