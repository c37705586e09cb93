// Command orders stores each order once. Copy this directory to start a worker of your own.
package main

import (
	"context"
	"errors"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/identity"
)

type order struct {
	OrderID    string `json:"orderId"`
	TotalCents int64  `json:"totalCents"`
}

// documentID is the order number, so a lookup shows the order. Characters such as / are escaped.
func (o order) documentID() string { return identity.Text(o.OrderID).DocumentID() }

func handle(ctx context.Context, m worker.Message, o order) (worker.Effects, error) {
	if o.OrderID == "" || o.TotalCents <= 0 {
		return worker.Effects{}, worker.Reject("InvalidOrder", errors.New("orderId and totalCents are required"))
	}

	doc, err := worker.Load[order](ctx, m, o.documentID())
	if err != nil {
		return worker.Effects{}, err
	}
	if doc.Exists { // keep the first order as it is, and note that for support
		return worker.Effects{Outcome: []byte(`{"result":"OrderExists"}`)}, nil
	}

	doc.Value = o
	return worker.Apply(doc.Save()), nil
}

var program = app.Program{
	Name:      "orders",
	Handler:   worker.Typed(handle),
	Changes:   true,
	Partition: admission.MustParsePartitionSource("string:body:/orderId"),
	Defaults:  map[string]string{"WORKER_KEEP_BODIES": "true"}, // so that a conflict shows its difference
}

func main() { app.Main(program) }
