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
	"github.com/orderworker/orderworker/worker/app/apptest"
)

// billing describes the container that the other services own.
func billing(o *testenv.Options) {
	o.ContainerSpec = &cosmosdb.ContainerSpec{
		ID:           "billing",
		PartitionKey: []string{"/tenantId", "/customerId"},
		DefaultTTL:   30 * 24 * 60 * 60,
		UniqueKeys:   [][]string{{"/number"}},
	}
}

func stored(number string, customer int, status string) string {
	const invoice = `{"id":%q,"number":%[1]q,"tenantId":"TENANT#a","customerId":%d,"kind":"invoice","status":%q}`
	return fmt.Sprintf(invoice, number, customer, status)
}

func TestInvoices_CancelsOpenOnesOfOneCustomer(t *testing.T) {
	t.Chdir(t.TempDir()) // discard writes an archive file

	apptest.TestWith(t, program, billing, func(t *testing.T, s *apptest.Service) {
		require.Contains(t, s.Run("check"), "/number")
		s.Given(stored("INV 1", 42, "Open"), stored("INV 2", 42, "Paid"), stored("INV 3", 43, "Open"))

		m := apptest.Message{ID: "m1", Body: `{"customerId":42}`, Properties: map[string]any{"tenant": "a"}}
		s.WhenMessage(m).ThenCommitted()
		s.WhenMessage(m).ThenDuplicate()

		s.ThenDocument("INV 1", `{"status":"Cancelled"}`)
		s.ThenDocument("INV 2", `{"status":"Paid"}`)
		s.ThenDocument("INV 3", `{"status":"Open"}`)
		require.Contains(t, s.Run("get", "m1", "--partition-value", `["TENANT#a",42]`), "m1")

		s.When("no-tenant", "", `{"customerId":42}`).ThenDeadLettered("MissingPartition")
		s.Run("deadletter", "discard", "3", "--reason", "test", "--accept-warning")
		require.Contains(t, s.Run("deadletter", "log"), "no-tenant")
	}, "COSMOS_CONTAINER=billing")
}

// Only the worker gets the flag, which needs apptest.Start.
func TestInvoices_CommandsTakePartitionFromManifest(t *testing.T) {
	configured := program
	configured.Partition = admission.PartitionSource{}

	env := apptest.Start(t, billing)
	env.Put(stored("INV 1", 42, "Open"))
	env.Work(configured, "--partition", "string:property:tenant,number:body:/customerId")
	env.SendMessages(&azservicebus.Message{
		MessageID:             new("m1"),
		Body:                  []byte(`{"customerId":42}`),
		ApplicationProperties: map[string]any{"tenant": "TENANT#a"},
	})
	env.WaitUntilSettled(time.Minute)

	var got struct{ Status string }
	env.Document("INV 1", &got)
	require.Equal(t, "Cancelled", got.Status)
	require.Contains(t, env.Run(configured, "get", "m1", "--partition-value", `["TENANT#a",42]`), "m1")
}
