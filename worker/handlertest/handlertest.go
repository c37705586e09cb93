// Package handlertest tests a handler in given/when/then steps, without a queue or a network.
// Messages pass through a [worker.Pipeline] to the in-memory Cosmos DB emulator, so deduplication,
// conditions and queries work.
//
// To test a program, prefer apptest.Test. It has the same steps, needs no copy of the program's
// settings, and covers requests, scheduled messages and retries.
package handlertest

import (
	"context"
	"slices"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/workertest"
)

// A Scenario is a handler and its container. Use it only from the test's goroutine.
type Scenario struct {
	t        workertest.TB
	services *testenv.Env
	pipeline *worker.Pipeline
}

// New returns a scenario that ends with the test. Set c.Admission and c.Outbox.Destinations as in
// production. The container is partitioned on /pk unless adjust changes it.
func New(t workertest.TB, c worker.Config, h worker.Handler, adjust ...func(*testenv.Options)) *Scenario {
	t.Helper()

	var paths []string
	notePaths := func(o *testenv.Options) {
		paths = []string{o.PartitionKey}
		if o.ContainerSpec != nil {
			paths = o.ContainerSpec.PartitionKey
		}
	}
	env := workertest.Start(t, append(slices.Clip(adjust), notePaths)...)
	env.Services.Account.SetLag(cosmosdb.Lag{})

	o := env.StoreOptions()
	o.Partition = c.Admission.Partition
	o.InboxRecords = !slices.Contains(paths, "/id") // which leaves no room for them
	store, err := cosmosstore.Open(t.Context(), o)
	must(t, err)
	t.Cleanup(func() { _ = store.Close() })

	if len(c.Outbox.Destinations) > 0 {
		c.Outbox.Sender = discard{}
	}
	c.GroupCommit = false // the in-memory store has no groups
	pipeline, err := worker.NewPipeline(c, store, h)
	must(t, err)

	return &Scenario{t: t, services: env.Services, pipeline: pipeline}
}

// Given stores JSON documents, each with its id and partition key.
func (s *Scenario) Given(documents ...string) *Scenario {
	s.t.Helper()
	for _, d := range documents {
		must(s.t, s.services.Account.Seed(s.services.Database, s.services.Container, d))
	}
	return s
}

// When delivers a message once. Repeat a message ID to test a duplicate.
func (s *Scenario) When(messageID, body string) *Result {
	return s.WhenMessage(azservicebus.ReceivedMessage{MessageID: messageID, Body: []byte(body)})
}

// WhenMessage is like [Scenario.When] for a message with a subject, session or properties.
func (s *Scenario) WhenMessage(m azservicebus.ReceivedMessage) *Result {
	m.DeliveryCount = max(m.DeliveryCount, 1)
	if m.EnqueuedTime == nil {
		m.EnqueuedTime = new(time.Now())
	}

	return &Result{Result: s.pipeline.Process(s.t.Context(), &m), scenario: s}
}

type discard struct{}

func (discard) Send(context.Context, string, []*azservicebus.AMQPAnnotatedMessage) error { return nil }
func (discard) Close(context.Context) error                                              { return nil }

func must(t workertest.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("handlertest: %v", err)
	}
}
