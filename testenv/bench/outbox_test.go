package bench_test

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker"
)

func TestOutbox_ThreeSequentialRoundTrips(t *testing.T) {
	for _, name := range []string{"outbox-1", "outbox-3"} {
		t.Run(name, func(t *testing.T) {
			simulateEnv(t, noLatency, func(t *testing.T, e *env) {
				w := workloadNamed(t, name)
				stop := (&trial{env: e, workload: w}).start(workerSide)
				defer stop()

				var from int
				for _, id := range []string{"first", "second"} { // the first attaches the sender
					from = len(e.History.Events())
					e.send(newMessage(id, `{"orderId":1}`))
					time.Sleep(time.Second)
				}

				positions := map[string][]int{}
				for _, event := range e.History.Events()[from:] {
					if event.Effect &&
						(event.Entity == destination || isStoreRequest(event) || event.Op == opComplete) {
						positions[event.Op] = append(positions[event.Op], event.Seq)
					}
				}

				require.Len(t, positions, 4)
				require.Len(t, positions[opBatch], 1)
				require.Len(t, positions[history.DeleteDocument], 1)
				require.Len(t, positions[opComplete], 1)

				sends := positions[history.Send]
				require.Len(t, sends, w.outgoing)
				require.Equal(t, w.outgoing-1, slices.Max(sends)-slices.Min(sends), "sent in one batch")
				require.Less(t, positions[opBatch][0], slices.Min(sends))

				// The delete and the completion run concurrently, after the send.
				require.Less(t, slices.Max(sends), min(positions[history.DeleteDocument][0], positions[opComplete][0]))
			})
		})
	}
}

// templatePolicy returns the indexing policy of the deployment templates.
func templatePolicy(t *testing.T) string {
	t.Helper()

	data, err := os.ReadFile("../../infra/snapshots/production.snapshot.json")
	require.NoError(t, err)
	var snapshot any
	require.NoError(t, json.Unmarshal(data, &snapshot))

	policy := find(snapshot, "indexingPolicy")
	require.NotNil(t, policy)
	return string(encode(policy))
}

// find searches decoded JSON for a member with the given name.
func find(v any, name string) any {
	switch v := v.(type) {
	case map[string]any:
		if found, ok := v[name]; ok {
			return found
		}
		for _, member := range v {
			if found := find(member, name); found != nil {
				return found
			}
		}
	case []any:
		for _, element := range v {
			if found := find(element, name); found != nil {
				return found
			}
		}
	}

	return nil
}

func TestRelay_SweepCostIsConstant(t *testing.T) {
	simulation.Long(t)

	charges := map[int]float64{}
	for _, orders := range []int{0, 1_000, 100_000} {
		charges[orders] = sweepCharge(t, true, orders)
	}

	t.Logf("RU per sweep, by number of stored orders: %v", charges)
	require.LessOrEqual(t, charges[0], 2.5)
	require.Equal(t, charges[0], charges[100_000])
	require.Greater(t, sweepCharge(t, false, 1_000), 20*charges[1_000], "an unindexed sweep scans every document")
}

// sweepCharge returns the request charge of one sweep over a container without outboxes.
func sweepCharge(t *testing.T, index bool, orders int) float64 {
	t.Helper()

	e := newEnv(t, network{}, false)
	defer e.close()

	spec := cosmosdb.ContainerSpec{
		ID:           "swept",
		PartitionKey: []string{"/pk"},
		KeyVersion:   2,
		DefaultTTL:   -1,
		IndexNothing: !index,
	}
	if index {
		spec.Members = map[string]string{"indexingPolicy": templatePolicy(t)}
	}

	require.NoError(t, e.Account.CreateContainer("orders", spec))
	for i := range orders {
		require.NoError(t, e.Account.Seed("orders", "swept", fmt.Sprintf(`{"id":"%d","pk":"%[1]d"}`, i)))
	}

	options := e.storeOptions()
	options.Container = spec.ID
	options.RequestTimeout = 15 * time.Second
	store, err := cosmosstore.Open(t.Context(), options)
	require.NoError(t, err)

	overdue, err := store.Overdue(t.Context(), 0, 100, func(worker.Unsent) bool { return true })
	require.NoError(t, err)
	require.Empty(t, overdue)
	require.NoError(t, store.Close())

	charge := 0.0
	for _, event := range e.History.Events() {
		if event.Op == history.QueryDocuments {
			charge += event.Charge
		}
	}

	return charge
}
