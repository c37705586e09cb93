package breaker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBlame_CountsOnlySuspectsInFlight(t *testing.T) {
	inFlight := true
	s := blame{seen: map[int64]*failures{}, inFlight: func(int64) bool { return inFlight }}

	require.False(t, s.failed(7, false, time.Now()))
	require.Zero(t, s.suspectsInFlight(), "the store may be to blame")

	s.cleared(8, true)
	require.True(t, s.failed(7, false, time.Now()))
	require.Equal(t, 1, s.suspectsInFlight())

	inFlight = false
	require.Zero(t, s.suspectsInFlight(), "the extra capacity must end with the delivery")

	inFlight = true
	require.Equal(t, 1, s.suspectsInFlight())

	s.cleared(7, false)
	require.Zero(t, s.suspectsInFlight())
}
