package app_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/internal/simtime"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
)

// A fleet runs replicas of a program that charges for orders, in simulated time. Unlike package
// apptest, it lets them be killed, and restarts them as a platform would.
type fleet struct {
	*testing.T
	fleetConfig

	services *testenv.Env
	fixed    atomic.Bool // orders no longer crash or get rejected
	// beforeStore is called before each request to Cosmos DB. An error fails the request.
	beforeStore atomic.Pointer[func(*replica, *http.Request) error]

	mu       sync.Mutex
	replicas []*replica
	charges  map[string]int // by message ID
	crashes  int
	closed   bool
}

type fleetConfig struct {
	claim        worker.ClaimConfig
	reconcile    reconcileFunc
	noSessions   bool
	restartDelay time.Duration
	settings     []string
}

type reconcileFunc func(context.Context, *replica) (worker.Reconciliation, error)

// A replica is one process of a fleet.
type replica struct {
	fleet  *fleet
	stop   context.CancelFunc // as SIGTERM does
	exited chan struct{}

	mu    sync.Mutex
	dead  bool
	conns []net.Conn
}

// A fleetOrder is a body that tells the handler how to behave.
type fleetOrder struct {
	// Crash is "before", "inside" or "after" the charge, or empty.
	Crash string `json:"crash"`
	// Reject is "before" or "after" the charge, or empty.
	Reject  string `json:"reject"`
	Seconds int    `json:"seconds"` // that the work after the charge takes
	Lose    bool   `json:"lose"`    // the provider's response
}

var errProcessGone = errors.New("the process is gone")

// endpoints numbers the processes, because azcosmos keeps caches for each endpoint.
var endpoints atomic.Uint32

// runFleet calls test with a fleet that has no replica yet.
func runFleet(t *testing.T, c fleetConfig, test func(*fleet)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		services, err := testenv.New(testenv.Options{Adjust: func(q *servicebus.Queue) {
			q.RequiresSession = !c.noSessions
			q.RequiresDuplicateDetection = false
			q.DefaultMessageTimeToLive = servicebus.Forever
			q.LockDuration = time.Minute
			q.MaxDeliveryCount = 10
		}})
		require.NoError(t, err)

		f := &fleet{T: t, fleetConfig: c, services: services, charges: map[string]int{}}
		defer f.close()

		test(f)
	})
}

func (f *fleet) close() {
	f.mu.Lock()
	f.closed = true
	f.mu.Unlock()

	f.stopAll()
	require.NoError(f, f.services.Close())
	time.Sleep(time.Hour) // calls of killed replicas are still waiting for their timeouts
}

// start starts a replica, with some more settings.
func (f *fleet) start(settings ...string) *replica {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.closed {
		return nil
	}

	ctx, stop := context.WithCancel(context.Background())
	r := &replica{fleet: f, stop: stop, exited: make(chan struct{})}
	f.replicas = append(f.replicas, r)
	go func() {
		defer close(r.exited)
		if code, output := r.execute(ctx, settings, "run"); code != 0 && !r.isDead() {
			f.Errorf("run exited with %d: %s", code, output)
		}
	}()

	return r
}

// stopAll stops every replica gracefully.
func (f *fleet) stopAll() {
	f.mu.Lock()
	replicas := slices.Clone(f.replicas)
	f.mu.Unlock()

	for _, r := range replicas {
		r.stop()
		<-r.exited
	}
	synctest.Wait()
}

// run executes an operator's command, which must succeed, and returns its output.
func (f *fleet) run(args ...string) string {
	f.Helper()
	code, output := (&replica{fleet: f}).execute(f.Context(), nil, args...)
	require.Zero(f, code, output)

	return output
}

// send sends an order in the session that its ID begins with, up to the hyphen.
func (f *fleet) send(id, body string) {
	f.Helper()
	properties := &servicebus.Properties{MessageID: id}
	if session, _, _ := strings.Cut(id, "-"); !f.noSessions {
		properties.GroupID = &session
	}

	_, err := f.services.Broker.Send("orders",
		servicebus.Message{Properties: properties, BodyKind: servicebus.BodyData, Data: [][]byte{[]byte(body)}})
	require.NoError(f, err)
}

// await waits until a condition holds.
func (f *fleet) await(limit time.Duration, what string, holds func() bool) {
	f.Helper()
	if !simulation.Await(limit, holds) {
		f.Fatalf("%s: not within %v, after %d crashes, with the orders %v and the dead letters %v",
			what, limit, f.crashCount(), f.applied(), f.deadLetters())
	}
}

// awaitSettled waits until only dead letters are left.
func (f *fleet) awaitSettled(limit time.Duration) {
	f.Helper()
	f.await(limit, "every message is settled", func() bool {
		c, err := f.services.Broker.Counts("orders")
		return err == nil && c.Total() == c.DeadLettered
	})
}

// deadLetters returns the reasons by message ID.
func (f *fleet) deadLetters() map[string]string {
	letters, err := f.services.Broker.Messages("orders/$DeadLetterQueue")
	require.NoError(f, err)

	reasons := map[string]string{}
	for _, l := range letters {
		reasons[l.Key] = l.DeadLetterReason
	}
	return reasons
}

