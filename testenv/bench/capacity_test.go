package bench_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/capacity"
	"github.com/orderworker/orderworker/internal/fixture/bench/handlers"
	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker"
)

func defaultLoad() capacity.Load {
	return capacity.Load{
		Rate:        1,
		Average:     1,
		Size:        1000,
		Documents:   1,
		Store:       regional.store,
		Broker:      regional.broker,
		CPU:         capacity.DefaultCPU,
		Slots:       16,
		Cores:       0.25,
		Tier:        capacity.Standard,
		Keep:        time.Hour,
		Fill:        1,
		WriteCharge: 5, // the emulator's charge without indexes
	}
}

// content returns a JSON object of size bytes.
func content(size int) []byte { return fmt.Appendf(nil, `{"note":%q}`, strings.Repeat("x", size-11)) }

// startLoad starts a worker that behaves as l describes.
func (e *env) startLoad(l capacity.Load) (stop func()) {
	c := worker.Config{Concurrency: l.Slots, DisableReceiveAhead: l.DisableReceiveAhead}
	if l.Claims {
		c.Claim.Lease = time.Minute
	}
	if l.Outgoing > 0 {
		c.Outbox.Destinations = []string{destination}
	}

	return e.startWorker(c, l.Claims || l.Outgoing > 0, func(context.Context, worker.Message) (worker.Effects, error) {
		time.Sleep(l.Handler)

		part := content(l.Size / l.Documents)
		documents := []worker.Document{{Type: "order", Content: part}}
		for i := range l.Documents - 1 {
			documents = append(documents, worker.Document{Type: "line", Name: fmt.Sprint("line-", i), Content: part})
		}

		effects := worker.Create(documents...)
		for i := range l.Outgoing {
			effects = effects.Send(worker.Outgoing{
				Name:        fmt.Sprint("out-", i),
				To:          destination,
				ContentType: handlers.ContentType,
				Body:        content(l.Size),
			})
		}
		return effects, nil
	})
}

func TestCapacity_PredictsChargeAndStorage(t *testing.T) {
	for name, adjust := range map[string]func(*capacity.Load){
		"small document":        func(l *capacity.Load) { l.Size = 300 },
		"5 KB document":         func(l *capacity.Load) { l.Size = 5000 },
		"100 KB document":       func(l *capacity.Load) { l.Size = 100_000 },
		"claims":                func(l *capacity.Load) { l.Claims = true },
		"two outgoing messages": func(l *capacity.Load) { l.Outgoing = 2 },
		"four documents": func(l *capacity.Load) {
			l.Size = 4000
			l.Documents = 4
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateEnv(t, noLatency, func(t *testing.T, e *env) {
				l := defaultLoad()
				adjust(&l)
				stop := e.startLoad(l)
				defer stop()

				var from int
				for _, id := range []string{"order-10000", "order-10001"} { // the first includes startup requests
					from = len(e.History.Events())
					e.send(newMessage(id, string(content(l.Size))))
					time.Sleep(time.Minute)
					require.Zero(t, e.backlog())
				}

				var charge float64
				for _, event := range e.History.Events()[from:] {
					if event.Op == opCreate || event.Op == opBatch || event.Op == history.DeleteDocument {
						charge += event.Charge
					}
				}
				require.InEpsilon(t, charge, l.RequestUnits(), 0.01)

				stored := 0
				for _, d := range e.Account.Documents(e.Database, e.Container) {
					stored += len(d.Body)
				}
				require.InEpsilon(t, stored/2, l.StoredBytes(), 0.03)
			})
		})
	}
}

// In simulated time only slots and credits limit the rate.
func TestCapacity_PredictsRate(t *testing.T) {
	simulation.Long(t)

	const ms = time.Millisecond
	for _, tt := range []struct {
		store, broker, handler time.Duration
		claims, disabled       bool
		outgoing               int
		slots                  int
	}{
		{store: 10 * ms, broker: 20 * ms, slots: 16},
		{store: 10 * ms, broker: 20 * ms, slots: 16, outgoing: 1},
		{store: 20 * ms, broker: 8 * ms, slots: 4},
		{store: 20 * ms, broker: 8 * ms, slots: 24},
		{store: 20 * ms, broker: 8 * ms, slots: 16, claims: true},
		{store: 100 * ms, broker: 20 * ms, slots: 16},
		{store: 10 * ms, broker: 2 * ms, slots: 16},
		{store: 50 * ms, broker: 50 * ms, slots: 16},
		{store: 10 * ms, broker: 100 * ms, slots: 4},
		{store: 20 * ms, broker: 8 * ms, slots: 16, handler: 100 * ms},
		{store: 20 * ms, broker: 8 * ms, slots: 8, handler: time.Second},
		{store: 10 * ms, broker: 20 * ms, slots: 16, disabled: true},
		{store: 20 * ms, broker: 8 * ms, slots: 4, disabled: true},
		{store: 10 * ms, broker: 100 * ms, slots: 16, disabled: true},
	} {
		name := fmt.Sprintf("store %v, broker %v, handler %v, claims %v, %d outgoing, %d slots, ahead %v",
			tt.store, tt.broker, tt.handler, tt.claims, tt.outgoing, tt.slots, !tt.disabled)

		t.Run(name, func(t *testing.T) {
			simulateEnv(t, latency{store: tt.store, broker: tt.broker}, func(t *testing.T, e *env) {
				l := defaultLoad()
				l.Store = tt.store
				l.Broker = tt.broker
				l.Handler = tt.handler
				l.Claims = tt.claims
				l.Outgoing = tt.outgoing
				l.Slots = tt.slots
				l.DisableReceiveAhead = tt.disabled
				l.CPU = time.Nanosecond

				// The first tenth is not measured, and must cover the growth of the credits.
				messages := 50 * tt.slots * int(min(1+tt.broker/(tt.store+tt.handler), 4))
				for i := range messages {
					e.send(newMessage(fmt.Sprint("order-", i), string(content(l.Size))))
				}

				stop := e.startLoad(l)
				defer stop()
				measured := e.steadyRate(messages, func() int { return messages - e.backlog() })
				e.awaitEmpty()

				predicted, _ := l.ReplicaRate()
				ratio := predicted / measured
				t.Logf("predicted/measured %.3f", ratio)

				// Slots that happen to run in step share a receive call, which the prediction does not count on.
				lowest := 0.9
				if tt.disabled {
					lowest = 0.75
				}
				require.Greater(t, ratio, lowest)
				require.Less(t, ratio, 1.1)
			})
		})
	}
}
