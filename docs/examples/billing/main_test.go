package main

import (
	_ "embed"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/docs/examples/billing/db"
	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/worker/app/apptest"
	"github.com/orderworker/orderworker/worker/app/pgapp"
)

//go:embed schema.sql
var schema string

func TestBilling_InvoicesEachOrderOnce(t *testing.T) {
	t.Parallel()
	apptest.Test(t, program, func(t *testing.T, s *apptest.Service) {
		const order = `{"orderId":"1","customerId":"ada","cents":4000}`
		s.When("m1", "OrderPlaced", order).ThenCommitted()
		s.When("m1", "OrderPlaced", order).ThenDuplicate()

		s.ThenSent("invoices", "Invoiced", `{"number":1,"orderId":"1","customerId":"ada","cents":4000}`)
		s.ThenNothingElseSent()
		require.EqualValues(t, 4000, balance(t, s, "ada"))
	}, pgtest.Setting(t, schema))
}

func balance(t *testing.T, s *apptest.Service, customer string) int64 {
	cents, err := db.New(pgapp.Pool(s.Env())).GetBalance(t.Context(), customer)
	require.NoError(t, err)
	return cents
}
