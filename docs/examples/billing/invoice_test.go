package main

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/worker/app/apptest"
)

func TestBilling_AddsUpOverTime(t *testing.T) {
	t.Parallel()
	apptest.Test(t, program, func(t *testing.T, s *apptest.Service) {
		const month = 30 * 24 * time.Hour

		s.When("m1", "OrderPlaced", `{"orderId":"1","customerId":"ada","cents":4000}`).ThenCommitted()
		later := s.WhenMessage(apptest.Message{
			ID:          "m2",
			Body:        `{"orderId":"2","customerId":"ada","cents":250}`,
			ScheduledAt: time.Now().Add(month),
		})

		s.Restart()
		require.EqualValues(t, 4000, balance(t, s, "ada"))

		s.Advance(month)
		later.ThenCommitted().ThenOutcome(`{"number":2,"orderId":"2","customerId":"ada","cents":250}`)
		require.EqualValues(t, 4250, balance(t, s, "ada"))
	}, pgtest.Setting(t, schema))
}

func TestBilling_RejectsBadOrders(t *testing.T) {
	t.Parallel()
	apptest.Test(t, program, func(t *testing.T, s *apptest.Service) {
		overflow := fmt.Sprintf(`{"orderId":"4","customerId":"ada","cents":%d}`, int64(math.MaxInt64))

		s.When("accepted", "", `{"orderId":"1","customerId":"ada","cents":999000}`).ThenCommitted()
		s.When("no-id", "", `{"customerId":"ada","cents":1}`).ThenDeadLettered("InvalidOrder")
		s.When("negative", "", `{"orderId":"2","customerId":"ada","cents":-1}`).ThenDeadLettered("InvalidOrder")
		s.When("over", "", `{"orderId":"3","customerId":"ada","cents":1001}`).ThenDeadLettered("OverCreditLimit")
		s.When("overflow", "", overflow).ThenDeadLettered("OverCreditLimit")

		require.EqualValues(t, 999000, balance(t, s, "ada"))
		require.Contains(t, s.Run("deadletter", "list"), "OverCreditLimit")
	}, pgtest.Setting(t, schema))
}
