package bench_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/simulation"
)

// simulatePair measures the worker and the first baseline in simulated time, where only round trips
// count.
func simulatePair(t *testing.T, name string, messages int) (p pair) {
	t.Helper()

	w := workloadNamed(t, name)
	w.messages = messages
	simulate(t, func(t *testing.T) {
		p.worker = measure(t, network{latency: regional}, w, w.worker)
		p.baseline = measure(t, network{latency: regional}, w, w.baselines[0])
	})

	t.Logf("worker %.0f/s, baseline %.0f/s, ratio %.2f", p.worker.rate, p.baseline.rate, p.ratio())
	return p
}

func TestThroughput_MeetsTargetRatios(t *testing.T) {
	simulation.Long(t)

	for _, tt := range []struct {
		workload string
		messages int
		ratio    float64
	}{
		{"session-long", 1600, 3.5},
		{"session-single", 160, 0.9},
		{"hot-group", 320, 10},
		{"outbox-1", 320, 1.4},
		{"outbox-3", 320, 1.4},
		{"relay", 320, 0.5},
	} {
		t.Run(tt.workload, func(t *testing.T) {
			require.GreaterOrEqual(t, simulatePair(t, tt.workload, tt.messages).ratio(), tt.ratio)
		})
	}
}

func TestThroughput_CreateKeepsSlotsBusy(t *testing.T) {
	simulation.Long(t)

	// No consumer that holds a slot through receive, create and complete can exceed this rate.
	loopLimit := defaultConcurrency / (regional.broker + regional.store + regional.broker).Seconds()

	p := simulatePair(t, "create", 640)
	require.Greater(t, p.worker.rate, loopLimit)
	require.GreaterOrEqual(t, p.ratio(), 1.4)
}

// Concurrent ETag loops are left to make bench: in simulated time they run in lockstep, which
// understates their rate.
func TestThroughput_HotDocumentBeatsSerialLoop(t *testing.T) {
	p := simulatePair(t, "hot", 100)

	require.GreaterOrEqual(t, p.ratio(), 1.5)
	require.LessOrEqual(t, p.worker.handlerRuns, 1.1)
	require.LessOrEqual(t, p.worker.charge, p.baseline.charge)
}
