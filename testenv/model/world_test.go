package model_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
)

const (
	queue       = "in"
	destination = "out"
	database    = "shop"
	container   = "accounts"
)

// The operations that this test adds to the history.
const (
	opRun         = "handler.run"
	opCall        = "handler.call"
	opCallInDoubt = "handler.call-in-doubt" // the handler was told that an earlier attempt may have called
	opIncident    = "test.incident"
)

// A world runs one scenario inside a synctest bubble.
type world struct {
	*scenario
	t       *testing.T
	start   time.Time
	broker  *servicebus.Broker
	account *cosmosdb.Account
	plan    *fault.Plan
	history *history.Log

	fleetMu sync.Mutex
	fleet   []*replica
	started int

	calls     atomic.Int64
	running   sync.WaitGroup
	storeDown atomic.Bool
	called    sync.Map // the keys that the external system has seen
}

// An observation is what the emulators saw of a run.
type observation struct {
	start  time.Time
	events []history.Event
	sent   []servicebus.Snapshot
	dead   []servicebus.Snapshot
}

func newWorld(t *testing.T, s *scenario) *world {
	w := &world{scenario: s, t: t, start: time.Now(), plan: fault.Seed(s.seed, s.faults()...), history: history.New()}
	queues := []servicebus.Queue{
		{Name: queue, LockDuration: lockDuration, MaxDeliveryCount: s.maxDeliveries(), RequiresSession: s.sessions},
		{Name: destination},
	}

	var err error
	w.broker, err = servicebus.New(servicebus.Options{
		Config:  servicebus.Config{Queues: queues},
		Faults:  w.plan,
		History: w.history,
	})
	require.NoError(t, err)

	w.account, err = cosmosdb.New(cosmosdb.Options{Faults: w.plan, History: w.history})
	require.NoError(t, err)
	require.NoError(t, w.account.CreateContainer(database, s.container()))

	for partition := range s.partitions {
		w.store(partition, total)
		w.store(partition, accounts[0])
		if s.viewExists {
			w.store(partition, view)
		}
	}
	w.account.SetLag(cosmosdb.Lag{By: time.Duration(s.lagMillis) * time.Millisecond})

	return w
}

func (w *world) elapsed() time.Duration { return time.Since(w.start) }

// run plays the scenario and waits until the workers are idle, or have long missed every deadline.
func (w *world) run() observation {
	defer w.close()

	w.fleetMu.Lock()
	for range w.replicas {
		w.fleet = append(w.fleet, w.startReplica())
	}
	w.fleetMu.Unlock()

	for _, step := range w.timeline() {
		time.Sleep(step.at - w.elapsed())
		step.do()
	}

	for !w.idle() && w.elapsed() < 50*time.Minute {
		time.Sleep(5 * time.Second)
	}
	time.Sleep(burstEvery) // late writes land

	sent, err := w.broker.Messages(destination)
	require.NoError(w.t, err)
	dead, err := w.broker.Messages(queue + "/$DeadLetterQueue")
	require.NoError(w.t, err)
	require.Empty(w.t, slices.Concat(w.broker.Refusals(), w.account.Refusals()))

	return observation{start: w.start, events: w.history.Events(), sent: sent, dead: dead}
}

type step struct {
	at time.Duration
	do func()
}

func (w *world) timeline() []step {
	var steps []step
	for _, m := range w.messages {
		steps = append(steps, step{m.at, func() { w.send(m) }})
	}
	for _, i := range w.incidents {
		steps = append(steps, step{i.at, func() { w.cause(i) }})
	}
	if w.faulty() {
		steps = append(steps, step{recoveryTime, w.plan.Clear})
	}

	slices.SortStableFunc(steps, func(a, b step) int { return cmp.Compare(a.at, b.at) })

	return steps
}

func (w *world) send(m *message) {
	properties := &servicebus.Properties{MessageID: m.key, Subject: new(fmt.Sprint("route", m.route))}
	if w.sessions {
		properties.GroupID = &m.session
	}

	number, err := w.broker.Send(queue, servicebus.Message{
		Properties: properties,
		ApplicationProperties: servicebus.Map{
			{Key: "tenant", Value: tenant},
			{Key: "customer", Value: w.layout.customer(m.partition)},
		},
		BodyKind: servicebus.BodyData,
		Data:     [][]byte{encode(m.content)},
	})
	require.NoError(w.t, err)
	require.Equal(w.t, m.number, number)
}

// store writes a document as another service would.
func (w *world) store(partition int, id string) {
	d := map[string]any{"id": id, "code": id, "n": w.elapsed().Milliseconds() % 50}
	w.layout.place(d, partition)
	require.NoError(w.t, w.account.Seed(database, container, string(encode(d))))
}

// afterCall kills the replica that made an external call, if the scenario marks that call as fatal.
func (w *world) afterCall(r *replica) {
	if !slices.Contains(w.fatalCalls, w.calls.Add(1)) || w.elapsed() >= recoveryTime {
		return
	}

	w.fleetMu.Lock()
	target := slices.Index(w.fleet, r)
	w.fleetMu.Unlock()

	if target >= 0 { // otherwise it is already shutting down
		w.cause(incident{kind: kill, target: target})
	}
}

func (w *world) cause(i incident) {
	w.fleetMu.Lock()
	defer w.fleetMu.Unlock()

	note := func(detail any) {
		w.history.Add(history.Event{Op: opIncident, Note: fmt.Sprintf("%s: %v", i.kind, detail), Effect: true})
	}

	switch i.kind {
	case foreignWrite:
		w.store(i.target, i.id)
	case kill:
		note(w.fleet[i.target].name)
		w.fleet[i.target].kill()
		w.fleet[i.target] = w.startReplica()
	case restart:
		note(w.fleet[i.target].name)
		w.fleet[i.target].stop()
		w.fleet[i.target] = w.startReplica()
	case storeOutage:
		note(i.length)
		w.storeDown.Store(true)
		time.AfterFunc(i.length, func() { w.storeDown.Store(false) })
	case destinationOutage:
		note(i.length)
		require.NoError(w.t, w.broker.SetStatus(destination, servicebus.SendDisabled))
		time.AfterFunc(i.length, func() { w.broker.SetStatus(destination, servicebus.Active) })
	}
}

func (w *world) idle() bool {
	counts, err := w.broker.Counts(queue)
	require.NoError(w.t, err)

	unsent := func(d cosmosdb.Document) bool { return strings.Contains(d.Body, `"unsent":true`) }

	return counts.Total() == counts.DeadLettered &&
		!slices.ContainsFunc(w.account.Documents(database, container), unsent)
}

func (w *world) close() {
	w.fleetMu.Lock()
	for _, r := range w.fleet {
		r.stop()
	}
	w.fleetMu.Unlock()
	w.running.Wait()

	w.broker.Close()
	w.account.Close()

	// A bubble must not end while calls of killed replicas are still waiting for their timeouts.
	time.Sleep(10 * time.Minute)
}
