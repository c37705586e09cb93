// Command billing turns orders into invoices in PostgreSQL, and announces each one.
//
// In a copy, import package db from your own module, so that changes to query.sql take effect.
package main

//go:generate go run github.com/sqlc-dev/sqlc/cmd/sqlc@v1.31.1 generate

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/orderworker/orderworker/docs/examples/billing/db"
	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/pgapp"
)

var program = app.Program{
	Name:         "billing",
	Store:        pgapp.Driver{},
	Handler:      pgstore.Handler(invoice),
	Partition:    admission.MustParsePartitionSource("body:/customerId"),
	Destinations: []string{"invoices"},
	Setup:        addRoutes,
}

func main() { app.Main(program) }

const creditLimit = 1_000_000 // cents

type order struct {
	OrderID    string `json:"orderId"`
	CustomerID string `json:"customerId"`
	Cents      int64  `json:"cents"`
}

func invoice(ctx context.Context, tx pgx.Tx, _ worker.Message, o order) (worker.Effects, error) {
	if o.OrderID == "" || o.Cents <= 0 {
		return worker.Effects{}, worker.Reject("InvalidOrder", errors.New("it needs an orderId and positive cents"))
	}

	overLimit := worker.Reject("OverCreditLimit", errors.New("the customer would owe too much"))
	if o.Cents > creditLimit { // the sum could overflow
		return worker.Effects{}, overLimit
	}

	// The update is relative, and locks the row until the commit. A rejection rolls it back.
	q := db.New(tx)
	balance, err := q.AddToBalance(ctx, db.AddToBalanceParams{CustomerID: o.CustomerID, Cents: o.Cents})
	if err != nil {
		return worker.Effects{}, err
	}
	if balance > creditLimit {
		return worker.Effects{}, overLimit
	}

	created, err := q.CreateInvoice(ctx, db.CreateInvoiceParams(o))
	if err != nil {
		return worker.Effects{}, err
	}

	event := worker.JSONMessage("invoices", "Invoiced", created)
	return worker.Effects{Outcome: event.Body}.Send(event), nil
}
