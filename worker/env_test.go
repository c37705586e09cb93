package worker_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/storetest"
)

const dlq = "orders/$DeadLetterQueue"

// env runs workers in a synctest bubble, with the SDK client, the Service Bus emulator and an
// in-memory store.
type env struct {
	*testing.T
	broker  *servicebus.Broker
	faults  *fault.Plan
	history *history.Log
	mem     *storetest.Mem
	store   *storetest.Faulty
	handler worker.Handler
	ignored func(messageID string) bool
	logs    *logBuffer

	mu      sync.Mutex
	events  []worker.Event
	workers []*running
}

// bubble runs f in a new environment and then checks the history's invariants.
func bubble(t *testing.T, q servicebus.Queue, f func(e *env)) {
	t.Helper()
	bubbleWith(t, servicebus.Options{Config: servicebus.Config{Queues: []servicebus.Queue{q}}}, f)
}

func bubbleWith(t *testing.T, o servicebus.Options, f func(e *env)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		e := &env{T: t, faults: fault.Script(), history: history.New(), mem: storetest.NewMem(), logs: &logBuffer{}}
		e.store = storetest.NewFaulty(&historyStore{Mem: e.mem, log: e.history})
		e.handler = worker.HandlerFunc(order)
		for i := range o.Config.Queues {
			o.Config.Queues[i].Name = cmp.Or(o.Config.Queues[i].Name, "orders")
			if o.Config.Queues[i].DefaultMessageTimeToLive == 0 {
				o.Config.Queues[i].DefaultMessageTimeToLive = servicebus.Forever
			}
		}

		o.Faults = e.faults
		o.History = e.history
		b, err := servicebus.New(o)
		require.NoError(t, err)
		e.broker = b
		defer b.Close()
		defer e.stopAll()

		f(e)
		e.stopAll()

		// A client closed during link setup leaves its token refresh running until that fails.
		time.Sleep(time.Hour)
		require.NoError(e, history.Check(e.history.Events(), history.Expect{Ignored: e.ignored}))
		require.Empty(t, b.Refusals())
	})
}

// order stores the message body as one document.
func order(_ context.Context, m worker.Message) (worker.Effects, error) {
	return worker.Create(worker.Document{Type: "order", Content: m.Body}), nil
}

// historyStore records its operations in the history, as the Cosmos DB emulator does.
type historyStore struct {
	*storetest.Mem
	log *history.Log
}

func (r *historyStore) Commit(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	o, err := r.Mem.Commit(ctx, c)
	e := history.Event{
		Op:        history.CreateDocument,
		Entity:    "db/orders",
		Key:       c.DocumentID,
		Partition: fmt.Sprintf("%q", c.DocumentID),
	}

	switch {
	case o.Created:
		e.Status, e.Effect = 201, true
		r.log.Add(e)

	case o.Existing != nil:
		e.Status = 409
		r.log.Add(e)
		r.log.Add(history.Event{
			Op:        history.ReadDocument,
			Entity:    e.Entity,
			Key:       e.Key,
			Partition: e.Partition,
			Status:    200,
		})
	}
	return o, err
}

// Claim records a read if an inbox record already exists.
func (r *historyStore) Claim(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	o, err := r.Mem.Claim(ctx, c)
	if o.Existing != nil {
		r.log.Add(history.Event{
			Op:        history.ReadDocument,
			Entity:    "db/orders",
			Key:       c.DocumentID,
			Partition: fmt.Sprintf("%q", c.DocumentID),
			Status:    200,
		})
	}
	return o, err
}

func (r *historyStore) Find(ctx context.Context, partition, documentID string) (worker.Record, error) {
	record, err := r.Mem.Find(ctx, partition, documentID)
	if err == nil {
		r.log.Add(history.Event{
			Op:        history.ReadDocument,
			Entity:    "db/orders",
			Key:       documentID,
			Partition: fmt.Sprintf("%q", documentID),
			Status:    200,
		})
	}
	return record, err
}

// running is a started worker.
type running struct {
	*worker.Worker
	stop func()
	done chan struct{}
	err  error
	gate *gate // set if the worker can be killed
}

// A gate dials the broker, and refuses connections while shut.
type gate struct {
	e     *env
	delay time.Duration // of every byte, in each direction
	shut  atomic.Bool
}

