package main

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
)

// process runs the program until the queue is empty, and returns the dead-letter reasons in order.
func process(t *testing.T, env *apptest.Env, p app.Program) (reasons []string) {
	t.Helper()
	w := env.Work(p, "--concurrency=1")
	env.WaitUntilSettled(time.Minute)
	w.Stop()

	var stored struct{ Order json.RawMessage }
	env.Document("1", &stored)
	require.JSONEq(t, `{"sku":"chair"}`, string(stored.Order))

	for _, m := range env.DeadLetters() {
		reasons = append(reasons, m.Reason)
	}
	return reasons
}

func TestNServiceBus_NewAssemblyVersionIsDuplicate(t *testing.T) {
	t.Parallel()

	env := apptest.Start(t, nil)
	for i, types := range []any{
		"Shop.OrderPlaced, Shop, Version=1.0.0.0",
		"Shop.OrderPlaced, Shop, Version=1.1.0.0;Shop.IEvent, Shop, Version=1.1.0.0",
		int32(7),
	} {
		env.SendMessages(&azservicebus.Message{
			MessageID: new(fmt.Sprint("transport-", i)),
			Body:      []byte("\ufeff" + `{"sku":"chair"}`),
			ApplicationProperties: map[string]any{
				"NServiceBus.MessageId":            "1",
				"NServiceBus.EnclosedMessageTypes": types,
			},
		})
	}

	require.Equal(t, []string{"UnknownType"}, process(t, env, nServiceBus()))
}

func TestMassTransit_ComparesMessageAndType(t *testing.T) {
	t.Parallel()
	env := apptest.Start(t, nil)
	const placed = "urn:message:Shop:OrderPlaced"
	const envelope = `{"sentTime":"2026-01-01T00:00:0%dZ","messageType":[%q,"` + placed + `"],"message":{"sku":%q}}`

	env.Send("1", fmt.Sprintf(envelope, 1, placed, "chair"))
	env.Send("1", fmt.Sprintf(envelope, 2, placed, "chair"))
	env.SendMessages(&azservicebus.Message{
		MessageID:             new("1"),
		Body:                  []byte(`{"sku":"chair"}`),
		ApplicationProperties: map[string]any{"MT-MessageType": placed},
	})

	env.Send("1", fmt.Sprintf(envelope, 3, placed, "desk"))
	env.Send("1", fmt.Sprintf(envelope, 4, "urn:message:Shop:RushOrderPlaced", "chair"))
	env.Send("2", `{"sku":"chair"}`)

	require.Equal(t, []string{"ContentConflict", "ContentConflict", "InvalidEnvelope"}, process(t, env, massTransit()))
	require.Contains(t, env.Run(massTransit(), "deadletter", "show", "4"), "/sku")
}

func TestXML_ComparesBytes(t *testing.T) {
	t.Parallel()
	env := apptest.Start(t, nil)
	env.Send("1", `<order><sku>chair</sku></order>`)
	env.Send("1", `<order><sku>chair</sku></order>`)
	env.Send("1", `<order><sku>desk</sku></order>`)

	require.Equal(t, []string{"ContentConflict"}, process(t, env, xmlOrders()))
}

func TestRebus_RoutesTypesWithAnAssembly(t *testing.T) {
	t.Parallel()

	env := apptest.Start(t, nil)
	for _, kind := range []string{"Shop.OrderPlaced, Shop", "Shop.OrderPlaced, Shop.Contracts", "Shop.OrderPlaced"} {
		env.SendMessages(&azservicebus.Message{
			Body:                  []byte(`{"sku":"chair"}`),
			ApplicationProperties: map[string]any{"rbs2-msg-id": "1", "rbs2-msg-type": kind},
		})
	}

	w := env.Work(rebus(), "--concurrency=1")
	env.WaitUntilSettled(time.Minute)
	counts := w.Stop()
	require.Equal(t, 1, counts["created"])
	require.Equal(t, 2, counts["duplicate"])
}

func TestMassTransit_EnvelopeConfirmsTheID(t *testing.T) {
	t.Parallel()
	env := apptest.Start(t, nil)
	const envelope = `{"messageId":"3f2504e0-4f89-41d3-9a0c-0305e82c3301",` +
		`"messageType":["urn:message:Shop:OrderPlaced"],"message":{"sku":"chair"}}`

	env.Send("3f2504e04f8941d39a0c0305e82c3301", envelope)
	env.Send("00000000000000000000000000000001", envelope)
	report := env.Run(massTransit(), "check", "--peek=5")
	require.Contains(t, report, "1 message(s) have a MessageId that looks assigned")

	w := env.Work(massTransit())
	env.WaitUntilSettled(time.Minute)
	require.Equal(t, 1, w.Stop()["assigned_ids"])
}

func TestEventGrid_KeyIncludesTheTime(t *testing.T) {
	t.Parallel()
	env := apptest.Start(t, nil)
	env.Send("1", `{"id":"e-7","eventTime":"2026-03-01T10:00:00Z"}`)
	env.Send("2", `{"id":"e-7","eventTime":"2026-03-01T10:00:00Z"}`)
	env.Send("3", `{"id":"e-7","eventTime":"2026-03-02T10:00:00Z"}`)

	w := env.Work(eventGrid(), "--concurrency=1")
	env.WaitUntilSettled(time.Minute)
	counts := w.Stop()
	require.Equal(t, 2, counts["created"])
	require.Equal(t, 1, counts["duplicate"])

	require.Contains(t, env.Run(eventGrid(), "get", `["e-7","2026-03-01T10:00:00Z"]`), "committed")
}
