package bench_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/simulation"
)

// simulatePair measures the worker and its baseline in simulated time, where only round trips
// count.
func simulatePair(t *testing.T, name string, messages int) (p pair) {
	t.Helper()

	w := workloadNamed(t, name)
	w.messages = messages
	simulate(t, func(t *testing.T) {
		p.worker = measure(t, network{latency: regional}, w, workerSide)
		p.baseline = measureBaseline(t, network{latency: regional}, w)
	})

	t.Logf("worker %.0f/s, baseline %.0f/s, ratio %.2f", p.worker.rate, p.baseline.rate, p.ratio())
	return p
}

// The loop reaches the limit that the store's round trips set, so no ratio can exceed 1 except by
// group commit. Goroutine scheduling moves a ratio by a few percent even in simulated time, so each
// target is at least a tenth below the usual result.
func TestThroughput_MeetsTargetRatios(t *testing.T) {
	simulation.Long(t)

	for _, tt := range []struct {
		workload string
		messages int
		ratio    float64
	}{
		{"create", 1600, 0.88},
		{"create-64", 3200, 0.8},
		{"claim", 800, 0.88},
		{"change-replace", 800, 0.88},
		{"session-long", 1600, 0.8},
		{"session-single", 160, 0.8},
		{"hot-group", 320, 3.5},
		{"outbox-1", 1600, 0.8},
		{"outbox-3", 1600, 0.8},
		{"relay-1", 320, 0.5},
	} {
		t.Run(tt.workload, func(t *testing.T) {
			require.GreaterOrEqual(t, simulatePair(t, tt.workload, tt.messages).ratio(), tt.ratio)
		})
	}
}

// The loop is the only writer of the document, so it never reads it again. The worker does, to give
// other replicas a turn.
func TestThroughput_HotDocumentNearsSingleWriter(t *testing.T) {
	p := simulatePair(t, "hot", 100)

	require.GreaterOrEqual(t, p.ratio(), 0.85)
	require.LessOrEqual(t, p.worker.handlerRuns, 1.1)
	require.LessOrEqual(t, p.worker.charge, 1.02*p.baseline.charge)
}
