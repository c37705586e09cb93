package receiver

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Receiving ahead makes room for several times the concurrency.
func TestReceiver_StaysWithinClientLimit(t *testing.T) {
	r := &Receiver{
		config:  Config{Room: func() int { return 20_000 }, InFlight: func() int { return 0 }},
		batches: newBatchLimiter(time.Minute, 5000),
	}

	n, _ := r.room()
	require.Equal(t, 5000, n)
}
