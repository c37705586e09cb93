package worker_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker"
)

func TestTurns_HotDocumentRunsOncePerMessage(t *testing.T) {
	withBank(t, func(b *bank) {
		require.LessOrEqual(b, b.concurrently(100, booking(1)), 102)
		b.requireBalance("a", 100)

		batches := b.env.Services.History.Count(func(e history.Event) bool { return e.Op == history.ExecuteBatch })
		require.Less(b, batches, 125, "most runs reuse the previous write instead of reading")
	})
}

func TestTurns_DisjointDocumentsRunConcurrently(t *testing.T) {
	withBank(t, func(b *bank) {
		began := time.Now()
		b.concurrently(100, func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			n, err := balanceOf(ctx, m, "of-"+m.MessageID)
			time.Sleep(time.Second)
			return worker.Apply(setBalance("of-"+m.MessageID, n+1)), err
		})
		require.Less(b, time.Since(began), 15*time.Second)
	})
}

func TestTurns_CachedReadIsConfirmed(t *testing.T) {
	withBank(t, func(b *bank) {
		b.write(setBalance("a", 20))
		p := b.replica(booking(-10))
		p.Process(b.Context(), bankMessage("0", `{}`))

		// Another service credits the account while the response of the emptying debit is in
		// flight.
		b.env.Services.Faults.Add(fault.On(history.ExecuteBatch).Nth(2).After(fault.Wait(time.Second)))
		time.AfterFunc(time.Second/2, func() { b.write(setBalance("a", 100)) })
		go p.Process(b.Context(), bankMessage("1", `{}`))
		synctest.Wait()

		require.Equal(b, 2, p.Process(b.Context(), bankMessage("2", `{}`)).HandlerRuns)
		b.requireBalance("a", 90)
	})
}

func TestTurns_SlowRunAndCancelledWaiterDoNotBlock(t *testing.T) {
	withBank(t, func(b *bank) {
		p := b.replica(worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			if m.MessageID == "slow" {
				time.Sleep(20 * time.Second)
			}
			return booking(1)(ctx, m)
		}))
		p.Process(b.Context(), bankMessage("0", `{}`))

		var slow sync.WaitGroup
		defer slow.Wait()
		slow.Go(func() { p.Process(b.Context(), bankMessage("slow", `{}`)) })
		synctest.Wait()

		ctx, cancel := context.WithTimeout(b.Context(), time.Second)
		defer cancel()
		require.Equal(b, worker.CauseStopped, p.Process(ctx, bankMessage("1", `{}`)).Cause)

		p.Process(b.Context(), bankMessage("2", `{}`))
		b.requireBalance("a", 2)
	})
}

// A replica whose runs always reused its last commit would leave no gap in which the other's
// read is still current at its commit.
func TestTurns_ReplicasShareHotDocument(t *testing.T) {
	t.Parallel()

	withBank(t, func(b *bank) {
		const backlog = 200
		b.env.Services.Faults.Add(fault.On("cosmosdb.*").Always().After(fault.Wait(10 * time.Millisecond)))

		var busy sync.WaitGroup
		var committed atomic.Int64
		p := b.replica(increment(0))
		p.Process(b.Context(), bankMessage("first", `{}`))
		for i := range backlog {
			busy.Go(func() {
				if p.Process(b.Context(), bankMessage(fmt.Sprint("m", i), `{}`)).Committed() {
					committed.Add(1)
				}
			})
			synctest.Wait()
		}

		other := b.replica(increment(2 * time.Millisecond)) // slower, so that it wins no tie
		for !other.Process(b.Context(), bankMessage("other", `{}`)).Committed() {
			time.Sleep(time.Millisecond)
		}
		require.Less(b, committed.Load(), int64(backlog/2), "the other replica does not wait for the whole backlog")

		busy.Wait()
		b.requireBalance("a", backlog+2)
	})
}

// increment returns a handler that takes d to add one to the account "a".
func increment(d time.Duration) worker.HandlerFunc {
	return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		n, err := balanceOf(ctx, m, "a")
		time.Sleep(d)
		return worker.Apply(setBalance("a", n+1)), err
	}
}
