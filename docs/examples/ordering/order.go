package main

import (
	"context"
	"errors"
	"regexp"
	"time"

	"github.com/orderworker/orderworker/worker"
)

type status string

const (
	awaitingPayment status = "AwaitingPayment"
	paid            status = "Paid"
	cancelled       status = "Cancelled"
	refunded        status = "Refunded"
)

var validID = regexp.MustCompile(`^[\w-]{1,64}$`)

type orderRef struct {
	TenantID string `json:"tenantId"`
	StoreID  string `json:"storeId"`
	OrderID  string `json:"orderId"`
}

type order struct {
	orderRef
	SKU        string `json:"sku"`
	Quantity   int    `json:"quantity"`
	TotalCents int    `json:"totalCents"`
	Status     status `json:"status"`
}

// stock is the part of the catalogue's document that ordering uses.
type stock struct {
	Available  int `json:"available"`
	PriceCents int `json:"priceCents"`
}

// place reserves stock, requests payment and schedules the timeout.
func place(payWithin time.Duration) worker.Handler {
	return worker.Typed(func(ctx context.Context, m worker.Message, request order) (worker.Effects, error) {
		if !validID.MatchString(request.OrderID) || request.Quantity < 1 {
			return reject("InvalidOrder", "an order needs a positive quantity and an orderId such as a UUID")
		}

		o, err := worker.Load[order](ctx, m, "order-"+request.OrderID)
		if err != nil {
			return worker.Effects{}, err
		}
		if o.Exists {
			return reject("OrderExists", "the orderId is in use")
		}

		item, err := worker.Load[stock](ctx, m, "stock-"+request.SKU)
		if err != nil {
			return worker.Effects{}, err
		}
		if item.Value.Available < request.Quantity {
			return reject("OutOfStock", "the quantity is not available")
		}

		item.Value.Available -= request.Quantity
		o.Value = request
		o.Value.TotalCents = request.Quantity * item.Value.PriceCents
		o.Value.Status = awaitingPayment

		payment := worker.JSONMessage("payments", "PaymentRequested", o.Value)
		timeout := worker.JSONMessage("orders", "PaymentTimedOut", request.orderRef)
		timeout.ScheduledAt = time.Now().Add(payWithin)

		return worker.Apply(o.Save(), item.Save()).Send(payment, timeout), nil
	})
}

// pay completes an order, or refunds a payment that arrives after the cancellation.
func pay(ctx context.Context, m worker.Message, ref orderRef) (worker.Effects, error) {
	o, err := worker.Load[order](ctx, m, "order-"+ref.OrderID)

	switch {
	case err != nil:
		return worker.Effects{}, err
	case !o.Exists:
		return reject("UnknownOrder", "the order does not exist or has expired; check the payment")
	case o.Value.Status == awaitingPayment:
		o.Value.Status = paid
		return worker.Apply(o.Save()), nil
	case o.Value.Status == cancelled:
		o.Value.Status = refunded
		return worker.Apply(o.Save()).Send(worker.JSONMessage("payments", "RefundRequested", o.Value)), nil
	}

	return worker.Ignore("AlreadyPaid"), nil
}

// cancel releases the stock reserved for an unpaid order.
func cancel(ctx context.Context, m worker.Message, ref orderRef) (worker.Effects, error) {
	o, err := worker.Load[order](ctx, m, "order-"+ref.OrderID)
	if err != nil {
		return worker.Effects{}, err
	}
	if o.Value.Status != awaitingPayment {
		return worker.Ignore("NotAwaitingPayment"), nil
	}

	o.Value.Status = cancelled
	restock := worker.Patch("stock-"+o.Value.SKU, worker.Increment("/available", int64(o.Value.Quantity)))

	return worker.Apply(o.Save(), restock), nil
}

func reject(code, description string) (worker.Effects, error) {
	return worker.Effects{}, worker.Reject(code, errors.New(description))
}
