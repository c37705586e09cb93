// Command announce stores orders, and for each sends an event to a topic and a command to a queue.
// The messages are committed with the order.
package main

import (
	"context"
	"errors"
	"time"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
)

var program = app.Program{
	Name:         "announce",
	Summary:      "Store orders, announce them and reserve stock",
	Handler:      worker.Typed(accept),
	Types:        []string{"order"},
	Destinations: []string{"order-events", "stock"},
}

func main() { app.Main(program) }

// order holds the fields that this program reads.
type order struct {
	SKU      string `json:"sku"`
	Quantity int    `json:"quantity"`
	// HoldMinutes, if set, limits how long stock stays reserved for an unpaid order.
	HoldMinutes uint16 `json:"holdMinutes,omitempty"`
}

// accept stores and announces an order. Keep the subjects stable: receivers detect duplicates by
// the MessageIds derived from them.
func accept(_ context.Context, m worker.Message, o order) (worker.Effects, error) {
	if o.SKU == "" || o.Quantity < 1 {
		return worker.Effects{}, worker.Reject("InvalidOrder",
			errors.New("an order has a sku and a quantity of at least 1"))
	}

	effects := worker.Create(worker.Document{Type: "order", Content: m.Body}).Send(
		worker.JSONMessage("order-events", "OrderAccepted", o),
		worker.JSONMessage("stock", "ReserveStock", o),
	)

	if o.HoldMinutes > 0 {
		release := worker.JSONMessage("stock", "ReleaseUnlessPaid", o)
		release.ScheduledAt = m.EnqueuedAt.Add(time.Duration(o.HoldMinutes) * time.Minute)
		effects = effects.Send(release)
	}
	if m.ReplyTo != "" { // a request that is repeated within the hour gets the same reply
		effects = effects.Send(worker.Reply(m, []byte(`{"accepted":true}`))).ReplayReply(time.Hour)
	}
	return effects, nil
}
