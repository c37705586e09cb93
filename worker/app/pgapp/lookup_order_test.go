package pgapp_test

import (
	"context"
	"errors"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
)

func rejectPacked(_ context.Context, m worker.Message) (worker.Effects, error) {
	if m.Subject == "Packed" {
		return worker.Effects{}, worker.Reject("BadRelease", errors.New("the status is unknown"))
	}
	return worker.Effects{Outcome: []byte(`"done"`)}, nil
}

func TestLookup_ShowsABacklogInItsOrder(t *testing.T) {
	t.Parallel()
	settings := []string{"SERVICEBUS_SESSIONS=true", "WORKER_PARTITION=session-id"}

	t.Run("PostgreSQL", func(t *testing.T) {
		f := migrated(t, settings...)
		f.program.Handler = worker.HandlerFunc(rejectPacked)

		require.NotContains(t, lookUpBacklog(f), "incomplete")
		require.Regexp(t, backlogOrder, f.serve().get("/lookup?key=X"))
	})

	t.Run("Cosmos DB", func(t *testing.T) {
		f := &fixture{t: t, program: app.Program{Name: "billing", Handler: worker.HandlerFunc(rejectPacked)}}
		f.program.Changes = true
		f.Env = apptest.Start(t, func(o *testenv.Options) {
			o.Adjust = func(q *servicebus.Queue) { q.RequiresSession = true }
		}, settings...)
		f.Put(`{"id":"X","pk":"X","carrier":"bike"}`)

		require.Regexp(t, `content now .*"carrier":"bike"`, lookUpBacklog(f))
		require.Contains(t, f.Run(f.program, "get", "--partition-value=X", "-o=json"), `"carrier": "bike"`)
	})
}

const backlogOrder = `(?s)X-Paid.*X-Packed.*X-Shipped`

// lookUpBacklog processes three messages that have waited together, and returns their lookup.
func lookUpBacklog(f *fixture) string {
	for _, status := range []string{"Paid", "Packed", "Shipped"} {
		f.SendMessages(&azservicebus.Message{
			MessageID: new("X-" + status), SessionID: new("X"), Subject: &status, Body: []byte(`{}`),
		})
	}
	f.deliver()

	out := f.Run(f.program, "get", "X")
	require.Regexp(f.t, backlogOrder, out)
	require.Regexp(f.t, `(?s)X-Shipped.*X-Packed.*X-Paid`, f.Run(f.program, "get", "X", "--newest-first"))
	return out
}
