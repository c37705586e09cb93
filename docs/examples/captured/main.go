// Command captured marks orders as PAID. It patches the order and creates the inbox record in one
// transaction.
package main

import (
	"context"
	"errors"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/app"
)

var program = app.Program{
	Name:      "captured",
	Summary:   "Set orders to PAID when their payments are captured",
	Handler:   worker.Typed(captured),
	Changes:   true,
	Partition: admission.MustParsePartitionSource("property:orderId"),
}

func main() { app.Main(program) }

// payment is the message body. Amount is in cents.
type payment struct {
	PaymentID string `json:"paymentId"`
	Amount    int64  `json:"amount"`
}

// captured patches the order without reading it: the inbox record stops duplicates. If the order
// does not exist yet, the message is retried.
func captured(_ context.Context, m worker.Message, p payment) (worker.Effects, error) {
	if p.PaymentID == "" || p.Amount <= 0 {
		return worker.Effects{}, worker.Reject("InvalidPayment",
			errors.New("a payment has a paymentId and a positive amount in cents"))
	}

	effects := worker.Apply(worker.Patch(m.Partition,
		worker.Set("/status", "PAID"),
		worker.Add("/history/-", p.PaymentID+" captured"),
		worker.Increment("/paid", p.Amount)))
	effects.Outcome = []byte(`{"status":"PAID"}`)
	return effects, nil
}
