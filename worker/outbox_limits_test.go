package worker_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
)

func orderSending(messages ...worker.Outgoing) worker.HandlerFunc {
	return func(_ context.Context, m worker.Message) (worker.Effects, error) {
		return worker.Create(worker.Document{Type: "order", Content: m.Body}).Send(messages...), nil
	}
}

func TestOutbox_SendsMessageThatFitsOnlyAlone(t *testing.T) {
	t.Parallel()

	for name, tt := range map[string]struct{ limit, property, body int }{
		"properties repeated in the batch envelope": {256 << 10, 20_000, 230_000},
		"above the Premium batch limit":             {2 << 20, 1, 1_100_000},
	} {
		t.Run(name, func(t *testing.T) {
			queues := []servicebus.Queue{{}, {Name: "stock", MaxMessageSize: tt.limit}}
			bubbleWith(t, servicebus.Options{Config: servicebus.Config{Queues: queues}}, func(e *env) {
				e.handler = orderSending(
					worker.Outgoing{
						Name:       "large",
						To:         "stock",
						Properties: map[string]any{"p": strings.Repeat("x", tt.property)},
						Body:       []byte(strings.Repeat("x", tt.body)),
					},
					worker.Outgoing{Name: "small", To: "stock"},
				)

				c := sending(e)
				c.Outbox.MaxMessageBytes = tt.limit

				w := e.start(c)
				e.send("1", `{}`)
				e.await(time.Minute, "drained", e.drained)
				require.Equal(e, []string{"1~part.large", "1~part.small"}, e.arrivedAt("stock"))
				e.stop(w)
			})
		})
	}
}

func TestOutbox_RejectsUnsupportedPropertiesBeforeCommit(t *testing.T) {
	t.Parallel()

	for _, value := range []any{
		[]byte("a"), []string{"a"}, []any{}, map[string]any{"a": 1}, strings.Repeat("x", 40_000),
	} {
		outboxBubble(t, func(e *env) {
			h := orderSending(worker.Outgoing{Name: "x", To: "stock", Properties: map[string]any{"odd": value}})
			p, err := worker.NewPipeline(sending(e), e.mem, h)
			require.NoError(e, err)

			r := p.Process(e.Context(), received("1", `{}`))
			require.Equal(e, worker.CauseInvalidEffects, r.Cause, "%T", value)
			require.Contains(e, r.Detail, `property "odd"`)
			require.Zero(e, e.mem.Len())
		})
	}
}

func TestReplayReply_DoesNotResendCommands(t *testing.T) {
	t.Parallel()

	for _, name := range []string{"reply", "renamed"} {
		outboxBubble(t, func(e *env) {
			e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
				reply := worker.Reply(m, nil)
				reply.Name = name
				effects, err := orderSending(worker.Outgoing{Name: "ship", To: "events"}, reply)(ctx, m)
				return effects.ReplayReply(time.Hour), err
			})

			w := e.start(sending(e))
			for range 3 {
				e.sendAll(&azservicebus.Message{MessageID: new("1"), ReplyTo: new("stock"), Body: []byte(`{}`)})
				time.Sleep(time.Second)
			}

			require.Len(e, e.arrivedAt("stock"), 3)
			require.Len(e, e.arrivedAt(auditPath), 1)
			e.stop(w)
		})
	}
}

func TestReplayReply_WhileAnotherDestinationIsDown(t *testing.T) {
	t.Parallel()

	outboxBubble(t, func(e *env) {
		e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			effects, err := orderSending(worker.Outgoing{Name: "ship", To: "stock"}, worker.Reply(m, nil))(ctx, m)
			return effects.ReplayReply(time.Hour), err
		})

		w := e.start(sending(e))
		require.NoError(e, e.broker.SetStatus("stock", servicebus.Disabled))
		for range 3 {
			e.sendAll(&azservicebus.Message{MessageID: new("1"), ReplyTo: new("events"), Body: []byte(`{}`)})
			time.Sleep(time.Minute)
		}
		require.Len(e, e.arrivedAt(auditPath), 3)

		require.NoError(e, e.broker.SetStatus("stock", servicebus.Active))
		time.Sleep(10 * time.Minute)
		require.Len(e, e.arrivedAt("stock"), 1)
		require.Len(e, e.arrivedAt(auditPath), 3, "the relay does not replay")
		e.stop(w)
	})
}
