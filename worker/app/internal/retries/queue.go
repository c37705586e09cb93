package retries

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/body"
	"github.com/orderworker/orderworker/worker"
)

// pageSize is the number of messages per peek.
const pageSize = 100

// A Queue is the [Source] for deferred messages.
type Queue struct {
	// Connect returns a new client, and a function that closes it.
	Connect       func() (*azservicebus.Client, func(), error)
	Name          string
	MaxDeliveries int
	// Timeout bounds one broker operation, including the connection.
	Timeout time.Duration
	// Explain adds advice to a broker error.
	Explain func(error) error
}

func (q Queue) withReceiver(use func(*azservicebus.Receiver) error) (err error) {
	defer func() {
		if recover() != nil { // the SDK panics on dead-letter properties that are not strings
			err = errors.New("the queue holds a message that the Service Bus SDK cannot decode: use --local")
		}
	}()

	client, closeClient, err := q.Connect()
	if err != nil {
		return err
	}
	defer closeClient()

	r, err := client.NewReceiverForQueue(q.Name, nil)
	if err != nil {
		return err
	}

	return use(r)
}

// List implements [Source].
func (q Queue) List(ctx context.Context, limit int) ([]worker.Retry, error) {
	found := []worker.Retry{}
	err := q.withReceiver(func(r *azservicebus.Receiver) error {
		for len(found) < limit {
			ctx, cancel := context.WithTimeout(ctx, q.Timeout)
			page, err := r.PeekMessages(ctx, pageSize, nil)
			cancel()
			if err != nil {
				return q.Explain(err)
			}
			if len(page) == 0 {
				break
			}

			for _, m := range page {
				retry, ok := worker.RetryOf(*m.SequenceNumber, m.ApplicationProperties)
				if ok && m.State == azservicebus.MessageStateDeferred {
					retry.MessageID = body.MessageID(m)
					found = append(found, retry)
				}
			}
		}

		return nil
	})

	return found[:min(len(found), limit)], err
}

// RetryNow implements [Source].
func (q Queue) RetryNow(ctx context.Context, sequences []int64) (Woken, error) {
	selected, err := q.selected(ctx, sequences)
	if err != nil {
		return Woken{}, err
	}

	var woken Woken
	err = q.withReceiver(func(r *azservicebus.Receiver) error {
		var failures []error
		for _, m := range selected {
			// Its step has a probe, so making it due would only spend its deliveries.
			if woken.Paused[m.Dependency] > 0 {
				woken.Messages++
				woken.noteWait(m)
				continue
			}

			ctx, cancel := context.WithTimeout(ctx, q.Timeout)
			err := worker.RetryDeferred(ctx, r, m.SequenceNumber, q.MaxDeliveries)
			interrupted := ctx.Err() != nil
			cancel()

			switch {
			case err == nil:
				woken.Messages++
				woken.noteWait(m)
			case interrupted:
				return q.Explain(err)
			default:
				failures = append(failures, fmt.Errorf("message %d: %w", m.SequenceNumber, err))
			}
		}

		if len(failures) == 0 {
			return nil
		}

		return fmt.Errorf("%w\nA running replica can retry its waiting messages: use --local", errors.Join(failures...))
	})

	return woken, err
}

// selected returns the given messages, or all deferred ones if there are none. One that is not
// waiting has only its sequence number.
func (q Queue) selected(ctx context.Context, sequences []int64) ([]worker.Retry, error) {
	if len(sequences) == 0 {
		return q.List(ctx, math.MaxInt)
	}

	selected := make([]worker.Retry, len(sequences))
	err := q.withReceiver(func(r *azservicebus.Receiver) error {
		for i, sequence := range sequences {
			ctx, cancel := context.WithTimeout(ctx, q.Timeout)
			page, err := r.PeekMessages(ctx, 1, &azservicebus.PeekMessagesOptions{FromSequenceNumber: &sequence})
			cancel()
			if err != nil {
				return q.Explain(err)
			}

			if len(page) > 0 {
				selected[i], _ = worker.RetryOf(sequence, page[0].ApplicationProperties)
			}
			selected[i].SequenceNumber = sequence
		}
		return nil
	})
	return selected, err
}
