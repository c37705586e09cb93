package worker_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
)

// Covers each kind of outage and each detach condition that the SDK treats as fatal.
func TestSender_RecoversFromDetach(t *testing.T) {
	t.Parallel()

	faults := destinationFaults
	for _, condition := range []string{
		"amqp:not-found", "amqp:link:message-size-exceeded", "com.microsoft:message-lock-lost", "amqp:internal-error",
	} {
		faults = append(faults, destinationFault{condition, func(e *env) {
			detached, err := e.broker.Detach("stock", servicebus.Senders, condition)
			require.NoError(e, err)
			require.Positive(e, detached)
		}, func(*env) {}})
	}

	for _, tt := range faults {
		t.Run(tt.name, func(t *testing.T) {
			outboxBubble(t, func(e *env) {
				w := e.start(sending(e))
				e.send("before", `{}`)
				e.await(time.Minute, "drained", e.drained)
				tt.begin(e)
				e.send("meanwhile", `{}`)
				e.await(time.Minute, "drained", e.drained)
				tt.end(e)
				e.await(5*time.Minute, "all sent", func() bool { return len(unique(e.arrivedAt("stock"))) == 4 })
				e.stop(w)
			})
		})
	}
}

// The destination is down at first, so the ID must survive storage.
func TestReply_KeepsTypedCorrelationID(t *testing.T) {
	t.Parallel()

	for _, id := range []any{uint64(42), []byte{0, 0xff}, amqp.UUID{1, 2, 3}} {
		outboxBubble(t, func(e *env) {
			e.ignored = func(string) bool { return true } // the history cannot map non-string IDs to documents
			e.handler = worker.HandlerFunc(func(_ context.Context, m worker.Message) (worker.Effects, error) {
				return worker.Create(worker.Document{Type: "order", Content: m.Body}).Send(worker.Reply(m, nil)), nil
			})

			w := e.start(sending(e))
			c, err := e.client()
			require.NoError(e, err)

			s, err := c.NewSender("orders", nil)
			require.NoError(e, err)
			to := "stock"
			require.NoError(e, e.broker.SetStatus(to, servicebus.Disabled))

			require.NoError(e, s.SendAMQPAnnotatedMessage(e.Context(), &azservicebus.AMQPAnnotatedMessage{
				Properties: &azservicebus.AMQPAnnotatedMessageProperties{MessageID: id, ReplyTo: &to},
				Body:       azservicebus.AMQPAnnotatedMessageBody{Data: [][]byte{[]byte(`{}`)}},
			},
				nil))

			e.await(time.Minute, "drained", e.drained)
			require.NoError(e, e.broker.SetStatus(to, servicebus.Active))
			e.await(10*time.Minute, "replied", func() bool { return len(e.arrivedAt(to)) == 1 })
			r, err := c.NewReceiverForQueue(to, nil)
			require.NoError(e, err)

			page, err := r.PeekMessages(e.Context(), 1, nil)
			require.NoError(e, err)
			require.EqualValues(e, id, page[0].RawAMQPMessage.Properties.CorrelationID)

			require.NoError(e, c.Close(e.Context()))
			e.stop(w)
		})
	}
}

// The request is repeated while the reply queue is disabled.
func TestReplayReply_SurvivesOutage(t *testing.T) {
	t.Parallel()

	outboxBubble(t, func(e *env) {
		e.handler = worker.HandlerFunc(func(_ context.Context, m worker.Message) (worker.Effects, error) {
			return worker.Create(worker.Document{Type: "order", Content: m.Body}).Send(worker.Reply(m, []byte(`{}`))).
				ReplayReply(time.Hour), nil
		})

		w := e.start(sending(e))
		request := func() {
			id, to := "1", "stock"
			e.sendAll(&azservicebus.Message{MessageID: &id, ReplyTo: &to, Body: []byte(`{}`)})
			e.await(time.Minute, "drained", e.drained)
		}

		request()
		require.NoError(e, e.broker.SetStatus("stock", servicebus.Disabled))
		request()
		require.Len(e, e.arrivedAt("stock"), 1)

		require.NoError(e, e.broker.SetStatus("stock", servicebus.Active))
		time.Sleep(10 * time.Minute)
		require.Len(e, e.arrivedAt("stock"), 2)

		request()
		require.Len(e, e.arrivedAt("stock"), 3, "the reply is retained after it is sent")
		e.stop(w)
	})
}

