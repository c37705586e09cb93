package app_test

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
)

const twoQueues = `{"UserConfig":{"Namespaces":[{"Name":"sbemulatorns",` +
	`"Queues":[{"Name":"orders"},{"Name":"payments"}]}]}}`

// storing returns a source whose handler waits on hold, then stores the message under a type.
func storing(name, kind string, hold func(context.Context)) app.Program {
	return app.Program{
		Name:  name,
		Types: []string{kind},
		Handler: worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			hold(ctx)
			if strings.Contains(string(m.Body), "poison") {
				return worker.Effects{}, worker.Reject("Poison", context.Canceled)
			}
			return worker.Create(worker.Document{Type: kind, Content: m.Body}), nil
		}),
	}
}

func free(context.Context) {}

func twoSources(orders, payments func(context.Context)) app.Program {
	return app.Program{
		Name:    "shop",
		Sources: []app.Program{storing("shop-orders", "order", orders), storing("shop-payments", "payment", payments)},
	}
}

func startTwoQueues(t *testing.T) *apptest.Env {
	t.Helper()
	return apptest.Start(t, func(o *testenv.Options) { o.Config, o.Queue = strings.NewReader(twoQueues), "orders" },
		"SHOP_PAYMENTS_SERVICEBUS_QUEUE=payments", "SHOP_PAYMENTS_WORKER_CONSUMER=payments")
}

func sendTo(t *testing.T, env *apptest.Env, p app.Program, source, message string) {
	t.Helper()
	code, _, stderr := env.Command(p, message, "send", "--source", source)
	require.Zero(t, code, stderr)
}

func TestSources_ProcessTheSameMessageID(t *testing.T) {
	t.Parallel()
	env, shop := startTwoQueues(t), twoSources(free, free)
	require.Contains(t, env.Run(shop, "check"), "== shop-payments\nchecked container")
	running := env.Work(shop)
	for _, source := range []string{"shop-orders", "shop-payments", "shop-payments"} {
		sendTo(t, env, shop, source, `{"message_id":"42","body":{"n":1}}`)
	}
	require.Eventually(t, func() bool { return len(env.Services.Stored()) == 2 }, time.Minute, 20*time.Millisecond)

	outcomes := running.Stop()
	require.Equal(t, 2, outcomes["created"], outcomes)
	require.Contains(t, env.Run(shop, "get", "42", "--source", "shop-payments", "-o=json"), "shop-payments")
}

func TestSources_DoNotBlockEachOther(t *testing.T) {
	t.Parallel()
	env := startTwoQueues(t)
	shop := twoSources(func(ctx context.Context) { <-ctx.Done() }, free)
	running := env.Work(shop, "--concurrency", "1", "--drain-timeout", "100ms")
	sendTo(t, env, shop, "shop-orders", `{"message_id":"1","body":{"n":1}}`)
	for _, id := range []string{"1", "2", "3"} {
		sendTo(t, env, shop, "shop-payments", `{"message_id":"`+id+`","body":{"n":1}}`)
	}
	require.Eventually(t, func() bool { return len(env.Services.Stored()) == 3 }, time.Minute, 20*time.Millisecond)

	running.Stop()
}

func TestSources_ReviewOnlyTheirDeadLetters(t *testing.T) {
	t.Parallel()
	env, shop := startTwoQueues(t), twoSources(free, free)
	running := env.Work(shop)
	sendTo(t, env, shop, "shop-payments", `{"message_id":"1","body":{"note":"poison"}}`)
	require.Eventually(t, func() bool {
		c, err := env.Services.Broker.Counts("payments")
		return err == nil && c.DeadLettered == 1
	}, time.Minute, 20*time.Millisecond)
	running.Stop()

	code, _, stderr := env.Command(shop, "", "deadletter", "list")
	require.Equal(t, 2, code)
	require.Contains(t, stderr, "select one with --source: shop-orders, shop-payments")
	require.Contains(t, env.Run(shop, "deadletter", "show", "1", "--source", "shop-payments"),
		"shop --source shop-payments deadletter reprocess 1")

	_, stdout, stderr := env.Command(shop, "", "deadletter", "reprocess", "1", "--reason", "try", "--source",
		"shop-orders", "--queue", "payments")
	require.Contains(t, stdout+stderr, "Run:  shop --source shop-payments deadletter reprocess 1")
	require.NotContains(t, stdout, "reprocessed")
	require.Empty(t, env.Services.Stored(), "another source's handler must not process it")
}

func TestHealth_NamesEachSource(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	address := listener.Addr().String()
	require.NoError(t, listener.Close())
	env := startTwoQueues(t)
	env.Work(twoSources(free, free), "--health-address", address)
	var health struct {
		Ready   bool
		Sources map[string]worker.Health
	}
	require.Eventually(t, func() bool {
		reply, err := http.Get("http://" + address + "/readyz")
		if err != nil {
			return false
		}
		defer reply.Body.Close()
		body, err := io.ReadAll(reply.Body)
		return err == nil && json.Unmarshal(body, &health) == nil && reply.StatusCode == http.StatusOK
	}, time.Minute, 20*time.Millisecond)

	require.True(t, health.Ready)
	require.True(t, health.Sources["shop-orders"].Ready && health.Sources["shop-payments"].Ready)
}
