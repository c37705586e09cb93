// Command router handles two of the event types on a queue and ignores the rest. It registers
// orders with a carrier, and stores orders and refunds.
package main

import (
	"context"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
)

func main() { app.Main(program(register)) }

func program(register func(ctx context.Context, order string) error) app.Program {
	return app.Program{
		Name:    "router",
		Summary: "Store orders and refunds",
		Types:   []string{"order", "refund"},
		Handler: worker.Route(worker.ByProperty("type"), map[string]worker.Handler{
			"OrderPlaced":   orders{register},
			"OrderRefunded": worker.HandlerFunc(refund),
		}, worker.IgnoreUnknown),
	}
}

// orders is a handler that calls another system.
type orders struct {
	register func(ctx context.Context, order string) error
}

// Handle implements [worker.Handler]. The worker checks the inbox before handling a redelivery, so
// the carrier is not called again once the order is stored.
func (h orders) Handle(ctx context.Context, m worker.Message) (worker.Effects, error) {
	if err := h.register(ctx, m.MessageID); err != nil {
		return worker.Effects{}, worker.Unavailable("carrier", err)
	}
	return worker.Create(worker.Document{Type: "order", Content: m.Body}), nil
}

func refund(_ context.Context, m worker.Message) (worker.Effects, error) {
	return worker.Create(worker.Document{Type: "refund", Content: m.Body}), nil
}

// register simulates a call to the carrier.
func register(context.Context, string) error { return nil }
