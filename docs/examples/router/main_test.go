package main

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
)

// countingProgram returns the program and a count of its calls to the carrier.
func countingProgram() (p app.Program, calls *atomic.Int64) {
	calls = new(atomic.Int64)
	return program(func(context.Context, string) error { calls.Add(1); return nil }), calls
}

func message(id, kind string) apptest.Message {
	return apptest.Message{ID: id, Body: `{}`, Properties: map[string]any{"type": kind}}
}

func TestRouter_IgnoresUnknownTypes(t *testing.T) {
	t.Parallel()

	p, calls := countingProgram()
	apptest.Test(t, p, func(t *testing.T, s *apptest.Service) {
		s.WhenMessage(message("placed", "OrderPlaced")).ThenCommitted()
		s.WhenMessage(message("refunded", "OrderRefunded")).ThenCommitted()
		s.WhenMessage(message("shipped", "OrderShipped")).ThenIgnored("UnknownType")

		require.EqualValues(t, 1, calls.Load())
		require.ElementsMatch(t, []string{"placed", "refunded"}, s.Services.Stored())
		require.Equal(t, 3,
			s.Services.History.Count(func(e history.Event) bool { return e.Op == history.Complete && e.Effect }),
			"all are completed")
		require.Zero(t, s.Services.History.Count(func(e history.Event) bool {
			return strings.HasPrefix(e.Op, "cosmosdb.") && e.Key == "shipped"
		}), "store requests for an ignored message")
	})
}

func TestRouter_RedeliverySkipsCarrier(t *testing.T) {
	t.Parallel()

	p, calls := countingProgram()
	apptest.Test(t, p, func(t *testing.T, s *apptest.Service) {
		s.Services.Faults.Add(fault.On(history.Complete).Before(fault.Reject("com.microsoft:message-lock-lost")))
		s.WhenMessage(message("o-1", "OrderPlaced")).ThenCommitted()

		require.Equal(t, 2, s.Services.History.Count(func(e history.Event) bool { return e.Op == history.Lock }),
			"deliveries")
		require.EqualValues(t, 1, calls.Load(), "carrier calls")
	})
}
