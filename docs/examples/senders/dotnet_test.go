package main

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOrderPlaced_DecodesDotNetValues(t *testing.T) {
	t.Parallel()

	want := time.Date(2026, 3, 1, 10, 0, 0, 0, time.UTC)
	for _, at := range []string{
		"2026-03-01T10:00:00Z", "2026-03-01T11:00:00+01:00", "2026-03-01T10:00:00", "2026-03-01T10:00:00.0000000",
		`\/Date(1772359200000)\/`, "/Date(1772359200000+0100)/",
	} {
		for _, total := range []string{`"19.90"`, "19.90"} {
			var order orderPlaced
			require.NoError(t, json.Unmarshal([]byte(`{"PlacedAt":"`+at+`","Total":`+total+`}`), &order), at)
			require.True(t, want.Equal(order.PlacedAt.Time), at)
			require.Equal(t, json.Number("19.90"), order.Total)
		}
	}

	require.Error(t, json.Unmarshal([]byte(`{"PlacedAt":"yesterday"}`), &orderPlaced{}))
}
