package main

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/worker/app/apptest"
)

func TestPostInvoice_AnswersRepeatsAlike(t *testing.T) {
	t.Parallel()
	apptest.Test(t, program, func(t *testing.T, s *apptest.Service) {
		post := func(token, key, cents string) *apptest.Response {
			order := `{"orderId":"1","customerId":"ada","cents":` + cents + `}`
			return s.WhenRequest("POST /invoices", order, "Authorization: Bearer "+token, "Idempotency-Key: "+key)
		}

		for range 2 {
			post("secret", "k1", "4000").ThenStatus(http.StatusCreated).ThenBody(`{"number":1,"cents":4000}`)
		}
		post("wrong", "k1", "4000").ThenStatus(http.StatusUnauthorized)
		post("secret", "k1", "5000").ThenStatus(http.StatusUnprocessableEntity)
		post("secret", "k2", "0").ThenStatus(http.StatusBadRequest)

		require.EqualValues(t, 4000, balance(t, s, "ada"))
	}, pgtest.Setting(t, schema), "STOREFRONT_TOKEN=secret")
}
