// Command shop consumes an orders queue and a payments queue in one process, with separate
// handlers. To try it, start "go run ./cmd/devenv --config docs/examples/shop/queues.json", paste its
// settings into a second terminal, and run:
//
//	export SHOP_PAYMENTS_SERVICEBUS_QUEUE=payments SHOP_PAYMENTS_WORKER_CONSUMER=payments
//	go run ./docs/examples/shop run &
//	echo '{"message_id":"1042","body":{"amount":40}}' | go run ./docs/examples/shop send --source shop-payments
package main

import (
	"context"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
)

func main() { app.Main(program()) }

func program() app.Program {
	return app.Program{Name: "shop", Summary: "Store orders and payments", Sources: []app.Program{
		{Name: "shop-orders", Handler: stored("order"), Types: []string{"order"}},
		{Name: "shop-payments", Handler: stored("payment"), Types: []string{"payment"}},
	}}
}

func stored(kind string) worker.Handler {
	return worker.HandlerFunc(func(_ context.Context, m worker.Message) (worker.Effects, error) {
		return worker.Create(worker.Document{Type: kind, Content: m.Body}), nil
	})
}
