package worker_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/storetest"
)

// reusing returns a message with the key "sku" that sets the balance of "a".
func reusing(n int, delivery uint32) *azservicebus.ReceivedMessage {
	m := bankMessage("sku", fmt.Sprintf(`{"n":%d}`, n))
	m.DeliveryCount = delivery
	return m
}

func TestLookUp_LeavesReusedKeyToHandler(t *testing.T) {
	t.Parallel()

	insert := worker.Apply(worker.Insert("a", []byte(`{"n":1}`)))
	upsert := worker.HandlerFunc(func(_ context.Context, m worker.Message) (worker.Effects, error) {
		return worker.Apply(worker.Upsert("a", m.Body)).WithoutRecord(), nil
	})

	for name, tt := range map[string]struct {
		first     worker.Effects
		delivery  uint32
		lookFirst bool
		balances  []int
	}{
		"first delivery":         {insert.WithoutRecord(), 1, false, []int{2, 1}},
		"redelivery":             {insert.WithoutRecord(), 2, false, []int{2, 1}},
		"look first":             {insert.WithoutRecord(), 1, true, []int{2, 1}},
		"after a regular record": {insert, 2, false, []int{2, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			withBank(t, func(b *bank) {
				b.config.LookFirst = tt.lookFirst
				for _, store := range []worker.Store{b.open(), storetest.NewMem()} {
					process := func(h worker.Handler, m *azservicebus.ReceivedMessage) worker.Result {
						p, err := worker.NewPipeline(b.config, store, h)
						require.NoError(b, err)
						return p.Process(b.Context(), m)
					}

					first := reusing(1, 1)
					require.Equal(b, worker.Created, process(returning(tt.first, nil), first).Judgement)
					for _, n := range tt.balances {
						r := process(upsert, reusing(n, tt.delivery))
						require.Equal(b, worker.Created, r.Judgement, r.Detail)
					}

					first.DeliveryCount = 2
					r := process(upsert, first)
					require.Equal(b, worker.Redelivered, r.Judgement)
					require.Zero(b, r.HandlerRuns, "a committed message does not run again")

					require.Equal(b, worker.Duplicate, process(returning(tt.first, nil), reusing(1, 2)).Judgement)
					require.Equal(b, worker.Conflict, process(returning(tt.first, nil), reusing(9, 2)).Judgement)
				}
			})
		})
	}
}

func TestLookUp_RedeliveryOfIgnoredMessageIsNoConflict(t *testing.T) {
	t.Parallel()

	withBank(t, func(b *bank) {
		first := b.replica(returning(worker.Apply(setBalance("a", 1)), nil)).Process(b.Context(), reusing(1, 1))
		require.Equal(b, worker.Created, first.Judgement)

		var delivery int64
		b.env.Services.Faults.Add(fault.On(history.Lock).After(fault.DropReply()))
		b.work(func(_ context.Context, m worker.Message) (worker.Effects, error) {
			delivery = int64(m.DeliveryCount)
			return worker.Ignore("NotOurs"), nil
		}, "sku")
		require.EqualValues(b, 2, delivery)

		dead, err := b.env.Services.Broker.Messages(b.env.Services.Queue.Name + "/$DeadLetterQueue")
		require.NoError(b, err)
		require.Empty(b, dead)
	})
}
