package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker/app/apptest"
)

func TestShop_SourcesDeduplicateSeparately(t *testing.T) {
	t.Parallel()
	apptest.Test(t, program(), func(t *testing.T, s *apptest.Service) {
		orders, payments := s.Source("shop-orders"), s.Source("shop-payments")

		orders.When("1042", "", `{"amount":40}`).ThenCommitted()
		payments.When("1042", "", `{"amount":40}`).ThenCommitted()
		payments.When("1042", "", `{"amount":40}`).ThenDuplicate()

		require.Contains(t, payments.Run("get", "1042"), "payment")
	}, "SHOP_PAYMENTS_SERVICEBUS_QUEUE=payments", "SHOP_PAYMENTS_WORKER_CONSUMER=payments")
}
