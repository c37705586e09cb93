package main

import (
	"testing"

	"github.com/orderworker/orderworker/worker/app/apptest"
)

func TestReserve_TakesStockOnce(t *testing.T) {
	apptest.Test(t, program, func(_ *testing.T, s *apptest.Service) {
		s.Given(`{"id":"stock","pk":"chair","available":5,"shelf":"B4"}`)

		const four = `{"sku":"chair","quantity":4}`
		s.When("m1", "ReserveStock", four).ThenCommitted()
		s.When("m1", "ReserveStock", four).ThenDuplicate()
		s.When("m2", "ReserveStock", four).ThenDeadLettered("CannotReserve")

		s.ThenDocument("stock", `{"available":1,"shelf":"B4"}`)
		s.ThenSent("shipping", "StockReserved", four)
		s.ThenNothingElseSent()
	})
}
