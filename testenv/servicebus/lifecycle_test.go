package servicebus_test

import (
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/servicebus"
)

func onlyQueue(q servicebus.Queue) servicebus.Options {
	q.Name = "orders"
	q.DeadLetteringOnMessageExpiration = true
	return servicebus.Options{Config: servicebus.Config{Queues: []servicebus.Queue{q}}}
}

func TestDefer_LastDeliveryDeadLetters(t *testing.T) {
	bubble(t, onlyQueue(servicebus.Queue{MaxDeliveryCount: 1}), func(t *testing.T, w *env) {
		w.send(message("m", "1"))
		r := w.receiver()

		require.NoError(t, r.DeferMessage(within(t, time.Minute), take(t, r, 1)[0], nil))
		require.Equal(t, "MaxDeliveryCountExceeded", *take(t, w.deadLetterReceiver(), 1)[0].DeadLetterReason)
	})
}

func TestDefer_ExpiresOnlyWhenReceived(t *testing.T) {
	bubble(t, onlyQueue(servicebus.Queue{}), func(t *testing.T, w *env) {
		short := message("m", "1")
		short.TimeToLive = new(time.Second)
		w.send(short)
		r := w.receiver()
		m := take(t, r, 1)[0]
		require.NoError(t, r.DeferMessage(within(t, time.Minute), m, nil))

		time.Sleep(time.Minute)
		require.Equal(t, 1, w.counts().Deferred)

		_, err := r.ReceiveDeferredMessages(within(t, time.Minute), []int64{*m.SequenceNumber}, nil)
		requireCode(t, azservicebus.CodeNotFound, err)
		require.Equal(t, 1, w.counts().DeadLettered)
	})
}

func TestExpiry_TakesWholeSession(t *testing.T) {
	bubble(t, onlyQueue(servicebus.Queue{RequiresSession: true}), func(t *testing.T, w *env) {
		w.send(
			&azservicebus.Message{SessionID: new("a"), TimeToLive: new(time.Second)},
			&azservicebus.Message{SessionID: new("a")},
			&azservicebus.Message{SessionID: new("b")},
		)

		time.Sleep(time.Minute)
		require.Equal(t, 2, w.counts().DeadLettered)
		require.Equal(t, 1, w.counts().Active)
	})
}
