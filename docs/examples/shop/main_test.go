package main

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/worker/app/apptest"
)

func TestShop_SourcesDeduplicateSeparately(t *testing.T) {
	t.Parallel()

	queues, err := os.Open("queues.json")
	require.NoError(t, err)
	defer queues.Close()

	env := apptest.Start(t, func(o *testenv.Options) {
		o.Config = queues
		o.Queue = "orders"
	},
		"SHOP_PAYMENTS_SERVICEBUS_QUEUE=payments", "SHOP_PAYMENTS_WORKER_CONSUMER=payments")

	running := env.Work(program())
	for _, source := range []string{"shop-orders", "shop-payments"} {
		code, _, stderr := env.Command(program(), `{"message_id":"1042","body":{"amount":40}}`, "send", "--source",
			source)
		require.Zero(t, code, stderr)
	}

	require.Eventually(t, func() bool { return len(env.Services.Stored()) == 2 }, time.Minute, 20*time.Millisecond)
	running.Stop()
	require.Contains(t, env.Run(program(), "get", "1042", "--source", "shop-payments"), "payment")
}
