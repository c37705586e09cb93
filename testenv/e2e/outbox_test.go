package e2e_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
)

const twoQueues = `{"UserConfig":{"Namespaces":[{"Name":"sbemulatorns",
	"Queues":[{"Name":"orders"},{"Name":"stock"}]}]}}`

// reserving stores an order and sends two stock reservations.
func reserving(_ context.Context, m worker.Message) (worker.Effects, error) {
	return worker.Create(worker.Document{Type: "order", Content: m.Body}).Send(
		worker.Outgoing{Name: "reserve-1", To: "stock", Body: []byte(`{"line":1}`)},
		worker.Outgoing{Name: "reserve-2", To: "stock", Body: []byte(`{"line":2}`)},
	), nil
}

// outboxEnv runs test with a source queue, orders, and a destination queue, stock.
func outboxEnv(t *testing.T, records bool, ttl time.Duration, test func(w *env)) {
	t.Helper()
	short := func(q *servicebus.Queue) {
		if q.Name == "orders" {
			q.DefaultMessageTimeToLive = ttl
		}
	}

	inBubble(t, testenv.Options{Config: strings.NewReader(twoQueues), Queue: "orders", Adjust: short}, func(w *env) {
		w.records = records
		w.skipCheck = true // see requireDelivered
		test(w)
	})
}

// startReserver starts a worker that reserves stock.
func (w *env) startReserver(adjust ...func(*worker.Config)) *runner {
	w.t.Helper()
	gate := &gateway{env: w.Env}
	return w.startThrough(gate, worker.HandlerFunc(reserving), nil, append(adjust, func(c *worker.Config) {
		c.Outbox = worker.OutboxConfig{Destinations: []string{"stock"}, Sender: worker.NewSender(gate.serviceBus)}
	})...)
}

// startStockConsumer starts a consumer that stores reservations in the same container.
func (w *env) startStockConsumer() *runner {
	w.t.Helper()
	queue := w.Queue.Name
	w.Queue.Name = "stock"
	defer func() { w.Queue.Name = queue }()
	return w.startWith(worker.HandlerFunc(func(_ context.Context, m worker.Message) (worker.Effects, error) {
		return worker.Create(worker.Document{Type: "reservation", Content: m.Body}), nil
	}), nil, func(c *worker.Config) { c.Admission.Consumer = "stock" })
}

// requireDelivered drains the outboxes and asserts that each order's reservations were stored once.
func (w *env) requireDelivered(ids ...string) {
	w.t.Helper()
	down := w.startStockConsumer()
	w.waitFor(10*time.Minute, "everything to arrive", func() bool {
		c, err := w.Broker.Counts("stock")
		require.NoError(w.t, err)
		return c.Active+c.Locked == 0 && len(w.stored("reservation")) == 2*len(ids)
	})

	w.waitFor(time.Hour, "everything to be recorded as sent", func() bool { return len(w.stored("outbox")) == 0 })
	time.Sleep(10 * time.Minute) // allow time for any resend
	down.stopAndWait()

	require.Empty(w.t, w.deadLetters())
	require.Len(w.t, w.stored("order"), len(ids), "orders")
	require.Len(w.t, w.stored("reservation"), 2*len(ids), "reservations")
	require.Empty(w.t, w.stored("outbox"), "everything was sent")

	dead, err := w.Broker.Messages("stock/$DeadLetterQueue")
	require.NoError(w.t, err)
	require.Empty(w.t, dead, "copies have the same content")

	for _, id := range ids {
		require.Contains(w.t, w.sentIDs(), id+"~part.reserve-1")
		require.Contains(w.t, w.sentIDs(), id+"~part.reserve-2")
	}
}

// stored returns the ids of the documents of a type.
func (w *env) stored(kind string) []string {
	var ids []string
	for _, d := range w.Account.Documents(w.Database, w.Container) {
		if strings.Contains(d.Body, fmt.Sprintf(`"type":%q`, kind)) {
			ids = append(ids, d.ID)
		}
	}
	return ids
}

// sentIDs returns the ids that reached stock, in order.
func (w *env) sentIDs() []string {
	var ids []string
	for _, e := range w.History.Events() {
		if e.Op == history.Send && e.Entity == "stock" && e.Effect {
			ids = append(ids, e.Key)
		}
	}
	return ids
}