// applied returns the IDs of the stored orders, in the order of their commits.
func (f *fleet) applied() (ids []string) {
	for _, e := range f.services.History.Events() {
		for _, w := range e.Writes {
			if e.Effect && strings.Contains(string(w.Body), `"type":"order"`) {
				ids = append(ids, w.ID)
			}
		}
	}
	return ids
}

func (f *fleet) crashCount() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.crashes
}

func (f *fleet) charged(id string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.charges[id]
}

func (r *replica) execute(ctx context.Context, settings []string, args ...string) (code int, output string) {
	f, n := r.fleet, endpoints.Add(1)
	p := app.Program{Name: "shop", Types: []string{"order"}, Handler: worker.Typed(r.handle), Claim: f.claim}
	if f.reconcile != nil {
		p.Claim.Reconciler = r
	}

	environ := []string{
		"SERVICEBUS_CONNECTION_STRING=" + f.services.Broker.ConnectionString("localhost"),
		fmt.Sprint("SERVICEBUS_SESSIONS=", !f.noSessions),
		fmt.Sprintf("COSMOS_ENDPOINT=http://127.200.%d.%d", n>>8&255, n&255), // no socket is opened
		"COSMOS_KEY=" + f.services.Account.Key(),
		"WORKER_CONCURRENCY=4",
		"WORKER_HEALTH_ADDRESS=off",
		"WORKER_LOCK_DURATION=1m",
		"WORKER_MAX_DELIVERY_COUNT=10",
	}
	if !f.noSessions {
		environ = append(environ, "WORKER_SESSION_MAX_CRASHES=3")
	}

	var printed strings.Builder
	process := app.Process{
		Args:    args,
		Environ: slices.Concat(environ, f.settings, settings),
		Stdin:   strings.NewReader(""),
		Stdout:  &printed,
		Stderr:  &printed,
	}
	if args[0] == "run" {
		process.Stdout = io.Discard
	}

	code = app.Run(simtime.With(ctx, simtime.Network{Dial: r.dial, Transport: r}), p, process)
	return code, printed.String()
}

func (r *replica) handle(ctx context.Context, m worker.Message, o fleetOrder) (worker.Effects, error) {
	if r.fleet.fixed.Load() {
		o = fleetOrder{}
	}

	// reach returns the error with which the run ends at a point, if it does.
	reach := func(point string) error {
		switch point {
		case o.Crash:
			return r.crash(ctx)
		case o.Reject:
			return worker.Reject("Undeliverable", errors.New("no such address"))
		}
		return nil
	}
	charge := func(context.Context) (string, error) {
		r.charge(m.MessageID)
		if o.Lose {
			return "", worker.InDoubt(errors.New("no response"))
		}
		return "ch_1", reach("inside")
	}

	if _, err := worker.Load[struct{}](ctx, m, "prices"); err != nil {
		return worker.Effects{}, err
	}
	if err := reach("before"); err != nil {
		return worker.Effects{}, err
	}
	if r.fleet.claim.Lease > 0 {
		if _, err := worker.Once(ctx, m, "charge", charge); err != nil {
			return worker.Effects{}, err
		}
	}

	select {
	case <-time.After(time.Duration(o.Seconds) * time.Second):
	case <-ctx.Done():
	}
	return worker.Create(worker.Document{Type: "order", Content: m.Body}), cmp.Or(ctx.Err(), reach("after"))
}

// Reconcile implements [worker.Reconciler].
func (r *replica) Reconcile(ctx context.Context, _ worker.Message) (worker.Reconciliation, error) {
	return r.fleet.reconcile(ctx, r)
}

func (r *replica) charge(id string) {
	if r.isDead() {
		return
	}

	r.fleet.mu.Lock()
	defer r.fleet.mu.Unlock()
	r.fleet.charges[id]++
}

// crash is a fatal error in a handler.
func (r *replica) crash(ctx context.Context) error {
	time.Sleep(time.Second) // other messages are running by then
	if r.kill() {
		f := r.fleet
		f.mu.Lock()
		f.crashes++
		f.mu.Unlock()

		time.AfterFunc(f.restartDelay, func() { f.start() })
	}

	<-ctx.Done()
	return errProcessGone
}

// kill ends the process, so that nothing it still does has an effect. It reports whether it lived.
func (r *replica) kill() bool {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.dead {
		return false
	}

	r.dead = true
	for _, c := range r.conns {
		c.Close()
	}

	// go-amqp can leak a goroutine if a context and its connection end at the same instant.
	time.AfterFunc(time.Millisecond, r.stop)
	return true
}

func (r *replica) isDead() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.dead
}

func (r *replica) dial(ctx context.Context) (net.Conn, error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.dead {
		return nil, errProcessGone
	}

	c, err := r.fleet.services.Dial(ctx)
	if err == nil {
		r.conns = append(r.conns, c)
	}
	return c, err
}

// Do sends a request to Cosmos DB.
func (r *replica) Do(request *http.Request) (*http.Response, error) {
	if before := r.fleet.beforeStore.Load(); before != nil && !r.isDead() {
		if err := (*before)(r, request); err != nil {
			return nil, err
		}
	}
	if r.isDead() {
		return nil, errProcessGone
	}

	return r.fleet.services.Account.Transport().Do(request)
}
