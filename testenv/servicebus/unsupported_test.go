package servicebus_test

import (
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	goamqp "github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
)

func TestAttach_ReportsUnsupportedFeature(t *testing.T) {
	for name, tt := range map[string]struct {
		request func(t *testing.T, w *env) error
		want    string
	}{
		"the transfer dead-letter queue": {want: "transfer dead-letter", request: func(t *testing.T, w *env) error {
			_, err := receiverOf(t, w.client, &azservicebus.ReceiverOptions{
				SubQueue: azservicebus.SubQueueTransfer,
			}).ReceiveMessages(within(t, time.Minute), 1, nil)
			return err
		}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, servicebus.Options{}, func(t *testing.T, w *env) {
				begin := time.Now()
				err := tt.request(t, w)
				require.ErrorContains(t, err, "does not implement "+tt.want)
				require.Less(t, time.Since(begin), time.Second, "the client must not try again")
				require.Len(t, w.Refusals(), 1)
				require.Contains(t, w.Refusals()[0], tt.want)
				require.Equal(t, 1, w.history.Count(func(e history.Event) bool { return e.Op == history.Refused }))
			})
		})
	}
}

func TestSend_RejectsDeadLetterQueue(t *testing.T) {
	bubble(t, servicebus.Options{}, func(t *testing.T, w *env) {
		s, err := w.client.NewSender(dlq, nil)
		require.NoError(t, err)
		err = s.SendMessage(within(t, time.Minute), message("m1", "{}"), nil)
		var e *goamqp.Error
		require.ErrorAs(t, err, &e)
		require.Equal(t, goamqp.ErrCondNotAllowed, e.Condition)
		require.Empty(t, w.Refusals(), "Azure also rejects this")
	})
}

func TestManagement_RejectsInvalidRequests(t *testing.T) {
	bubble(t, servicebus.Options{}, func(t *testing.T, w *env) {
		c := w.raw()
		status, _ := c.call("orders/$management", map[string]any{
			"operation": "com.microsoft:get-rules",
		}, map[string]any{"top": int32(1)})
		require.Equal(t, int32(501), status)
		require.Equal(t, []string{"management operation com.microsoft:get-rules"}, w.Refusals())

		for op, body := range map[string]map[string]any{
			"renew-lock":                 {"lock-tokens": "x"},
			"peek-message":               {"message-count": int32(0)},
			"receive-by-sequence-number": {"x": 1},
			"schedule-message":           {"messages": []any{map[string]any{"message": []byte{1}}}},
			"cancel-scheduled-message":   {"x": 1},
			"update-disposition":         {"disposition-status": "gone", "lock-tokens": []goamqp.UUID{{1}}},
		} {
			status, description := c.call("orders/$management",
				map[string]any{"operation": "com.microsoft:" + op}, body)
			require.Equal(t, int32(400), status, "%s: %s", op, description)
		}

		require.Len(t, w.Refusals(), 1)
	})
}
