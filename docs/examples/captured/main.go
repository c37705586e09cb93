// Command captured marks orders as PAID. It patches the order and creates the inbox record in one
// transaction. Run it with WORKER_PARTITION=property:orderId.
package main

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
)

func main() { app.Main(program()) }

func program() app.Program {
	return app.Program{
		Name:    "captured",
		Summary: "Set orders to PAID when their payments are captured",
		Handler: worker.HandlerFunc(captured),
		Changes: true,
	}
}

// payment is the message body. Amount is in cents.
type payment struct {
	PaymentID string `json:"paymentId"`
	Amount    int64  `json:"amount"`
}

// captured patches the order without reading it: the inbox record stops duplicates. If the order
// does not exist yet, the message is retried.
func captured(_ context.Context, m worker.Message) (worker.Effects, error) {
	var p payment
	if err := json.Unmarshal(m.Body, &p); err != nil || p.PaymentID == "" {
		return worker.Effects{}, worker.Reject("InvalidPayment",
			errors.New("a payment has a paymentId and an amount in cents"))
	}
	effects := worker.Apply(worker.Patch(m.Partition,
		worker.Set("/status", "PAID"),
		worker.Add("/history/-", p.PaymentID+" captured"),
		worker.Increment("/paid", p.Amount)))
	effects.Outcome = []byte(`{"status":"PAID"}`)
	return effects, nil
}
