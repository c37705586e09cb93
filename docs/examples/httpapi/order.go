package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"net/http"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/workerhttp"
)

type order struct {
	OrderID  string `json:"orderId"`
	SKU      string `json:"sku"`
	Quantity int    `json:"quantity"`
}

func placeOrder(_ context.Context, _ worker.Message, o order) (worker.Effects, error) {
	if o.SKU == "" || len(o.SKU) > 100 || o.Quantity < 1 {
		return worker.Effects{}, workerhttp.Reject(http.StatusBadRequest, "InvalidOrder",
			"Send a sku of up to 100 bytes and a quantity of at least 1.")
	}

	o.OrderID = rand.Text() // only one run is committed, and repeats get its outcome
	content, err := json.Marshal(o)
	if err != nil {
		return worker.Effects{}, err
	}

	effects := worker.Create(worker.Document{Type: "order", Content: content}).
		Send(worker.JSONMessage("stock", "ReserveStock", o))
	return workerhttp.Respond(effects, http.StatusCreated, o)
}
