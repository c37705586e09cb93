package e2e_test

import (
	"net/http"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/shop"
	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/traffic"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
)

// downstream names both the queue and the container of the second consumer.
const downstream = traffic.Deliveries

// addDownstream creates the second consumer's container and includes it in the audit.
func (w *env) addDownstream() {
	w.t.Helper()
	require.NoError(w.t, w.Account.CreateContainer(w.Database, cosmosdb.ContainerSpec{
		ID:           downstream,
		PartitionKey: []string{"/pk"},
		KeyVersion:   2,
		DefaultTTL:   -1,
	}))
	w.hasDownstream = true
}

// startSending starts a shop worker with an outbox.
func (w *env) startSending() *runner {
	w.t.Helper()
	source, err := admission.ParsePartitionSource(shop.Partition)
	require.NoError(w.t, err)

	gate := &gateway{env: w.Env}
	options := shop.Options{Sends: true}
	if w.provider != nil {
		options.Provider = &shop.Provider{
			Do:   func(r *http.Request) (*http.Response, error) { return w.charge(gate, r) },
			Asks: w.seed%2 == 0,
		}
	}

	return w.startThrough(gate, shop.Handler(options), nil, func(c *worker.Config) {
		if w.provider != nil {
			c.Claim.Lease = 30 * time.Second
		}

		c.Admission.Partition = source
		c.Outbox = worker.OutboxConfig{
			SweepEvery:   2 * time.Second,
			SweepAfter:   10 * time.Second,
			Destinations: []string{shop.Deliveries, shop.Events},
			Sender:       worker.NewSender(gate.serviceBus),
		}
	})
}

// charge calls the provider with a short latency. A killed worker gets no response.
func (w *env) charge(d *gateway, r *http.Request) (*http.Response, error) {
	if d.isCut() {
		return nil, errKilled
	}

	resp, err := w.provider.Do(r)
	time.Sleep(10 * time.Millisecond)
	if d.isCut() {
		return nil, errKilled
	}
	return resp, err
}

// startDownstream starts a worker for the second consumer.
func (w *env) startDownstream() *runner {
	w.t.Helper()
	queue, container, records := w.Queue.Name, w.Container, w.records
	w.Queue.Name = downstream
	w.Container = downstream
	w.records = false
	defer func() {
		w.Queue.Name = queue
		w.Container = container
		w.records = records
	}()
	return w.start()
}

// sendFaults returns random faults for outgoing messages.
func sendFaults() []fault.Choice {
	silence := fault.Action{Kind: fault.Silence}
	return []fault.Choice{
		{Op: history.Send, Phase: fault.Before, Probability: 0.05, Action: fault.DropReply()},
		{Op: history.Send, Phase: fault.After, Probability: 0.05, Action: fault.DropReply()},
		{Op: history.Send, Phase: fault.Before, Probability: 0.02, Action: silence},
		{Op: history.Send, Phase: fault.After, Probability: 0.02, Action: silence},
		{Op: history.Send, Phase: fault.Before, Probability: 0.05, Action: fault.Reject("com.microsoft:server-busy")},
		{Op: history.Send, Phase: fault.After, Probability: 0.02, Action: fault.Reject("amqp:internal-error")},
		{Op: history.Send, Phase: fault.Before, Probability: 0.05, Action: fault.Wait(3 * time.Second)},
	}
}
