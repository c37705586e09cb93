package model_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
)

const (
	lockDuration   = 30 * time.Second
	requestTimeout = 2 * time.Second
	claimLease     = 30 * time.Second
	retrySpread    = 4 * time.Minute
)

var errUnreachable = errors.New("network is unreachable")

// A replica is a worker that can be stopped or killed like a process.
type replica struct {
	world *world
	name  string
	stop  context.CancelFunc
	dead  atomic.Bool

	mu    sync.Mutex
	conns []net.Conn
}

func (w *world) startReplica() *replica {
	ctx, stop := context.WithCancel(w.t.Context())
	w.started++
	r := &replica{world: w, name: fmt.Sprint("w", w.started), stop: stop}

	w.running.Go(func() {
		if err := r.run(ctx); err != nil && ctx.Err() == nil {
			w.t.Errorf("replica %s: %v", r.name, err)
		}
	})

	return r
}

func (r *replica) run(ctx context.Context) error {
	store, err := cosmosstore.Open(ctx, cosmosstore.Options{
		// azcosmos shares caches between clients of one endpoint, which processes would not.
		Endpoint:       fmt.Sprintf("https://%s.seed%d.test/", r.name, r.world.seed),
		Key:            cosmosstore.Key(r.world.account.Key()),
		Database:       database,
		Container:      container,
		Transport:      r,
		Partition:      r.world.layout.source(),
		InboxRecords:   true,
		RequestTimeout: requestTimeout,
	})
	if err != nil {
		return err
	}
	defer store.Close()

	w, err := worker.New(r.config(), worker.NewBroker(r.client, queue), store, r.handler())
	if err != nil {
		return err
	}

	context.AfterFunc(ctx, func() {
		if r.dead.Load() {
			w.Abort()
		}
	})

	return w.Run(ctx)
}

func (r *replica) config() worker.Config {
	f := r.world.features
	c := worker.Config{
		Program:          "model",
		Concurrency:      f.concurrency,
		Sessions:         f.sessions,
		LookFirst:        f.lookFirst,
		GroupCommit:      f.groupCommit,
		LockDuration:     lockDuration,
		MaxDeliveryCount: f.maxDeliveries(),
		Retry:            worker.RetryConfig{Attempts: 2, Spread: retrySpread, Defer: f.deferral},
		Admission:        admission.Config{Partition: f.layout.source()},
	}

	if f.outbox {
		c.Outbox = worker.OutboxConfig{Sender: worker.NewSender(r.client), Destinations: []string{destination}}
	}
	if f.claims {
		c.Claim.Lease = claimLease
		c.Claim.OnceOnly = f.onceOnly
	}
	if f.intervene {
		c.Claim.OnExpired = worker.Intervene
	}

	return c
}

// kill cuts the replica off, so nothing that it still does has an effect.
func (r *replica) kill() {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.dead.Store(true)
	for _, c := range r.conns {
		c.Close()
	}

	// go-amqp can leak a goroutine if a context and its connection end at the same instant.
	time.AfterFunc(time.Millisecond, r.stop)
}

func (r *replica) client() (*azservicebus.Client, error) {
	return azservicebus.NewClientFromConnectionString(r.world.broker.ConnectionString("model.test"),
		&azservicebus.ClientOptions{NewWebSocketConn: r.dial})
}

func (r *replica) dial(ctx context.Context, _ azservicebus.NewWebSocketConnArgs) (net.Conn, error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.dead.Load() {
		return nil, errUnreachable
	}

	c, err := r.world.broker.Dial(ctx)
	if err == nil {
		r.conns = append(r.conns, c)
	}

	return c, err
}

// Do sends a request to Cosmos DB. Document requests take time, so that they interleave.
func (r *replica) Do(req *http.Request) (*http.Response, error) {
	if req.Header.Get("x-ms-documentdb-partitionkey") != "" {
		time.Sleep(rand.N(5 * time.Millisecond))
		defer time.Sleep(rand.N(5 * time.Millisecond))
	}
	if r.dead.Load() || r.world.storeDown.Load() {
		return nil, errUnreachable
	}

	return r.world.account.Transport().Do(req)
}

// log adds a handler's step to the history.
func (r *replica) log(op string, m worker.Message, note string) {
	if r.dead.Load() {
		return
	}

	r.world.history.Add(history.Event{
		Op:       op,
		Entity:   queue,
		Key:      m.MessageID,
		Sequence: m.SequenceNumber,
		Note:     r.name + " " + note,
		Effect:   true,
	})
}
