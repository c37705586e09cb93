package main

import (
	"fmt"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
)

func start(t *testing.T) *apptest.Env {
	env := apptest.Start(t, func(o *testenv.Options) {
		o.ContainerSpec = &cosmosdb.ContainerSpec{
			ID:           "billing",
			PartitionKey: []string{"/tenantId", "/customerId"},
			DefaultTTL:   30 * 24 * 60 * 60,
			UniqueKeys:   [][]string{{"/number"}},
		}
	})

	const invoice = `{"id":%q,"number":%[1]q,"tenantId":"TENANT#a","customerId":%d,"kind":"invoice","status":%q}`
	env.Put(fmt.Sprintf(invoice, "INV 1", 42, "Open"))
	env.Put(fmt.Sprintf(invoice, "INV 2", 42, "Paid"))
	env.Put(fmt.Sprintf(invoice, "INV 3", 43, "Open"))

	return env
}

// cancel sends a message twice and checks the invoices and the inbox record.
func cancel(t *testing.T, env *apptest.Env, p app.Program, tenant string) {
	for range 2 {
		env.SendMessages(&azservicebus.Message{
			MessageID:             new("m1"),
			Body:                  []byte(`{"customerId":42}`),
			ApplicationProperties: map[string]any{"tenant": tenant},
		})
	}

	env.WaitUntilSettled(time.Minute)
	require.Empty(t, env.DeadLetters())

	for id, want := range map[string]string{"INV 1": "Cancelled", "INV 2": "Paid", "INV 3": "Open"} {
		var got struct{ Status string }
		env.Document(id, &got)
		require.Equal(t, want, got.Status, id)
	}

	require.Contains(t, env.Run(p, "get", "m1", "--partition-value", `["TENANT#a",42]`), "m1")
}

func TestInvoices_CancelsOpenOnesOfOneCustomer(t *testing.T) {
	t.Chdir(t.TempDir()) // discard writes an archive file

	env := start(t)
	require.Contains(t, env.Run(program, "check"), "/number")

	env.Work(program)
	cancel(t, env, program, "a")

	env.Send("no-tenant", `{"customerId":42}`)
	env.WaitUntilSettled(time.Minute)
	env.Run(program, "deadletter", "discard", "3", "--reason", "test", "--accept-warning")
	require.Contains(t, env.Run(program, "deadletter", "log"), "no-tenant")
}

func TestInvoices_CommandsTakePartitionFromManifest(t *testing.T) {
	configured := program
	configured.Partition = admission.PartitionSource{}

	env := start(t)
	env.Work(configured, "--partition", "string:property:tenant,number:body:/customerId")
	cancel(t, env, configured, "TENANT#a")
}
