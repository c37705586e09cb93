package workertest_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/workertest"
)

// The worker declares no document types, so the mismatch shows only at commit. The message must
// stay queued until an operator fixes the configuration.
func TestWork_UnsuitableContainerKeepsMessage(t *testing.T) {
	for _, path := range []string{"/id", "/payment", "/ledgerEntry/id"} {
		t.Run(path, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				env := workertest.Start(t, func(o *testenv.Options) { o.PartitionKey = path })
				env.Work(worker.Config{}, worker.HandlerFunc(payment))
				env.Send("pay-1", `{"amount":40,"currency":"EUR"}`)
				time.Sleep(50 * time.Minute) // the message TTL is one hour

				require.Empty(t, env.DeadLetters())
				require.Empty(t, env.Services.Stored())
				waiting, err := env.Services.Broker.Messages(env.Services.Queue.Name)
				require.NoError(t, err)
				require.Len(t, waiting, 1)
				require.Less(t, waiting[0].DeliveryCount, 3)
			})
		})
	}
}
