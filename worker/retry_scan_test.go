package worker_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
)

// schedule enqueues n messages that are due in a week.
func (e *env) schedule(n int) {
	due := servicebus.Map{
		{Key: servicebus.Symbol("x-opt-scheduled-enqueue-time"), Value: time.Now().Add(7 * 24 * time.Hour)},
	}
	for range n {
		_, err := e.broker.Send("orders", servicebus.Message{
			Annotations: due,
			Properties:  &servicebus.Properties{MessageID: "timeout"},
			BodyKind:    servicebus.BodyData,
			Data:        [][]byte{[]byte(`{}`)},
		})
		require.NoError(e, err)
	}
}

func TestDefer_ScheduledMessagesDoNotDelayRecovery(t *testing.T) {
	t.Parallel()

	for name, tt := range map[string]struct {
		older, newer int // than the deferred message
		within       time.Duration
	}{
		"all older":  {older: 6000, within: 20 * time.Second},
		"all newer":  {newer: 6000, within: 20 * time.Second},
		"most older": {older: 6000, newer: 200, within: 30 * time.Second},
		"most newer": {older: 200, newer: 4000, within: 2 * time.Minute}, // more than a scan's quota
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, servicebus.Queue{}, func(e *env) {
				f := e.failBadWith(worker.RetryAfter(time.Minute, errNoTaxRate))
				e.schedule(tt.older)
				e.enqueue("bad", 1)
				w := e.start(retryConfig(true))
				e.await(time.Minute, "deferred", func() bool { return e.counts().Deferred == 1 })
				e.stop(w)

				e.schedule(tt.newer)
				time.Sleep(5 * time.Minute)
				f.fixed.Store(true)
				e.start(retryConfig(true))
				e.awaitStored(tt.within, 1)
			})
		})
	}
}

// The replica that survives has passed the scheduled messages once, and need not do so again.
func TestDefer_ScheduledMessagesDoNotDelayAdoption(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		f := e.failBadWith(worker.RetryAfter(20*time.Minute, errNoTaxRate))
		e.schedule(1000)
		e.enqueue("bad", 1)
		w := e.start(retryConfig(true))
		e.await(time.Minute, "deferred", func() bool { return e.counts().Deferred == 1 })
		e.stop(w)

		e.schedule(4000)
		e.start(retryConfig(true))
		time.Sleep(10 * time.Minute)

		f.fixed.Store(true)
		client, err := e.client()
		require.NoError(e, err)
		defer client.Close(e.Context())
		r, err := client.NewReceiverForQueue("orders", nil)
		require.NoError(e, err)
		require.NoError(e, worker.RetryDeferred(e.Context(), r, 1001, 10))

		e.awaitStored(50*time.Second, 1)
	})
}

func TestDefer_TurningItOffStrandsNothing(t *testing.T) {
	t.Parallel()

	for name, tt := range map[string]struct {
		err     error
		overlap bool // the replica with deferral stops after the other has started
		busy    bool // the queue is never silent, so the watchdog does not look
	}{
		"outage":          {err: errPayments},
		"RetryAfter":      {err: worker.RetryAfter(5*time.Minute, errNoTaxRate)},
		"busy":            {err: errPayments, busy: true},
		"rolling restart": {err: errPayments, busy: true, overlap: true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, servicebus.Queue{}, func(e *env) {
				f := e.failBadWith(tt.err)
				e.schedule(120)
				e.enqueue("bad", 5)
				old := e.start(retryConfig(true))
				time.Sleep(time.Second)
				if tt.overlap {
					e.start(retryConfig(false))
				}
				time.Sleep(time.Minute)
				e.stop(old)
				require.Positive(e, e.counts().Deferred)

				f.fixed.Store(true)
				if !tt.overlap {
					e.start(retryConfig(false))
				}
				for i := range 40 {
					if tt.busy {
						e.enqueue(fmt.Sprint("noise", i), 1)
					}
					time.Sleep(10 * time.Second)
				}
				require.Equal(e, 5, e.mem.Len())
			})
		})
	}
}

// A partitionedBroker adds a partition ID to the sequence numbers of received messages. A peek
// therefore misses them, as it may on a partitioned entity.
type partitionedBroker struct{ worker.Broker }

func (b partitionedBroker) Open(ctx context.Context) (worker.Receiver, error) {
	r, err := b.Broker.Open(ctx)
	if err != nil {
		return nil, err
	}

	deferring, ok := r.(worker.DeferringReceiver)
	if !ok {
		return nil, fmt.Errorf("%T cannot defer", r)
	}
	return partitionedReceiver{deferring}, nil
}

type partitionedReceiver struct{ worker.DeferringReceiver }

func (r partitionedReceiver) ReceiveMessages(
	ctx context.Context,
	n int,
	o *azservicebus.ReceiveMessagesOptions,
) ([]*azservicebus.ReceivedMessage, error) {
	messages, err := r.DeferringReceiver.ReceiveMessages(ctx, n, o)
	for _, m := range messages {
		*m.SequenceNumber |= 1 << 48
	}
	return messages, err
}

func TestRetry_PartitionedEntityKeepsLocksAndBodies(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		f := e.failBadWith(worker.RetryAfter(5*time.Minute, errNoTaxRate))
		e.send("bad", fmt.Sprintf(`{"text":%q}`, strings.Repeat("x", 8<<10)))
		e.startWithBroker(retryConfig(true), partitionedBroker{worker.NewBroker(e.client, "orders")})

		time.Sleep(4*time.Minute + 50*time.Second)
		require.Zero(e, e.counts().Deferred)
		require.Equal(e, 1, e.counts().Locked)

		f.fixed.Store(true)
		e.awaitStored(time.Minute, 1)
		require.Equal(e, 1, e.maxDeliveries(), "a dropped body would need a redelivery")
	})
}
