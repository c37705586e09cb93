package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker/app/apptest"
)

func TestAnnounce_SendsEventAndCommandOnce(t *testing.T) {
	t.Parallel()
	apptest.Test(t, program, func(t *testing.T, s *apptest.Service) {
		const chairs = `{"sku":"chair","quantity":4}`
		s.When("o-1", "", chairs).ThenCommitted()
		s.When("o-1", "", chairs).ThenDuplicate()

		require.Equal(t, "o-1~part.OrderAccepted", s.ThenSent("order-events", "OrderAccepted", chairs).ID)
		require.Equal(t, "o-1~part.ReserveStock", s.ThenSent("stock", "ReserveStock", chairs).ID)
		s.ThenNothingElseSent()
	})
}

func TestAnnounce_SchedulesRelease(t *testing.T) {
	t.Parallel()
	apptest.Test(t, program, func(t *testing.T, s *apptest.Service) {
		s.When("o-1", "", `{"sku":"chair","quantity":4,"holdMinutes":15}`).ThenCommitted()

		require.Zero(t, s.ThenSent("stock", "ReserveStock", `{"sku":"chair"}`).ScheduledAt)
		release := s.ThenSent("stock", "ReleaseUnlessPaid", `{"sku":"chair"}`)
		require.WithinDuration(t, time.Now().Add(15*time.Minute), release.ScheduledAt, time.Second)
	})
}
