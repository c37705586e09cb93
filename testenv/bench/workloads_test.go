package bench_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
)

// defaultConcurrency is the default of [worker.Config.Concurrency].
const defaultConcurrency = 16

// A target is the stored state that a workload's messages change.
type target int

const (
	noEntity  target = iota
	ownEntity        // one entity per message
	hotEntity        // one entity for all messages
)

// A workload is a backlog, the consumers to compare on it, and the result that they must produce.
type workload struct {
	name string
	// extra workloads run only in the long form or when selected by name.
	extra bool
	// postgres workloads store their messages in PostgreSQL instead of Cosmos DB.
	postgres bool

	messages      int // backlog with latency
	bodySize      int // in bytes; defaults to 400
	sessionLength int // 0 without sessions
	target        target

	worker consumer
	// baselines holds the alternatives, of which the table shows the fastest.
	baselines []consumer

	// The expected result, per message.
	documents  int // new documents, including inbox records
	increments int
	outgoing   int
}

// A consumer is a worker or a hand-written loop.
type consumer struct {
	name        string
	concurrency int
	// prepare, if set, runs before the measurement.
	prepare func(*trial)
	start   func(*trial) (stop func())
}

func workloads() []workload {
	queue := worker.Config{Concurrency: defaultConcurrency}
	claims := worker.Config{Concurrency: defaultConcurrency, Claim: worker.ClaimConfig{Lease: time.Minute}}
	grouped := worker.Config{Concurrency: defaultConcurrency, GroupCommit: true}
	sessions := worker.Config{Concurrency: defaultConcurrency, Sessions: true}
	outbox := worker.Config{
		Concurrency: defaultConcurrency,
		Outbox:      worker.OutboxConfig{Destinations: []string{destination}},
	}
	sessionOutbox := outbox
	sessionOutbox.Sessions = true

	loop := func(h loopHandler) []consumer { return []consumer{queueLoop("loop", defaultConcurrency, h)} }
	oneAtATime := func(h loopHandler) []consumer {
		return []consumer{sessionLoop("session loop", defaultConcurrency, 1, h)}
	}

	var etagLoops []consumer
	for _, concurrency := range []int{1, 2, 4, 16, 64} {
		etagLoops = append(etagLoops, queueLoop("best ETag loop", concurrency, loopReplace))
	}

	return []workload{
		{
			name: "create", messages: 640, documents: 1,
			worker: newWorker(queue, create), baselines: loop(loopCreate),
		},
		{
			name: "create-64", messages: 2560, documents: 1,
			worker:    newWorker(worker.Config{Concurrency: 64}, create),
			baselines: []consumer{queueLoop("loop", 64, loopCreate)},
		},
		{
			name: "create-wide", messages: 640, documents: 1,
			worker:    newWorker(queue, create),
			baselines: []consumer{queueLoop("loop", 2*defaultConcurrency, loopCreate)},
		},
		{
			name: "create-prefetch", extra: true, messages: 640, documents: 1,
			worker:    newWorker(queue, create),
			baselines: []consumer{prefetchLoop("prefetch loop", defaultConcurrency, loopCreate)},
		},
		{
			name: "create-1kb", extra: true, messages: 640, bodySize: 1000, documents: 1,
			worker: newWorker(queue, create), baselines: loop(loopCreate),
		},
		{
			name: "claim", messages: 480, documents: 2,
			worker: newWorker(claims, create), baselines: loop(loopClaim),
		},
		{
			name: "change-patch", messages: 480, target: ownEntity, documents: 1, increments: 1,
			worker: newWorker(queue, patch), baselines: loop(loopPatch),
		},
		{
			name: "change-replace", messages: 480, target: ownEntity, documents: 1, increments: 1,
			worker: newWorker(queue, replace), baselines: loop(loopReplace),
		},
		{
			name: "change-upsert", extra: true, messages: 480, target: ownEntity, increments: 1,
			worker: newWorker(queue, upsert), baselines: loop(loopUpsert),
		},
		{
			name: "change-stale", extra: true, messages: 480, target: ownEntity, documents: 1,
			worker: newWorker(queue, stale), baselines: loop(loopStale),
		},
		{
			name: "ignore", extra: true, messages: 640,
			worker: newWorker(queue, ignore), baselines: loop(loopIgnore),
		},
		{
			name: "session-long", messages: 1600, sessionLength: 100, documents: 1,
			worker: newWorker(sessions, create), baselines: oneAtATime(loopCreate),
		},
		{
			name: "session-replace", extra: true, messages: 1600, sessionLength: 100,
			target: ownEntity, documents: 1, increments: 1,
			worker: newWorker(sessions, replace), baselines: oneAtATime(loopReplace),
		},
		{
			name: "session-outbox", extra: true, messages: 1600, sessionLength: 100, documents: 1, outgoing: 1,
			worker: newWorker(sessionOutbox, createAndSend(1)), baselines: oneAtATime(loopCreateAndSend),
		},
		{
			name: "session-batched", extra: true, messages: 1600, sessionLength: 100, documents: 1,
			worker:    newWorker(sessions, create),
			baselines: []consumer{sessionLoop("batching loop", defaultConcurrency, 32, loopCreate)},
		},
		{
			name: "session-single", messages: 160, sessionLength: 1, documents: 1,
			worker: newWorker(sessions, create), baselines: oneAtATime(loopCreate),
		},
		{
			name: "hot", messages: 240, target: hotEntity, documents: 1, increments: 1,
			worker: newWorker(queue, replace), baselines: etagLoops,
		},
		{
			name: "hot-group", messages: 320, target: hotEntity, documents: 1, increments: 1,
			worker: newWorker(grouped, replace), baselines: etagLoops,
		},
		{
			name: "outbox-1", messages: 480, documents: 1, outgoing: 1,
			worker: newWorker(outbox, createAndSend(1)), baselines: loop(loopCreateAndSend),
		},
		{
			name: "outbox-3", messages: 480, documents: 1, outgoing: 3,
			worker: newWorker(outbox, createAndSend(3)), baselines: loop(loopCreateAndSend),
		},
		{
			name: "relay", messages: 480, documents: 1, outgoing: 1,
			worker: newRelay(outbox, createAndSend(1)), baselines: []consumer{newWorker(outbox, createAndSend(1))},
		},
	}
}

