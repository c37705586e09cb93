package pgstore_test

import (
	"context"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/postgres"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/workertest"
)

// rejectRedelivery runs a worker whose handler rejects the second delivery of message m.
func (b *bank) rejectRedelivery() *workertest.Env {
	b.Helper()
	ctx, env := b.Context(), workertest.Start(b.T)
	env.Send("m", `{"cents":10}`)

	client, err := env.Client()
	require.NoError(b, err)
	defer client.Close(ctx)

	receiver, err := client.NewReceiverForQueue(env.Services.Queue.Name, nil)
	require.NoError(b, err)
	first, err := receiver.ReceiveMessages(ctx, 1, nil)
	require.NoError(b, err)
	require.NoError(b, receiver.AbandonMessage(ctx, first[0], nil))

	w, err := worker.New(b.config, env.Broker(), b.store, booking(func(context.Context, pgx.Tx) error {
		return worker.Reject("No", errors.New("no"))
	}))
	require.NoError(b, err)

	done := make(chan error, 1)
	go func() { done <- w.Run(ctx) }()
	b.Cleanup(func() { require.NoError(b, <-done) })
	return env
}

// Patience is shorter than the wait for a late write.
func TestRedelivery_RejectionStopsLateCommitWithoutWaiting(t *testing.T) {
	t.Parallel()
	b, proxy := bankBehindProxy(t)

	// Another replica's whole transaction is on its way, and holds no lock.
	late := proxy.FailNextCommit(postgres.DelayCommit)
	proxy.FailNextCommit(postgres.DropCommit)
	require.Equal(t, worker.CauseUnavailable, b.process("m", queueing()).Cause)

	env := b.rejectRedelivery()
	env.WaitUntilSettled(patience)
	require.Equal(t, "No", env.DeadLetters()[0].Reason)

	require.NoError(t, late.Deliver(t.Context()))
	b.requireStored(0)

	require.Equal(t, worker.Created, b.process("m", queueing()).Judgement, "a reprocess")
	b.requireStored(1)
}

func TestRedelivery_RejectionWaitsForStandby(t *testing.T) {
	t.Parallel()
	b, server := bankOnOwnServer(t)
	standby := server.StandbyForTest(t)
	require.NoError(t, standby.Stall(t.Context()))

	// A wait that is cancelled confirms nothing, so the worker writes again.
	env := b.rejectRedelivery()
	for range 2 {
		require.Eventually(t, func() bool {
			return b.number(`SELECT count(pg_cancel_backend(pid))`+waitingForStandby) > 0
		}, patience, poll)
	}
	require.Empty(t, env.DeadLetters())

	require.NoError(t, standby.Resume(t.Context()))
	env.WaitUntilSettled(patience)
	require.Len(t, env.DeadLetters(), 1)
}
