package breaker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestHistory_CountsOnlyLoneFailuresInFlight(t *testing.T) {
	inFlight := true
	s := history{seen: map[int64]*failures{}, inFlight: func(int64) bool { return inFlight }}

	require.False(t, s.failed(7, false, time.Now()))
	require.Zero(t, s.loneFailuresInFlight(), "the store may be at fault")

	s.responded(8, true)
	require.True(t, s.failed(7, false, time.Now()))
	require.Equal(t, 1, s.loneFailuresInFlight())

	inFlight = false
	require.Zero(t, s.loneFailuresInFlight(), "the extra capacity must end with the delivery")

	inFlight = true
	require.Equal(t, 1, s.loneFailuresInFlight())

	s.responded(7, false)
	require.Zero(t, s.loneFailuresInFlight())
}