func TestOutbox_CrashAtEveryStep(t *testing.T) {
	simulation.Long(t)

	steps := []struct {
		name string
		rule func() *fault.Rule
	}{
		{"the lock", func() *fault.Rule { return fault.On(history.Lock).Key("1") }},
		{"the commit", func() *fault.Rule { return fault.On(history.ExecuteBatch).Key("1") }},
		{"the send", func() *fault.Rule { return fault.On(history.Send).Entity("stock") }},
		{"the outbox delete", func() *fault.Rule { return fault.On(history.DeleteDocument).Key("1~part.outbox") }},
		{"the completion", func() *fault.Rule { return fault.On(history.Complete).Key("1") }},
	}

	for _, records := range []bool{false, true} {
		for _, step := range steps {
			for _, after := range []bool{false, true} {
				for _, ttl := range []time.Duration{time.Hour, 30 * time.Second} {
					name := fmt.Sprintf("%s, after %t, records %t, message TTL %v", step.name, after, records, ttl)
					t.Run(name, func(t *testing.T) {
						outboxEnv(t, records, ttl, func(w *env) {
							victim := w.startReserver()
							w.waitFor(time.Minute, "ready", func() bool { return victim.worker.Health().Ready })
							kill := fault.Call(victim.kill)
							rule := step.rule()
							if records && step.name == "the commit" {
								rule = fault.On(history.ExecuteBatch).Key("1~part.inbox-record")
							}

							if after {
								w.Faults.Add(rule.After(kill))
							} else {
								w.Faults.Add(rule.Before(dropRequest(kill)))
							}

							w.send(order("1", `{"amount":40}`))
							w.waitFor(time.Minute, "the worker to die", victim.gate.isCut)
							w.Faults.Clear()
							if ttl < time.Minute {
								time.Sleep(5 * time.Minute) // the incoming message expires
								w.waitDrained(time.Minute)
							}

							w.startReserver()
							w.waitDrained(5 * time.Minute)
							if ttl < time.Minute && len(w.stored("order")) == 0 {
								require.Empty(w.t, w.sentIDs(), "nothing is sent without a commit")
								return
							}

							w.requireDelivered("1")
						})
					})
				}
			}
		}
	}
}

func TestOutbox_SurvivesLostResponses(t *testing.T) {
	for name, rule := range map[string]*fault.Rule{
		"commit":        fault.On(history.ExecuteBatch).Key("1"),
		"send":          fault.On(history.Send).Entity("stock"),
		"outbox delete": fault.On(history.DeleteDocument).Key("1~part.outbox"),
		"twenty sends":  fault.On(history.Send).Entity("stock").Times(20),
	} {
		t.Run(name, func(t *testing.T) {
			outboxEnv(t, false, time.Hour, func(w *env) {
				w.Faults.Add(rule.After(fault.DropReply()))
				w.startReserver()
				w.send(order("1", `{"amount":40}`))
				w.waitDrained(5 * time.Minute)
				w.requireDelivered("1")
			})
		})
	}
}

func TestOutbox_DuplicatesSendSameMessages(t *testing.T) {
	outboxEnv(t, true, time.Hour, func(w *env) {
		w.startReserver()
		w.startReserver()
		for range 50 {
			w.send(order("1", `{"amount":40}`))
		}

		w.waitDrained(5 * time.Minute)
		ids := w.sentIDs()
		slices.Sort(ids)
		require.Len(w.t, slices.Compact(ids), 2)
		w.requireDelivered("1")
	})
}

func TestOutbox_ThreeSequentialRoundTrips(t *testing.T) {
	outboxEnv(t, false, time.Hour, func(w *env) {
		r := w.startReserver()
		w.send(order("first", `{"amount":40}`))
		w.waitDrained(time.Minute)
		from := len(w.History.Events())
		w.send(order("1", `{"amount":40}`))
		w.waitDrained(time.Minute)
		time.Sleep(time.Second)

		var ops []string
		for _, e := range w.History.Events()[from:] {
			switch e.Op {
			case history.ExecuteBatch, history.CreateDocument, history.ReadDocument,
				history.Complete, history.DeleteDocument:
				ops = append(ops, e.Op)
			case history.Send:
				if e.Entity == "stock" {
					ops = append(ops, e.Op)
				}
			}
		}

		require.Contains(t, []string{
			"[cosmosdb.batch servicebus.send cosmosdb.delete servicebus.complete]",
			"[cosmosdb.batch servicebus.send servicebus.complete cosmosdb.delete]",
		},
			fmt.Sprint(slices.Compact(ops)), "messages are sent in one batch; delete and complete run concurrently")
		r.stopAndWait()
	})
}
