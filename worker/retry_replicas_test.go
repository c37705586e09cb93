package worker_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
)

const (
	// standardCredits is what a Standard namespace allows per second.
	standardCredits = 1000
	brokerLatency   = 5 * time.Millisecond
)

// A meter counts the credits of peeks and of receiving deferred messages: one per message, and at
// least one per call.
type meter struct {
	mu       sync.Mutex
	bySecond map[int64]int
}

func (m *meter) charge(messages int) {
	m.mu.Lock()
	defer m.mu.Unlock()

	if m.bySecond == nil {
		m.bySecond = map[int64]int{}
	}
	m.bySecond[time.Now().Unix()] += max(messages, 1)
}

// A bill is the credits of a period, and of its busiest second.
type bill struct{ total, peak int }

// read returns the credits since the last reading.
func (m *meter) read() bill {
	m.mu.Lock()
	defer m.mu.Unlock()

	var b bill
	for _, credits := range m.bySecond {
		b.total += credits
		b.peak = max(b.peak, credits)
	}
	clear(m.bySecond)
	return b
}

type meteredBroker struct {
	worker.Broker
	meter *meter
}

func (b meteredBroker) Open(ctx context.Context) (worker.Receiver, error) {
	r, err := b.Broker.Open(ctx)
	if err != nil {
		return nil, err
	}
	return meteredReceiver{r.(worker.DeferringReceiver), b.meter}, nil
}

type meteredReceiver struct {
	worker.DeferringReceiver
	meter *meter
}

func (r meteredReceiver) PeekMessages(
	ctx context.Context, n int, o *azservicebus.PeekMessagesOptions,
) ([]*azservicebus.ReceivedMessage, error) {
	time.Sleep(brokerLatency)
	messages, err := r.DeferringReceiver.PeekMessages(ctx, n, o)
	r.meter.charge(len(messages))
	return messages, err
}

func (r meteredReceiver) ReceiveDeferredMessages(
	ctx context.Context, sequences []int64, o *azservicebus.ReceiveDeferredMessagesOptions,
) ([]*azservicebus.ReceivedMessage, error) {
	time.Sleep(brokerLatency)
	messages, err := r.DeferringReceiver.ReceiveDeferredMessages(ctx, sequences, o)
	r.meter.charge(len(messages))
	return messages, err
}

// A deferralTrial defers messages for a quarter of an hour, and then lets them succeed.
type deferralTrial struct {
	err error
	// handling is the duration of a successful run.
	handling time.Duration
	// midway and atEnd act on the replicas during the outage and as it ends.
	midway, atEnd func(f *meteredFleet)
	// scanning is true if the recovery includes every replica's first scan, whose cost varies.
	scanning bool
}

type meteredFleet struct {
	*env
	meter    meter
	replicas []*running
}

func (f *meteredFleet) add(n int) {
	for range n {
		g := &gate{e: f.env}
		r := f.startWithBroker(retryConfig(true), meteredBroker{worker.NewBroker(g.client, "orders"), &f.meter})
		r.gate = g
		f.replicas = append(f.replicas, r)
	}
}

// replace stops every replica and starts as many, none of which has deferred a message.
func (f *meteredFleet) replace() {
	old := f.replicas
	f.replicas = nil
	for _, r := range old {
		f.stop(r)
	}
	f.add(len(old))
}

// killHalf kills half of the replicas while they receive the deferred messages.
func (f *meteredFleet) killHalf() {
	f.await(time.Minute, "the first commits", func() bool { return f.mem.Len() > 100 })
	for _, r := range f.replicas[:len(f.replicas)/2] {
		f.kill(r)
	}
}

func (tt deferralTrial) run(t *testing.T, replicas, messages int) (outage, recovery bill) {
	bubble(t, servicebus.Queue{}, func(e *env) {
		handler := e.failBadWith(tt.err)
		e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			if handler.fixed.Load() {
				time.Sleep(tt.handling)
			}
			return handler.Handle(ctx, m)
		})

		f := &meteredFleet{env: e}
		f.add(replicas)
		time.Sleep(time.Second)
		e.enqueue("bad", messages)
		time.Sleep(5 * time.Minute)
		if tt.midway != nil {
			tt.midway(f)
		}
		time.Sleep(10*time.Minute - time.Second)
		outage = f.meter.read()

		handler.fixed.Store(true)
		began := time.Now()
		if tt.atEnd != nil {
			tt.atEnd(f)
		}
		e.awaitStored(15*time.Minute, messages)
		took := time.Since(began)

		time.Sleep(time.Minute) // the replicas may still look for messages that are gone
		recovery = f.meter.read()
		t.Logf("%d replicas: outage %+v, recovery %+v in %v", replicas, outage, recovery, took.Round(time.Second))
		require.Empty(e, e.deadLetters())
	})
	return outage, recovery
}

func TestDefer_TenReplicasReceiveCheaply(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	const messages = 3000
	for name, tt := range map[string]deferralTrial{
		"outage":       {err: errPayments},
		"slow handler": {err: errPayments, handling: time.Second},
		"RetryAfter":   {err: worker.RetryAfter(15*time.Minute, errNoTaxRate)},
		"deployment":   {err: errPayments, midway: (*meteredFleet).replace},
		"late start":   {err: errPayments, atEnd: (*meteredFleet).replace, scanning: true},
		"half die":     {err: errPayments, atEnd: (*meteredFleet).killHalf},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "outage" {
				simulation.Long(t)
			}
			t.Parallel()

			_, alone := tt.run(t, 1, messages)
			outage, recovery := tt.run(t, 10, messages)

			limit := 2 * alone.total
			if tt.scanning {
				limit += alone.total
			}
			require.LessOrEqual(t, recovery.total, limit)
			require.Less(t, max(alone.peak, outage.peak, recovery.peak), standardCredits)
		})
	}
}