// client returns a client with a dedicated connection to the emulator.
func (g *gate) client() (*azservicebus.Client, error) {
	return azservicebus.NewClientFromConnectionString(g.e.broker.ConnectionString("embedded.example"),
		&azservicebus.ClientOptions{
			NewWebSocketConn: func(ctx context.Context, _ azservicebus.NewWebSocketConnArgs) (net.Conn, error) {
				if g.shut.Load() {
					return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
				}

				conn, err := g.e.broker.Dial(ctx)
				if err != nil || g.delay == 0 {
					return conn, err
				}

				near, far := net.Pipe()
				go forwardBytes(far, conn, g.delay)
				go forwardBytes(conn, far, g.delay)
				return near, nil
			},
		})
}

func (e *env) client() (*azservicebus.Client, error) { return (&gate{e: e}).client() }

// start starts a worker. It is stopped when the test ends.
func (e *env) start(c worker.Config) *running {
	e.Helper()
	return e.startDistant(c, 0)
}

// startDistant starts a worker that has the given round trip to the broker.
func (e *env) startDistant(c worker.Config, roundTrip time.Duration) *running {
	e.Helper()
	g := &gate{e: e, delay: roundTrip / 2}
	r := e.startWithBroker(c, worker.NewBroker(g.client, "orders"))
	r.gate = g
	return r
}

// kill simulates SIGKILL: it drops every connection and stops r from reconnecting. Contexts are
// cancelled only after the client notices; doing both together can leak a go-amqp 1.7 send
// goroutine, which fails the bubble.
func (e *env) kill(r *running) {
	r.gate.shut.Store(true)
	e.broker.DropConnections()
	synctest.Wait()
	r.stop()
	r.Abort()
}

func (e *env) startWithBroker(c worker.Config, b worker.Broker) *running {
	e.Helper()
	if c.Observer == nil {
		c.Observer = e
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.NewJSONHandler(e.logs, nil))
	}

	c.Retry.Spread = cmp.Or(c.Retry.Spread, time.Second) // dead-letter poison messages quickly
	w, err := worker.New(c, b, e.store, e.handler)
	require.NoError(e, err)

	ctx, cancel := context.WithCancel(context.Background())
	r := &running{Worker: w, stop: cancel, done: make(chan struct{})}
	go func() {
		r.err = w.Run(ctx)
		close(r.done)
	}()

	e.workers = append(e.workers, r)
	return r
}

// startWarm starts a worker and commits one message to end its trial phase. It then discards that
// message's document and events.
func (e *env) startWarm(c worker.Config) *running {
	e.Helper()
	return e.startWarmWithBroker(c, worker.NewBroker(e.client, "orders"))
}

func (e *env) startWarmWithBroker(c worker.Config, b worker.Broker) *running {
	e.Helper()
	handler := e.handler
	e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		if m.MessageID == "proof" {
			return order(ctx, m)
		}
		return handler.Handle(ctx, m)
	})

	w := e.startWithBroker(c, b)
	e.send("proof", `{"n":1}`)
	e.await(time.Minute, "warmed up", func() bool { return e.drained() && w.Health().Breaker == "closed" })
	e.mem.Remove("proof")
	e.mu.Lock()
	defer e.mu.Unlock()

	e.events = nil
	return w
}

// stopAll stops every worker, even after a failure.
func (e *env) stopAll() {
	for _, w := range e.workers {
		w.stop()
		<-w.done
	}
}

// stop shuts a worker down and waits for it.
func (e *env) stop(r *running) {
	e.Helper()
	r.stop()
	<-r.done
	synctest.Wait() // let the broker see the disconnect
	require.NoError(e, r.err)
}

// Observe implements [worker.Observer].
func (e *env) Observe(ev worker.Event) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.events = append(e.events, ev)
}

// seen returns the events of a kind.
func (e *env) seen(k worker.EventKind) []worker.Event {
	e.mu.Lock()
	defer e.mu.Unlock()
	var found []worker.Event
	for _, ev := range e.events {
		if ev.Kind == k {
			found = append(found, ev)
		}
	}
	return found
}

func (e *env) count(k worker.EventKind) int { return len(e.seen(k)) }

// send sends a message as an ordinary client would.
func (e *env) send(id, body string) {
	e.Helper()
	e.sendAll(&azservicebus.Message{MessageID: &id, Body: []byte(body)})
}

func (e *env) sendAll(messages ...*azservicebus.Message) {
	e.Helper()
	c, err := e.client()
	require.NoError(e, err)

	s, err := c.NewSender("orders", nil)
	require.NoError(e, err)
	for _, m := range messages {
		require.NoError(e, s.SendMessage(context.Background(), m, nil))
	}
	require.NoError(e, c.Close(context.Background()))
}

