package consumer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/worker/internal/policy"
)

// RetryDeferred makes a message that a consumer deferred due now, for any replica's next scan.
func RetryDeferred(ctx context.Context, r *azservicebus.Receiver, sequenceNumber int64, maxDeliveryCount int) error {
	peeked, err := r.PeekMessages(ctx, 1, &azservicebus.PeekMessagesOptions{FromSequenceNumber: &sequenceNumber})
	if err != nil {
		return fmt.Errorf("peek: %w", err)
	}

	m := withSequence(peeked, sequenceNumber)
	note, ok := deferredNote(m)
	switch {
	case m == nil:
		return errors.New("the message is not in the queue")
	case !ok:
		return errors.New("the message was not deferred by a worker")
	case !note.Due.After(time.Now()):
		return nil
	case !(policy.Config{MaxDeliveries: maxDeliveryCount}).TwoDeliveriesLeft(m.DeliveryCount):
		return errors.New("the message has too few deliveries left to change its due time")
	}

	received, err := r.ReceiveDeferredMessages(ctx, []int64{sequenceNumber}, nil)
	if err != nil && !isNotFound(err) {
		return fmt.Errorf("receive: %w", err)
	}
	if len(received) == 0 {
		return errors.New("the message is locked by a replica, or has expired")
	}

	note.Due = time.Now()
	if note.Paused() {
		note.ProbeRequested = note.Due
	}

	options := &azservicebus.DeferMessageOptions{PropertiesToModify: retryProperties(note)}
	if err := r.DeferMessage(ctx, received[0], options); err != nil {
		return fmt.Errorf("defer: %w", err)
	}
	return nil
}
