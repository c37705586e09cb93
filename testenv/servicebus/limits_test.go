package servicebus_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/servicebus"
)

func TestSend_RejectsUnsupportedProperties(t *testing.T) {
	for name, value := range map[string]any{
		"binary": []byte{1},
		"list":   []any{"a"},
		"array":  []string{"a"},
		"map":    map[string]any{"a": 1},
		"large":  strings.Repeat("x", 32<<10+1),
	} {
		synctest.Test(t, func(t *testing.T) {
			w := start(t, servicebus.Options{})
			sender, err := w.dial().NewSender("orders", nil)
			require.NoError(t, err)

			m := &azservicebus.Message{ApplicationProperties: map[string]any{name: value}}

			require.Error(t, sender.SendMessage(t.Context(), m, nil), name)
			_, err = sender.ScheduleMessages(t.Context(), []*azservicebus.Message{m}, time.Now().Add(time.Hour), nil)
			require.Error(t, err, name)

			m.ApplicationProperties[name] = strings.Repeat("x", 32<<10)
			w.send(m)
			require.Equal(t, 1, w.counts().Active)
		})
	}
}

func TestSend_LimitsPremiumBatchesToOneMegabyte(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, servicebus.Options{MaxMessageSize: 4 << 20})
		sender, err := w.dial().NewSender("orders", nil)
		require.NoError(t, err)
		m := &azservicebus.Message{Body: make([]byte, 1<<20)}
		require.NoError(t, sender.SendMessage(t.Context(), m, nil))

		batch, err := sender.NewMessageBatch(t.Context(), nil)
		require.NoError(t, err)
		require.ErrorIs(t, batch.AddMessage(m, nil), azservicebus.ErrMessageTooLarge, "the link announces the limit")

		batch, err = sender.NewMessageBatch(t.Context(), &azservicebus.MessageBatchOptions{MaxBytes: 4 << 20})
		require.NoError(t, err)
		require.NoError(t, batch.AddMessage(m, nil))
		require.Error(t, sender.SendMessageBatch(t.Context(), batch, nil))
		require.Equal(t, 1, w.counts().Active)
	})
}