// The oldest outboxes have a disabled destination, or are rejected by theirs.
func TestRelay_ContinuesPastUnsendable(t *testing.T) {
	t.Parallel()

	o := servicebus.Options{
		Config: servicebus.Config{
			Queues: []servicebus.Queue{{}, {Name: "gone"}, {Name: "sessions", RequiresSession: true}, {Name: "stock"}},
		},
	}

	bubbleWith(t, o, func(e *env) {
		e.handler = worker.HandlerFunc(func(_ context.Context, m worker.Message) (worker.Effects, error) {
			to, _, _ := strings.Cut(m.MessageID, "-")
			return worker.Create(worker.Document{Type: "order", Content: m.Body}).
				Send(worker.Outgoing{Name: "x", To: to}), nil
		})

		c := sending(e)
		c.Outbox.Destinations = []string{"gone", "sessions", "stock"}
		w := e.start(c)
		require.NoError(e, e.broker.SetStatus("gone", servicebus.Disabled))
		require.NoError(e, e.broker.SetStatus("stock", servicebus.Disabled))

		e.sendOrders("gone-", 150)
		e.sendOrders("sessions-", 150)
		e.sendOrders("stock-", 20)
		e.await(5*time.Minute, "drained", e.drained)
		require.Empty(e, e.arrivedAt("stock"))

		require.NoError(e, e.broker.SetStatus("stock", servicebus.Active))
		e.await(5*time.Minute, "the rest is sent", func() bool { return len(e.arrivedAt("stock")) == 20 })
		// The count excludes recently attempted outboxes.
		e.await(20*time.Minute, "all pending messages are reported", func() bool {
			lines := e.logs.lines("outbox_waiting")
			return len(lines) > 0 && lines[len(lines)-1]["messages"] == 300.0
		})
		e.stop(w)
	})
}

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

// forwardingBubble forwards each session message to the same session of the queue "stock". start
// starts a replica.
func forwardingBubble(t *testing.T, test func(e *env, start func() *running)) {
	t.Helper()
	queues := []servicebus.Queue{sessionQueue(), {Name: "stock", RequiresSession: true}}

	bubbleWith(t, servicebus.Options{Config: servicebus.Config{Queues: queues}}, func(e *env) {
		e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			return orderSending(worker.Outgoing{Name: "x", To: "stock", SessionID: m.SessionID})(ctx, m)
		})

		test(e, func() *running {
			c := sessionConfig()
			c.Outbox = sending(e).Outbox
			return e.start(c)
		})
		e.stopAll()
	})
}

func (e *env) requireForwardedInOrder(sessions, n int) {
	e.Helper()
	e.await(5*time.Minute, "drained", e.drained)
	require.Empty(e, e.deadLetters())

	for s := range sessions {
		prefix := fmt.Sprintf("s%d-", s)
		want := make([]string, n)
		for i := range want {
			want[i] = fmt.Sprintf("%s%d~part.x", prefix, i)
		}

		got := slices.DeleteFunc(e.arrivedAt("stock"), func(id string) bool { return !strings.HasPrefix(id, prefix) })
		require.Equal(e, want, slices.Compact(got))
	}
}

func TestSessionOutbox_KeepsOrderThroughOutage(t *testing.T) {
	t.Parallel()

	for _, outage := range destinationFaults {
		for _, duration := range []time.Duration{2 * time.Second, 5 * time.Minute} {
			t.Run(fmt.Sprint(outage.name, " ", duration), func(t *testing.T) {
				forwardingBubble(t, func(e *env, start func() *running) {
					e.faults.Add(fault.On(history.Complete).Always().Before(fault.Wait(time.Second)))
					e.sendSessions(3, 6)
					start()
					start()
					e.await(time.Minute, "first send", func() bool { return len(e.arrivedAt("stock")) > 0 })

					outage.begin(e)
					time.Sleep(duration)
					outage.end(e)

					e.requireForwardedInOrder(3, 6)
				})
			})
		}
	}
}

func TestSessionOutbox_KeepsOrderThroughRestarts(t *testing.T) {
	t.Parallel()

	forwardingBubble(t, func(e *env, start func() *running) {
		require.NoError(e, e.broker.SetStatus("stock", servicebus.Disabled))
		e.sendSessions(6, 4)

		for range 6 { // twelve restarts exceed the delivery limit
			for _, stop := range []func(*running){e.stop, e.kill} {
				w := start()
				time.Sleep(2 * time.Minute)
				stop(w)
			}
		}
		require.Equal(e, 6, e.mem.Len(), "each session stops at its first message, and holds no slot")

		start()
		require.NoError(e, e.broker.SetStatus("stock", servicebus.Active))
		e.requireForwardedInOrder(6, 4)
	})
}

func TestSessionOutbox_AlertsAndResumesAfterDiscard(t *testing.T) {
	t.Parallel()

	forwardingBubble(t, func(e *env, start func() *running) {
		forward := e.handler
		e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			if m.MessageID == "s0-0" {
				m.SessionID = "" // the destination never accepts this
			}
			return forward.Handle(ctx, m)
		})

		e.sendSessions(2, 2)
		start()
		time.Sleep(20 * time.Minute)
		require.Equal(e, []string{"s1-0~part.x", "s1-1~part.x"}, e.arrivedAt("stock"))
		reports := e.seen(worker.EventWaiting)
		require.Greater(e, reports[len(reports)-1].Lag, 15*time.Minute)

		stuck, err := e.mem.Pending(e.Context(), "", "s0-0")
		require.NoError(e, err)
		require.Contains(e, stuck.LastError, "session id")
		require.NoError(e, e.mem.Sent(e.Context(), stuck))

		e.await(time.Minute, "drained", e.drained)
		require.Equal(e, []string{"s0-1~part.x"}, e.arrivedAt("stock")[2:])
	})
}
