package pgstore_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/worker"
)

// silentBroker never connects, which leaves a worker only its relay.
type silentBroker struct{}

func (silentBroker) Queue() string { return "orders" }

func (silentBroker) Open(ctx context.Context) (worker.Receiver, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// racingStore counts the attempts to take up an outbox.
type racingStore struct {
	*pgstore.Store
	attempts *atomic.Int64
}

func (s racingStore) TakeUp(ctx context.Context, u worker.Unsent) (worker.Unsent, error) {
	s.attempts.Add(1)
	return s.Store.TakeUp(ctx, u)
}

func TestRelay_ReplicasShareABacklog(t *testing.T) {
	const backlog, replicas = 2500, 6

	b := newBank(t)
	handler := worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) { return announce(), nil })
	b.sent.down.Store(true)
	b.process("first", handler)
	b.sent.down.Store(false)

	b.exec(`INSERT INTO orderworker.outbox (id, partition, messages, replay_seconds, version, created_at, written_at)
		SELECT n, partition, messages, 0, n, now(), now() FROM orderworker.outbox, generate_series(2, $1::int) n`, backlog)
	b.exec(`UPDATE orderworker.outbox SET written_at = now() - interval '1 hour'`)

	var listed int
	for u, err := range b.store.ScanOutboxes(t.Context()) {
		require.NoError(t, err)
		require.Less(t, u.Age, u.Idle, "the age counts from the commit, which was not moved back")
		listed++
	}
	require.Equal(t, backlog, listed, "pages of growing size")

	var attempts atomic.Int64
	var workers sync.WaitGroup
	defer workers.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()

	b.config.Concurrency = 2
	b.config.Outbox.SweepEvery = time.Second
	for range replicas {
		w, err := worker.New(b.config, silentBroker{}, racingStore{b.open(b.url), &attempts}, handler)
		require.NoError(t, err)
		workers.Go(func() { _ = w.Run(ctx) })
	}

	require.Eventually(t, func() bool { return b.sent.count.Load() == backlog }, 4*patience, poll)
	t.Logf("%d lost races", attempts.Load()-backlog)
	require.Less(t, attempts.Load()-backlog, int64(backlog/2), "lost races")
}