func workloadNamed(t *testing.T, name string) workload {
	t.Helper()

	all := workloads()
	i := slices.IndexFunc(all, func(w workload) bool { return w.name == name })
	require.NotEqual(t, -1, i, "unknown workload %q", name)
	return all[i]
}

func newWorker(c worker.Config, h worker.HandlerFunc) consumer {
	start := func(r *trial) func() {
		changes := r.workload.target != noEntity
		if changes {
			partition, err := admission.ParsePartitionSource("body:/pk")
			require.NoError(r.t, err)
			c.Admission.Partition = partition
		}

		counted := func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			r.handlerRuns.Add(1)
			return h(ctx, m)
		}
		return r.startWorker(c, changes || c.Claim.Lease > 0, counted)
	}
	return consumer{name: "worker intake", concurrency: c.Concurrency, start: start}
}

// newRelay returns a worker that finds the whole backlog committed but unsent, as after a
// destination outage.
func newRelay(c worker.Config, h worker.HandlerFunc) consumer {
	intake := newWorker(c, h)

	// These are the lowest values allowed. They affect when draining starts, not its rate.
	c.Outbox.SweepEvery = time.Second
	c.Outbox.SweepAfter = 10 * time.Second

	relay := newWorker(c, h)
	relay.prepare = func(r *trial) {
		require.NoError(r.t, r.Broker.SetStatus(destination, servicebus.Disabled))
		stop := intake.start(r)
		r.awaitEmpty()
		stop()

		time.Sleep(c.Outbox.SweepAfter)
		require.NoError(r.t, r.Broker.SetStatus(destination, servicebus.Active))
	}
	return relay
}
