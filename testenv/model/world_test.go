package model_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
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
	deadLetters = queue + "/$DeadLetterQueue"
	destination = "out"
	replies     = "replies"
	database    = "shop"
	container   = "accounts"

	giveUp = 50 * time.Minute // long after every deadline
)

// A world runs one scenario inside a synctest bubble.
type world struct {
	*scenario
	t        *testing.T
	start    time.Time
	broker   *servicebus.Broker
	account  *cosmosdb.Account
	plan     *fault.Plan
	history  *history.Log
	provider provider

	overlapUntil time.Time // zero before a migration

	fleetMu      sync.Mutex
	fleet        []*replica
	everStarted  []*replica
	started      uint64
	settings     settings
	incidentsEnd time.Duration

	register register
	stalled  atomic.Bool

	clients       sync.WaitGroup
	responses     sync.Map // of response, by the number of the request
	abandoned     sync.Map // of the last attempts of clients that gave up, by their numbers
	keyTurns      sync.Map // of chan struct{}, by key
	storeOutages  atomic.Int32
	afterQuietDay []cosmosdb.Document
	surveys       []survey
	observed      observation
}

func newWorld(t *testing.T, s *scenario) *world {
	w := &world{
		scenario: s,
		t:        t,
		start:    time.Now(),
		plan:     fault.Seed(s.seed, s.faults()...),
		history:  history.New(),
		settings: s.initial(),
		register: register{timeouts: map[string]*message{}},
	}
	queues := []servicebus.Queue{
		{
			Name:                     queue,
			LockDuration:             lockDuration,
			MaxDeliveryCount:         s.maxDeliveries(),
			RequiresSession:          s.sessions,
			DefaultMessageTimeToLive: queueTTL,
		},
		{Name: destination, RequiresDuplicateDetection: s.duplicateDetection, DefaultMessageTimeToLive: 7 * day},
		{Name: replies, DefaultMessageTimeToLive: 7 * day},
	}
	if s.duplicateDetection {
		queues[1].DuplicateDetectionHistoryTimeWindow = 7 * day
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

	w.populate()
	w.account.SetLag(cosmosdb.Lag{By: time.Duration(s.lagMillis) * time.Millisecond})

	return w
}

func (w *world) populate() {
	if w.layout == idKey {
		return
	}

	for _, partition := range w.usedPartitions() {
		if w.settings.layout == defaultKey && w.migration != noMigration {
			break // nothing is read
		}

		w.store(partition, total, 0)
		w.store(partition, accounts[0], 0)
		if w.viewExists {
			w.store(partition, view, 0)
		}
	}

	for range w.backlogSize() {
		due := servicebus.Map{{Key: servicebus.Symbol("x-opt-scheduled-enqueue-time"), Value: w.start.Add(7 * day)}}
		w.enqueue(servicebus.Message{Annotations: due, BodyKind: servicebus.BodyData, Data: [][]byte{nil}})
	}
}

func (w *world) elapsed() time.Duration { return time.Since(w.start) }

// run plays the scenario and sets w.observed, even if an assertion fails.
func (w *world) run() {
	defer w.close()
	defer func() { w.observed = w.observe() }()

	defer time.AfterFunc(recoveryTime, w.plan.Clear).Stop()
	defer w.limitThroughput().Stop()

	w.startFleet()
	for _, step := range w.timeline() {
		time.Sleep(step.at - w.elapsed())
		step.do()
	}
	w.settle()
	w.surveyClaims()

	if w.shortOverlap {
		w.outlastOverlap()
	}
	d := dice{rand.New(rand.NewPCG(w.seed, 1<<32))}
	if w.operator {
		w.workThroughClaims(d)
		w.workThroughDeadLetters(d)
		w.eraseCustomer(d)
		w.surveyClaims()
	}
	if w.quietDay {
		w.passQuietDay()
	}
	if w.quietDay && w.stopSessions {
		w.workThroughDeadLetters(d)
	}

	require.Empty(w.t, slices.Concat(w.broker.Refusals(), w.account.Refusals()))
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

	slices.SortStableFunc(steps, func(a, b step) int { return cmp.Compare(a.at, b.at) })

	return steps
}

// settle waits until clients and workers are idle, or the workers have long missed every deadline.
// In a session, each dead letter's retries delay all later messages.
func (w *world) settle() {
	deadline := max(w.elapsed(), w.lastIncident()) + giveUp
	if w.sessions {
		deadline += time.Duration(len(w.messages)) * retrySpread
	}

	wait := func() {
		for !w.idle() && w.elapsed() < deadline {
			time.Sleep(5 * time.Second)
		}
	}

	w.clients.Wait()
	wait()
	time.Sleep(burstEvery) // late writes land
	wait()
}

// awaitCalm waits until the faults have ended.
func (w *world) awaitCalm() {
	if w.faulty() {
		time.Sleep(max(w.faultsEnd(), w.lastIncident()) + burstEvery - w.elapsed())
	}
}

func (w *world) idle() bool {
	counts, err := w.broker.Counts(queue)
	require.NoError(w.t, err)

	unsent := func(d cosmosdb.Document) bool { return strings.Contains(d.Body, `"unsent":true`) }

	return counts.Total() == counts.DeadLettered+w.backlogSize()+w.countStopped() &&
		!slices.ContainsFunc(w.account.Documents(database, container), unsent)
}

// store writes a document as another service would.
func (w *world) store(partition int, id string, ttl time.Duration) {
	millis := w.elapsed().Milliseconds()
	d := map[string]any{"id": id, "code": id, "n": millis % 50}
	if slices.Contains(accounts, id) {
		d["note"] = fmt.Sprint("at ", millis)
		d["lines"] = dice{rand.New(rand.NewPCG(w.seed, uint64(millis)))}.lines()
	}
	if ttl > 0 {
		d["ttl"] = ttl.Seconds()
	}

	w.settings.place(d, partition)
	require.NoError(w.t, w.account.Seed(database, container, string(encode(d))))
}

func (w *world) snapshots(path string) []servicebus.Snapshot {
	messages, err := w.broker.Messages(path)
	require.NoError(w.t, err)

	return messages
}

// note adds an event of the test to the history.
func (w *world) note(op string, number int64, note string) {
	w.history.Add(history.Event{Op: op, Sequence: number, Note: note, Effect: true})
}

func (w *world) close() {
	w.stopFleet()
	for _, r := range w.everStarted {
		<-r.exited
	}

	w.broker.Close()
	w.account.Close()

	// A bubble must not end while calls of killed replicas are still waiting for their timeouts.
	time.Sleep(10 * time.Minute)
}
