// Command announce stores orders, and for each sends an event to a topic and a command to a queue.
// The messages are committed with the order. Run it with WORKER_DESTINATIONS=order-events,stock.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
)

func main() { app.Main(program()) }

func program() app.Program {
	return app.Program{
		Name:    "announce",
		Summary: "Store orders, announce them and reserve stock",
		Handler: worker.HandlerFunc(accept),
		Types:   []string{"order"},
	}
}

// order holds the fields that this program reads.
type order struct {
	SKU      string `json:"sku"`
	Quantity int    `json:"quantity"`
	// HoldMinutes, if set, limits how long stock stays reserved for an unpaid order.
	HoldMinutes uint16 `json:"holdMinutes,omitempty"`
}

// accept stores and announces an order. Keep the message names stable: receivers detect duplicates
// by the MessageIds derived from them.
func accept(_ context.Context, m worker.Message) (worker.Effects, error) {
	var o order
	if err := json.Unmarshal(m.Body, &o); err != nil || o.SKU == "" || o.Quantity < 1 {
		return worker.Effects{}, worker.Reject("InvalidOrder",
			errors.New("an order has a sku and a quantity of at least 1"))
	}

	reserve, err := json.Marshal(o)
	if err != nil {
		return worker.Effects{}, err
	}

	effects := worker.Create(worker.Document{Type: "order", Content: m.Body}).Send(
		worker.Outgoing{
			Name:        "accepted",
			To:          "order-events",
			Subject:     "OrderAccepted",
			ContentType: "application/json",
			Body:        m.Body,
		},
		worker.Outgoing{
			Name:        "reserve",
			To:          "stock",
			Subject:     "ReserveStock",
			ContentType: "application/json",
			Body:        reserve,
		},
	)
	if o.HoldMinutes > 0 {
		effects = effects.Send(worker.Outgoing{
			Name:        "release",
			To:          "stock",
			Subject:     "ReleaseUnlessPaid",
			Body:        reserve,
			ScheduledAt: m.EnqueuedAt.Add(time.Duration(o.HoldMinutes) * time.Minute),
		})
	}
	if m.ReplyTo != "" { // a request that is repeated within the hour gets the same reply
		effects = effects.Send(worker.Reply(m, []byte(`{"accepted":true}`))).ReplayReply(time.Hour)
	}
	return effects, nil
}