// sendOrders sends orders with the ids "<prefix>0" and so on.
func (e *env) sendOrders(prefix string, n int) {
	e.Helper()
	messages := make([]*azservicebus.Message, n)
	for i := range messages {
		id := fmt.Sprintf("%s%d", prefix, i)
		messages[i] = &azservicebus.Message{MessageID: &id, Body: fmt.Appendf(nil, `{"orderId":%q,"amount":40}`, id)}
	}
	e.sendAll(messages...)
}

// await waits in fake time until cond holds, and fails the test when it does not within d.
func (e *env) await(d time.Duration, what string, cond func() bool) {
	e.Helper()
	if !simulation.Await(d, cond) {
		e.Fatalf("timed out after %v waiting for: %s\nqueue %+v\nevents %v\nlogs\n%s", d, what, e.counts(),
			e.kinds(), e.logs)
	}
	synctest.Wait()
}

func (e *env) kinds() map[worker.EventKind]int {
	e.mu.Lock()
	defer e.mu.Unlock()
	m := map[worker.EventKind]int{}
	for _, ev := range e.events {
		m[ev.Kind]++
	}
	return m
}

func (e *env) counts() servicebus.Counts {
	c, err := e.broker.Counts("orders")
	require.NoError(e, err)
	return c
}

// drained reports whether nothing is left in the queue but dead letters.
func (e *env) drained() bool {
	c := e.counts()
	return c.Active+c.Locked+c.Deferred+c.Scheduled == 0
}

func (e *env) deadLetters() []servicebus.Snapshot {
	e.Helper()
	m, err := e.broker.Messages(dlq)
	require.NoError(e, err)
	return m
}

// maxDeliveries returns the highest delivery count of any message.
func (e *env) maxDeliveries() int {
	most := 0
	for _, n := range e.deliveries() {
		most = max(most, n)
	}
	return most
}

// deliveries returns the latest delivery count of each message. Messages that the SDK releases
// between receive calls do not use a delivery.
func (e *env) deliveries() map[string]int {
	n := map[string]int{}
	for _, ev := range e.history.Events() {
		if ev.Op == history.Lock && ev.Effect {
			n[ev.Key] = max(n[ev.Key], ev.Delivery)
		}
	}
	return n
}

// ops counts the operations of one kind that took effect.
func (e *env) ops(op string) int {
	return e.history.Count(func(ev history.Event) bool { return ev.Op == op && ev.Effect })
}

// logBuffer collects log lines. It is safe for concurrent use.
type logBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.String()
}

// lines returns the log lines of an event.
func (l *logBuffer) lines(event string) []map[string]any {
	var found []map[string]any
	for line := range bytes.Lines([]byte(l.String())) {
		m := map[string]any{}
		if json.Unmarshal(line, &m) == nil && m["event"] == event {
			found = append(found, m)
		}
	}
	return found
}

// unreadyParts returns the components that have a health problem, sorted.
func unreadyParts(h worker.Health) []string {
	var p []string
	for _, problem := range h.Problems {
		p = append(p, problem.Part)
	}
	slices.Sort(p)
	return p
}

// pausing returns a handler that takes d unless its context ends.
func pausing(d time.Duration) worker.HandlerFunc {
	return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		select {
		case <-time.After(d):
			return order(ctx, m)
		case <-ctx.Done():
			return worker.Effects{}, context.Cause(ctx)
		}
	}
}

// slow returns a handler that takes d. Halfway through its first run it calls during, if not nil.
func slow(d time.Duration, during func()) worker.Handler {
	var once atomic.Bool
	return worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		time.Sleep(d / 2)
		if during != nil && once.CompareAndSwap(false, true) {
			during()
		}

		select {
		case <-time.After(d / 2):
		case <-ctx.Done():
			return worker.Effects{}, ctx.Err()
		}
		return order(ctx, m)
	})
}

// enqueueOrders adds orders directly to the broker, so it works when clients cannot connect.
func (e *env) enqueueOrders(n int) {
	e.Helper()
	for i := range n {
		id := fmt.Sprintf("q-%d", i)
		sendRaw(e, e.broker, id, fmt.Sprintf(`{"orderId":%q}`, id))
	}
}

func sendRaw(t require.TestingT, b *servicebus.Broker, id, body string) {
	_, err := b.Send("orders", servicebus.Message{
		Properties: &servicebus.Properties{MessageID: id},
		BodyKind:   servicebus.BodyData,
		Data:       [][]byte{[]byte(body)},
	})
	require.NoError(t, err)
}

// probeStatus returns the HTTP status of a health endpoint.
func probeStatus(w *running, path string) int {
	rec := httptest.NewRecorder()
	w.HealthHandler().ServeHTTP(rec, httptest.NewRequest("GET", path, nil))
	return rec.Code
}
