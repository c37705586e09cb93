// Package workertest tests a handler end to end. It runs the worker, cosmosstore and the Azure SDK
// clients against in-process emulators.
//
//	func TestPayments(t *testing.T) {
//		env := workertest.Start(t)
//		env.Work(worker.Config{}, worker.HandlerFunc(payment), "payment", "ledgerEntry")
//		env.Send("pay-1", `{"amount":40}`)
//		env.WaitUntilSettled(time.Minute)
//		stored, err := env.Store().Inspect(t.Context(), "", "pay-1")
//		...
//		if dead := env.DeadLetters(); len(dead) > 0 { ... }
//	}
//
// Connections are in memory, so tests can run inside or outside a testing/synctest bubble. Inject
// failures through the Faults field of [Env.Services]. To test a program of package app, use
// apptest.Test instead.
package workertest

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
)

// TB is the subset of [testing.TB] that this package uses.
type TB interface {
	Helper()
	Fatalf(format string, args ...any)
	Errorf(format string, args ...any)
	Cleanup(end func())
	Context() context.Context
}

// Env is an emulated environment with one queue and one container. Create one with [Start]. Its
// methods are safe for concurrent use, but call those that can fail the test only from the test
// goroutine.
type Env struct {
	// Services holds the emulators, their injected faults and their request history.
	Services *testenv.Env

	t        TB
	endpoint string
	expires  bool // the container has a default TTL
	byID     bool // the partition key is /id, which leaves no room for inbox records
}

// replicaLag is how long a write takes to reach the emulator's read replica.
const replicaLag = 20 * time.Millisecond

// Start creates an environment that is closed when the test ends. Duplicate detection is off so
// that duplicates reach the worker; adjust can change any option. Reads within a partition lag
// slightly behind writes, as in Azure. Queries across partitions do not, so that a test can list
// what it has just committed. Services.Account.SetLag changes both.
func Start(t TB, adjust ...func(*testenv.Options)) *Env {
	t.Helper()
	o := testenv.Options{Adjust: func(q *servicebus.Queue) { q.RequiresDuplicateDetection = false }}
	for _, a := range adjust {
		a(&o)
	}

	services, err := testenv.New(o)
	if err != nil {
		t.Fatalf("workertest: %v", err)
	}

	services.Account.SetLag(cosmosdb.Lag{By: replicaLag, SinglePartition: true})

	// azcosmos keeps caches for each endpoint, so no two environments share one.
	e := &Env{Services: services, t: t, endpoint: "https://" + strings.ToLower(rand.Text()) + ".workertest/"}
	e.byID = o.PartitionKey == "/id" || o.ContainerSpec != nil && slices.Contains(o.ContainerSpec.PartitionKey, "/id")
	e.expires = o.DefaultTTL > 0 || o.ContainerSpec != nil && o.ContainerSpec.DefaultTTL > 0
	t.Cleanup(func() {
		if err := services.Close(); err != nil {
			t.Errorf("workertest: close: %v", err)
		}
	})

	return e
}

// Client returns a new Service Bus client for the emulator. The caller must close it.
func (e *Env) Client() (*azservicebus.Client, error) {
	return azservicebus.NewClientFromConnectionString(
		e.Services.Broker.ConnectionString("servicebus.workertest"),
		&azservicebus.ClientOptions{
			NewWebSocketConn: func(ctx context.Context, _ azservicebus.NewWebSocketConnArgs) (net.Conn, error) {
				return e.Services.Dial(ctx)
			},
		},
	)
}

// Broker returns a [worker.Broker] for the environment's queue or subscription.
func (e *Env) Broker() worker.Broker { return worker.NewBroker(e.Client, e.Services.Queue.Name) }

// StoreOptions returns [cosmosstore.Open] options for the environment's container. types lists the
// document types that the handler creates.
func (e *Env) StoreOptions(types ...string) cosmosstore.Options {
	return cosmosstore.Options{
		Endpoint:  e.endpoint,
		Key:       cosmosstore.Key(e.Services.Account.Key()),
		Transport: e.Services.Account.Transport(),
		Database:  e.Services.Database,
		Container: e.Services.Container,
		Types:     types,
	}
}

// Store opens the environment's container. The store is closed when the test ends.
func (e *Env) Store(types ...string) *cosmosstore.Store {
	e.t.Helper()
	return e.open(e.StoreOptions(types...))
}

func (e *Env) open(o cosmosstore.Options) *cosmosstore.Store {
	e.t.Helper()
	store, err := cosmosstore.Open(e.t.Context(), o)
	if err != nil {
		e.t.Fatalf("workertest: open the store: %v", err)
	}
	e.t.Cleanup(func() { _ = store.Close() })
	return store
}

// Work runs a worker until the test ends. c.LockDuration and c.MaxDeliveryCount default to the
// queue's. Each call starts another worker.
func (e *Env) Work(c worker.Config, h worker.Handler, types ...string) {
	e.t.Helper()
	if c.LockDuration == 0 {
		c.LockDuration = e.Services.Queue.LockDuration
	}
	if c.MaxDeliveryCount == 0 {
		c.MaxDeliveryCount = e.Services.Queue.MaxDeliveryCount
	}

	o := e.StoreOptions(types...)
	o.Partition = c.Admission.Partition
	o.InboxRecords = e.expires || c.Claim.Lease > 0 || !o.Partition.IsKey() && !e.byID

	w, err := worker.New(c, e.Broker(), recordingStore{e.open(o), e.byID}, h)
	if err != nil {
		e.t.Fatalf("workertest: %v", err)
	}

	ctx, stop := context.WithCancel(context.WithoutCancel(e.t.Context()))
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	e.t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil && !errors.Is(err, context.Canceled) {
			e.t.Errorf("workertest: worker failed: %v", err)
		}
	})
}

// recordingStore adds a separate inbox record to the commits that need one, because [Env.Work]
// cannot know in advance whether a handler changes documents.
type recordingStore struct {
	*cosmosstore.Store
	byID bool
}

// NewGroup opts in to group commit. A commit that lacks an inbox record does not join a group, so it
// still reaches Commit.
func (s recordingStore) NewGroup(worker.Store) worker.Group { return s.Store.NewGroup(s.Store) }

func (s recordingStore) Commit(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	needsRecord := len(c.Changes) > 0 || len(c.Documents) == 0 || len(c.Outcome) > 0
	if needsRecord && !c.WithoutRecord && !s.InboxRecords() && !s.byID {
		c.ImpliedRecord = true
	}

	return s.Store.Commit(ctx, c)
}
