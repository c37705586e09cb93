package worker_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
)

var errStatus503 = errors.New("status 503")

// A gateway is a provider that answers after a tenth of a second. Orders are known by their numbers.
type gateway struct {
	began time.Time

	mu        sync.Mutex
	answer    func(c gatewayCall) error
	dice      *rand.Rand
	calls     map[int]int
	failed    map[int]bool
	successes []time.Duration
}

type gatewayCall struct {
	order int
	at    time.Duration // since the test began
	dice  int           // below 100
}

func newGateway(answer func(gatewayCall) error) *gateway {
	return &gateway{
		began:  time.Now(),
		answer: answer,
		dice:   rand.New(rand.NewPCG(1, 2)),
		calls:  map[int]int{},
		failed: map[int]bool{},
	}
}

func failingIf(fails func(gatewayCall) bool) func(gatewayCall) error {
	return func(c gatewayCall) error {
		if fails(c) {
			return errStatus503
		}
		return nil
	}
}

func downFor(d time.Duration) func(gatewayCall) error {
	return failingIf(func(c gatewayCall) bool { return c.at < d })
}

func orderNumber(m worker.Message) int {
	n, _ := strconv.Atoi(m.MessageID)
	return n
}

// step calls the gateway through Once.
func (g *gateway) step(ctx context.Context, m worker.Message, name string) error {
	_, err := worker.Once(ctx, m, name, func(ctx context.Context) (bool, error) {
		time.Sleep(100 * time.Millisecond)

		g.mu.Lock()
		defer g.mu.Unlock()

		n, at := orderNumber(m), time.Since(g.began)
		g.calls[n]++
		if err := errors.Join(ctx.Err(), g.answer(gatewayCall{n, at, g.dice.IntN(100)})); err != nil {
			g.failed[n] = true
			return false, err
		}

		g.successes = append(g.successes, at)
		return true, nil
	})
	return err
}

// Handle charges for an order, and stores it.
func (g *gateway) Handle(ctx context.Context, m worker.Message) (worker.Effects, error) {
	if err := g.step(ctx, m, "charge"); err != nil {
		return worker.Effects{}, err
	}
	return order(ctx, m)
}

// failures returns how many orders have had a failed call.
func (g *gateway) failures() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.failed)
}

func (g *gateway) callsByOrder() map[int]int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return maps.Clone(g.calls)
}

func (g *gateway) requireNoSecondCall(t require.TestingT) {
	for n, calls := range g.callsByOrder() {
		require.Equal(t, 1, calls, "order %d", n)
	}
}

// answering is a reconciler with one answer.
type answering struct {
	found worker.Reconciliation
	err   error
}

func (a answering) Reconcile(context.Context, worker.Message) (worker.Reconciliation, error) {
	return a.found, a.err
}

// longLock saves most of a simulation's time, which goes into renewing locks.
const longLock = 5 * time.Minute

// A pauseSetup is a worker on default settings, apart from its fields and longLock.
type pauseSetup struct{ reconciler, deferral, sessions bool }

func (s pauseSetup) config() worker.Config {
	c := withDefaultSpread(worker.Config{Claim: worker.AtMostOnce(), Sessions: s.sessions, LockDuration: longLock})
	c.Retry.Defer = s.deferral
	if s.reconciler {
		c.Claim.Reconciler = answering{worker.Unknown(), errors.New("the provider does not list the charge")}
	}
	return c
}

// withBacklog runs f on a queue that holds the given number of orders, four in each session.
func (s pauseSetup) withBacklog(t *testing.T, orders int, f func(e *env)) {
	t.Helper()
	bubble(t, servicebus.Queue{RequiresSession: s.sessions, LockDuration: longLock}, func(e *env) {
		messages := make([]*azservicebus.Message, orders)
		for n := range messages {
			messages[n] = &azservicebus.Message{MessageID: new(strconv.Itoa(n)), Body: []byte(`{"amount":40}`)}
			if s.sessions {
				messages[n].SessionID = new(fmt.Sprint(n / 4))
			}
		}

		e.sendAll(messages...)
		f(e)
	})
}

// awaitAllBut waits until every order is stored, except those whose call to g has failed.
func (e *env) awaitAllBut(g *gateway, orders int, limit time.Duration) {
	e.Helper()

	for deadline := time.Now().Add(limit); time.Now().Before(deadline); time.Sleep(limit / 200) {
		if e.count(worker.EventCreated)+g.failures() == orders {
			return
		}
	}
	e.Fatalf("of %d orders, %d are stored and %d have failed after %v\nqueue %+v\nevents %v",
		orders, e.count(worker.EventCreated), g.failures(), limit, e.counts(), e.kinds())
}
