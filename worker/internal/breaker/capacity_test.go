package breaker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/capacity"
	"github.com/orderworker/orderworker/internal/fixture/simulation"
)

// planned returns a load on the Premium tier, where the broker is not the bottleneck.
func planned(rate float64, change func(*capacity.Load)) capacity.Load {
	l := capacity.Load{
		Rate:      rate,
		Average:   rate,
		Size:      1000,
		Documents: 1,
		Store:     20 * time.Millisecond,
		Broker:    8 * time.Millisecond,
		CPU:       time.Nanosecond,
		Slots:     16,
		Cores:     0.25,
		Tier:      capacity.Premium,
		Keep:      time.Hour,
		Fill:      0.7,
	}
	if change != nil {
		change(&l)
	}
	return l
}

// The load exceeds capacity, so every replica runs at its maximum rate.
func TestCapacity_PredictsSaturatedThroughput(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	for name, tt := range map[string]struct {
		replicas int
		change   func(*capacity.Load)
	}{
		"3,000 replicas, a handler of 2 s": {3000, func(l *capacity.Load) { l.Handler = 2 * time.Second }},
		"40 replicas, no handler":          {40, nil},
		"40 replicas, nothing ahead":       {40, func(l *capacity.Load) { l.DisableReceiveAhead = true }},
		"100 replicas, four slots":         {100, func(l *capacity.Load) { l.Slots = 4 }},
		"20 replicas, 64 slots":            {20, func(l *capacity.Load) { l.Slots = 64 }},
		"30 replicas, a slow broker":       {30, func(l *capacity.Load) { l.Broker = 100 * time.Millisecond }},
		"100 replicas, a slow store":       {100, func(l *capacity.Load) { l.Store = 200 * time.Millisecond }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := planned(1, tt.change)
				f := newFleet(t, l, 1, 0)
				f.start(tt.replicas)

				one, _ := l.ReplicaRate()
				model := one * float64(tt.replicas)
				f.run(12, 1.2*model)
				t.Logf("model %.0f, simulated %.0f messages a second, ratio %.3f", model, f.rate(8), model/f.rate(8))
				tolerance := 0.06
				if !l.DisableReceiveAhead && l.Broker > l.Store+l.Handler {
					tolerance = 0.12 // credits and settlements are at their bounds, and wait for each other
				}
				require.InEpsilon(t, f.rate(8), model, tolerance)
			})
		})
	}
}

// The planned replicas and throughput are run at peak load.
func TestCapacity_PredictsUtilisation(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	for name, l := range map[string]capacity.Load{
		"6,000 a second":                 planned(6000, nil),
		"2,000 replicas, a slow handler": planned(4500, func(l *capacity.Load) { l.Handler = 5 * time.Second }),
		"nearly full":                    planned(5000, func(l *capacity.Load) { l.Fill = 0.9 }),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				plan := capacity.PlanFor(l)
				f := newFleet(t, l, plan.Partitions, float64(plan.Throughput))
				f.start(plan.Replicas)
				f.run(20, l.Rate)

				f.busy = 0
				f.most = 0
				f.run(20, l.Rate)
				require.InEpsilon(t, l.Rate, f.rate(10), 0.01)
				require.Less(t, float64(f.most), l.Rate/4, "the backlog must stay small")

				called := (l.Handler + l.Store).Seconds() / l.SlotTime().Seconds() // the rest is the receive call
				use := float64(f.busy) / 200 / float64(plan.Replicas*l.Slots)
				t.Logf(
					"%d replicas, slot utilisation %.3f (planned %.3f)",
					plan.Replicas,
					use,
					plan.Needs[0].Use*called,
				)
				require.InEpsilon(t, plan.Needs[0].Use*called, use, 0.05)

				f.run(40, 0)
				f.requireNothingLost()
			})
		})
	}
}

