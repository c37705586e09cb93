package main

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/orderworker/orderworker/worker/app/apptest"
)

const (
	chairs  = `{"id":"stock-chair","pk":"berlin","available":5,"cents":900}`
	four    = `{"orderId":"1","sku":"chair","quantity":4}`
	payment = `{"eventId":"e1","store":"berlin","orderId":"1"}`
	token   = "Authorization: Bearer token"
)

// settings returns the program's variables, with a provider that answers with a status.
func settings(t *testing.T, status int) []string {
	url := apptest.Server(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
	return []string{"SERVICEBUS_QUEUE=orders", "SHOP_TOKEN=token", "PROVIDER_SECRET=secret", "PROVIDER_URL=" + url}
}

func signature(body string) string {
	mac := hmac.New(sha256.New, []byte("secret"))
	mac.Write([]byte(body))
	return fmt.Sprintf("X-Signature: %x", mac.Sum(nil))
}

func TestOrder_IsPlacedOnceAndPaid(t *testing.T) {
	apptest.Test(t, program, func(_ *testing.T, s *apptest.Service) {
		s.Given(chairs)
		for range 2 {
			s.WhenRequest("POST /stores/berlin/orders", four, token, "Idempotency-Key: k1").
				ThenStatus(201).ThenBody(`{"cents":3600}`)
		}
		s.WhenRequest("POST /webhooks/paid", payment, signature(payment)).ThenStatus(204)

		s.Advance(time.Hour)
		s.WhenRequest("GET /stores/berlin/orders/1", "", token).ThenBody(`{"status":"Paid"}`)
		s.ThenDocument("stock-chair", `{"available":1}`)
	}, settings(t, http.StatusAccepted)...)
}

func TestOrder_LatePaymentIsRefunded(t *testing.T) {
	apptest.Test(t, program, func(_ *testing.T, s *apptest.Service) {
		s.Given(chairs)
		s.WhenRequest("POST /stores/berlin/orders", four, token, "Idempotency-Key: k1").ThenStatus(201)

		s.Advance(payWithin)
		s.ThenDocument("order-1", `{"status":"Cancelled"}`)
		s.ThenDocument("stock-chair", `{"available":5}`)

		s.WhenRequest("POST /webhooks/paid", payment, signature(payment)).ThenStatus(204)
		s.ThenSent("refunds", "Refund", `{"orderId":"1","cents":3600}`)
	}, settings(t, http.StatusAccepted)...)
}

func TestOrder_RefusedChargeIsDeadLettered(t *testing.T) {
	apptest.Test(t, program, func(_ *testing.T, s *apptest.Service) {
		s.Given(chairs)
		s.WhenRequest("POST /stores/berlin/orders", four, token, "Idempotency-Key: k1").ThenStatus(201)

		charge := s.ThenSent("orders", "Charge", `{"orderId":"1"}`)
		s.Result(charge).ThenDeadLettered("ChargeRefused")
	}, settings(t, http.StatusBadRequest)...)
}
