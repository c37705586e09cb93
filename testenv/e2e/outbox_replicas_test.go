package e2e_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
)

// The store is slow, so that a small backlog lasts as long as a large one would at real latency.
func TestRelay_MoreReplicasDrainFaster(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	for _, replicas := range []int{1, 3, 6} {
		t.Run(fmt.Sprint(replicas, " replicas"), func(t *testing.T) {
			backlog := max(1200, 400*replicas) // or else chance decides how many notice it in time
			faults := fault.Script()
			o := testenv.Options{Config: strings.NewReader(twoQueues), Queue: "orders", Faults: faults}
			inBubble(t, o, func(w *env) {
				w.skipCheck = true // the reservations are counted instead of consumed
				for range replicas {
					w.startOneLineReserver()
				}
				time.Sleep(time.Minute)
				faults.Add(fault.On("cosmosdb.*").Always().Before(fault.Wait(1500 * time.Millisecond)))

				require.NoError(w.t, w.Broker.SetStatus("stock", servicebus.Disabled))
				for i := range backlog {
					w.send(order(fmt.Sprint("o-", i), `{"amount":40}`))
				}
				w.waitDrained(10 * time.Minute)
				time.Sleep(5 * time.Minute)

				outage := w.History.Events()
				require.NoError(w.t, w.Broker.SetStatus("stock", servicebus.Active))
				w.waitFor(20*time.Minute, "the backlog to be sent", func() bool { return w.reservations() >= backlog })
				time.Sleep(5 * time.Minute)
				recovery := w.History.Events()[len(outage):]

				intake := rateOf(outage, history.Complete)
				relay := rateOf(recovery, history.Send)
				lost := lostRaces(recovery)
				w.t.Logf("intake %.1f/s, relay %.1f/s, ratio %.2f, %d lost races", intake, relay, relay/intake, lost)

				require.Equal(w.t, backlog, w.reservations(), "each is sent once")
				require.GreaterOrEqual(w.t, relay/intake, 0.5)

				// Relays that keep one order lose a race each for every outbox. The random starting places
				// lower that to about a tenth, with a wide spread.
				require.LessOrEqual(w.t, lost, (replicas-1)*backlog/3)
			})
		})
	}
}

// startOneLineReserver starts a worker that sends one reservation for each order.
func (w *env) startOneLineReserver() {
	handler := worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		effects, err := reserving(ctx, m)
		effects.Messages = effects.Messages[:1]
		return effects, err
	})

	gate := &gateway{env: w.Env}
	w.startThrough(gate, handler, nil, func(c *worker.Config) {
		c.Outbox = worker.OutboxConfig{Destinations: []string{"stock"}, Sender: worker.NewSender(gate.serviceBus)}
	})
}

func (w *env) reservations() int {
	c, err := w.Broker.Counts("stock")
	require.NoError(w.t, err)
	return c.Active
}

// rateOf returns the successful operations per second, over the fastest third of them. The rest is
// left to chance: each relay begins after a jittered pause, which can be half as long as the whole
// recovery, and an outbox that has just probed the destination follows a sweep later.
func rateOf(events []history.Event, op string) float64 {
	var times []time.Time
	for _, e := range events {
		if e.Op == op && e.Effect {
			times = append(times, e.At)
		}
	}

	n := len(times) / 3
	fastest := times[n].Sub(times[0])
	for i, end := range times[n:] {
		fastest = min(fastest, end.Sub(times[i]))
	}
	return float64(n) / fastest.Seconds()
}

// lostRaces counts the writes that the store rejected.
func lostRaces(events []history.Event) int {
	n := 0
	for _, e := range events {
		if (e.Op == history.PatchDocument || e.Op == history.ExecuteBatch) && !e.Effect {
			n++
		}
	}
	return n
}