// The scaler starts replicas for a sudden load, and stops them when it ends.
func TestCapacity_PredictsScaleOutFromZero(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	for name, l := range map[string]capacity.Load{
		"3,000 a second":                       planned(3000, nil),
		"an app of nearly a thousand replicas": planned(740, func(l *capacity.Load) { l.Handler = 15 * time.Second }),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				plan := capacity.PlanFor(l)
				f := newFleet(t, l, plan.Partitions, float64(plan.Throughput))
				f.scaler = scaler{most: plan.Replicas, perReplica: plan.PerReplica}
				f.run(5, 0)

				working, drained := 0, 0
				for second := 1; drained == 0 && second < 1000; second++ {
					f.run(1, l.Rate)
					if working == 0 && len(f.replicas) == plan.Replicas {
						working = second
					}
					if working > 0 && len(f.queue) < int(l.Rate/10) {
						drained = second
					}
				}

				want := plan.ScaleOut
				t.Logf("%d replicas after %d s (planned %.0f), peak backlog %d (%.0f), drained after %d s (%.0f)",
					plan.Replicas, working, want.Until, f.most, want.Backlog, drained, want.Drained)
				require.InDelta(t, want.Until, working, capacity.PollInterval.Seconds()+1, "within one poll interval")
				require.InEpsilon(t, plan.ScaleOut.Backlog, f.most, 0.25)
				require.InEpsilon(t, plan.ScaleOut.Drained, drained, 0.25)

				f.run(400, 0)
				require.Empty(t, f.replicas)
				f.requireNothingLost()
			})
		})
	}
}

// The load drops by 90%, so the scaler stops most replicas while they are busy.
func TestFleet_ScaleInLosesNothing(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		l := planned(800, func(l *capacity.Load) { l.Handler = 400 * time.Millisecond })
		plan := capacity.PlanFor(l)
		f := newFleet(t, l, 1, 0)
		f.start(plan.Replicas)
		f.scaler = scaler{most: plan.Replicas, perReplica: 20}
		f.run(330, l.Rate)

		before := len(f.replicas)
		f.run(330, l.Rate/10)
		require.Less(t, len(f.replicas), before/4)
		require.NotEmpty(t, f.replicas)

		f.run(5, l.Rate/10)
		require.InEpsilon(t, l.Rate/10, f.rate(5), 0.1)

		f.run(330, 0)
		require.Empty(t, f.replicas)
		f.requireNothingLost()
	})
}

// One key gets 30% of the load. Beyond the planned rate its partition slows down all messages,
// because they share one queue, but none is lost.
func TestCapacity_PredictsHotPartitionLimit(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	l := planned(3000, func(l *capacity.Load) { l.Hottest, l.Fill = 0.3, 0.9 })
	plan := capacity.PlanFor(l)
	hotShare := l.Hottest + (1-l.Hottest)/float64(plan.Partitions)
	full := float64(plan.Throughput) / float64(plan.Partitions) / (l.RequestUnits() * hotShare)

	for name, tt := range map[string]struct{ rate, want float64 }{
		"within the plan": {l.Rate, l.Rate},
		"beyond the plan": {1.3 * full, full},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, l, plan.Partitions, float64(plan.Throughput))
				f.hot = l.Hottest
				f.start(plan.Replicas)

				f.run(60, tt.rate)
				t.Logf(
					"%d partitions, %d RU/s: model %.0f, simulated %.0f",
					plan.Partitions,
					plan.Throughput,
					tt.want,
					f.rate(30),
				)
				require.InEpsilon(t, tt.want, f.rate(30), 0.05)

				f.run(120, 0)
				f.requireNothingLost()
			})
		})
	}
}

// Under throttling, the circuit breakers still use nearly all provisioned throughput, and the
// backlog drains once the load ends.
func TestFleet_SaturatesThrottledStore(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	for name, offered := range map[string]float64{"slight overload": 1.2, "threefold overload": 3} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := planned(1000, nil)
				f := newFleet(t, l, 4, l.Rate*l.RequestUnits())
				f.start(4 * capacity.PlanFor(l).Replicas)

				f.run(90, offered*l.Rate)
				t.Logf("%.0f of %.0f provisioned messages/s, backlog %d", f.rate(60), l.Rate, len(f.queue))
				require.InEpsilon(t, l.Rate, f.rate(60), 0.1)

				f.run(300, 0)
				f.requireNothingLost()
			})
		})
	}
}

// The store fails all requests from 2,000 replicas for three minutes.
func TestFleet_StoreOutageLosesNothing(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		l := planned(500, func(l *capacity.Load) { l.Handler = 20 * time.Second })
		f := newFleet(t, l, 4, 2*l.Rate*l.RequestUnits())
		f.start(2000)
		f.run(30, l.Rate)

		paid := f.throughput
		f.throughput = 1
		f.run(180, l.Rate)
		require.Less(t, f.rate(60), 1.0)

		f.throughput = paid
		f.run(60, l.Rate)
		t.Logf("%d of %d completed a minute after the outage", f.done, len(f.messages))

		f.run(300, 0)
		f.requireNothingLost()
	})
}
