package main

import (
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker/app/apptest"
)

func TestMain(m *testing.M) { apptest.Main(m, program) }

const entities = `{"UserConfig":{"Namespaces":[{"Name":"sbemulatorns",
	"Queues":[{"Name":"orders"},{"Name":"stock"},{"Name":"replies"}],
	"Topics":[{"Name":"order-events","Subscriptions":[{"Name":"audit"}]}]}]}}`

const audit = "order-events/Subscriptions/audit"

// newShop starts an environment with the destinations. Short locks speed up redelivery after a
// kill.
func newShop(t *testing.T) *apptest.Env {
	t.Helper()
	return apptest.Start(t, func(o *testenv.Options) {
		o.Config = strings.NewReader(entities)
		o.Queue = "orders"
		o.Adjust = func(q *servicebus.Queue) { q.LockDuration = 5 * time.Second }
	}, "WORKER_DESTINATIONS=replies", "WORKER_OUTBOX_EVERY=1s", "WORKER_OUTBOX_AFTER=10s")
}

// messageIDs returns the IDs of an entity's messages, without consecutive duplicates.
func messageIDs(t *testing.T, env *apptest.Env, entity string) []string {
	t.Helper()
	all, err := env.Services.Broker.Messages(entity)
	require.NoError(t, err)

	var ids []string
	for _, m := range all {
		if len(ids) == 0 || ids[len(ids)-1] != m.Key {
			ids = append(ids, m.Key)
		}
	}
	return ids
}

func waitFor(t *testing.T, condition func() bool) {
	t.Helper()
	require.Eventually(t, condition, time.Minute, 20*time.Millisecond)
}

func TestAnnounce_ReplaysReply(t *testing.T) {
	t.Parallel()

	env := newShop(t)
	env.Work(program)
	id, to := "o-1", "replies"
	for range 2 {
		env.SendMessages(&azservicebus.Message{
			MessageID: &id,
			ReplyTo:   &to,
			Body:      []byte(`{"sku":"chair","quantity":4}`),
		})
	}

	waitFor(t, func() bool {
		all, err := env.Services.Broker.Messages("replies")
		return err == nil && len(all) == 2
	})

	require.Equal(t, []string{"o-1~part.reply"}, messageIDs(t, env, "replies"), "both replies have the same ID")
	waitFor(t, func() bool {
		return strings.Contains(env.Run(program, "outbox", "show", "o-1"), "kept to answer a repeated request")
	})
}

func TestAnnounce_SurvivesKill(t *testing.T) {
	t.Parallel()

	for name, rule := range map[string]func(kill func()) *fault.Rule{
		"after the commit": func(kill func()) *fault.Rule {
			return fault.On(history.ExecuteBatch).After(fault.Call(kill))
		},
		"before the second send": func(kill func()) *fault.Rule {
			return fault.On(history.Send).Entity("stock").Before(fault.Action{Kind: fault.Drop, Do: kill})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			env := newShop(t)
			victim := env.Spawn()
			env.Services.Faults.Add(rule(victim.Kill))
			env.Send("o-1", `{"sku":"chair","quantity":4}`)
			<-victim.Done()
			env.Work(program)
			env.WaitUntilSettled(time.Minute)

			require.Equal(t, []string{"o-1~part.OrderAccepted"}, messageIDs(t, env, audit))
			require.Equal(t, []string{"o-1~part.ReserveStock"}, messageIDs(t, env, "stock"))
		})
	}
}

func TestAnnounce_OperatorSendsOutbox(t *testing.T) {
	t.Parallel()

	env := newShop(t)
	require.NoError(t, env.Services.Broker.SetStatus("stock", servicebus.Disabled))
	w := env.Work(program)
	env.Send("o-1", `{"sku":"chair","quantity":4}`)
	env.WaitUntilSettled(time.Minute)
	w.Stop()
	require.Empty(t, env.DeadLetters())

	waitFor(t, func() bool { return strings.Contains(env.Run(program, "outbox", "list"), "disabled") })
	require.Regexp(t, `o-1 +o-1 +1 +stock`, env.Run(program, "outbox", "list"))
	require.Contains(t, env.Run(program, "outbox", "list", "-o", "json"), `"to": "stock"`)
	require.Contains(t, env.Run(program, "outbox", "show", "o-1"), `quantity`)
	require.Contains(t, env.Run(program, "outbox", "send"), "Nothing was done: 1 would be sent")

	require.NoError(t, env.Services.Broker.SetStatus("stock", servicebus.Active))
	require.Contains(t, env.Run(program, "outbox", "send", "--execute", "--reason", "ticket 4711"), "1 sent")
	require.Equal(t, []string{"o-1~part.ReserveStock"}, messageIDs(t, env, "stock"))

	waitFor(t, func() bool { return strings.Contains(env.Run(program, "outbox", "list"), "No messages are waiting") })
	require.Regexp(t, `send-outbox.*o-.*ticket 4711`, env.Run(program, "deadletter", "log"))
}
