package devenv

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/testenv/traffic"
)

// env combines the emulators with the workers of one round.
type env struct {
	*testenv.Env
	at    testenv.Addresses
	fleet *fleet
	work  work
	// next is the downstream consumer of fleet's messages, or the topic's second consumer. It may
	// be nil.
	next *fleet
	// provider is the payment provider. It may be nil.
	provider *provider
}

// work selects a round's workload.
type work int

// Each shop workload includes the previous one.
const (
	creates work = iota // orderworker creates orders
	changes             // shop also updates documents, with a separate inbox record per message
	sends               // shop also sends messages
	claims              // shop also claims messages and charges a payment provider
)

// subscribes runs orderworker as two consumers of a topic.
const subscribes work = -1

// newEnv serves an environment without duplicate detection, so that every copy reaches the workers.
func newEnv(
	sys system,
	p programs,
	kind work,
	lock time.Duration,
	faults *fault.Plan,
	settings ...string,
) (*env, error) {
	options := testenv.Options{Faults: faults, Adjust: func(q *servicebus.Queue) {
		q.LockDuration, q.RequiresDuplicateDetection = lock, false
	}}
	switch {
	case kind == subscribes:
		options.Config, options.Queue = strings.NewReader(topicConfig), "order-events/Subscriptions/billing"
	case kind >= sends:
		options.Config = strings.NewReader(traffic.Config)
	}

	embedded, err := testenv.New(options)
	if err != nil {
		return nil, err
	}

	e := &env{Env: embedded, work: kind}
	if e.at, err = embedded.Serve(context.Background(), testenv.Addresses{}); err == nil {
		err = e.addFleets(sys, p,
			append(append(embedded.Environ(), "WORKER_HEALTH_ADDRESS=off", "WORKER_RETRY_SPREAD=1s"), settings...))
	}
	if err != nil {
		return nil, errors.Join(err, embedded.Close())
	}

	return e, nil
}

// addFleets configures the workers of this round.
func (e *env) addFleets(sys system, p programs, settings []string) (err error) {
	if e.work <= creates {
		e.fleet, err = newFleet(p.orders, workerEnvironment(sys.environ, settings))
		if err == nil && e.work == subscribes {
			e.next, err = newFleet(
				p.orders,
				workerEnvironment(sys.environ,
					append(settings, "SERVICEBUS_SUBSCRIPTION=shipping", "SERVICEBUS_SESSIONS=true")),
			)
		}
		return err
	}

	shopSettings := append(slices.Clone(settings), "WORKER_PARTITION=property:"+traffic.EntityProperty)
	if e.work >= sends {
		shopSettings = append(shopSettings, "SHOP_SENDS=true", "WORKER_DESTINATIONS="+traffic.Deliveries+","+traffic.Events,
			"WORKER_OUTBOX_EVERY=1s", "WORKER_OUTBOX_AFTER=10s")
	}
	if e.fleet, err = newFleet(p.shop, workerEnvironment(sys.environ, shopSettings)); err != nil || e.work < sends {
		return err
	}

	settings = append(settings, "SERVICEBUS_QUEUE="+traffic.Deliveries, "COSMOS_CONTAINER="+traffic.Deliveries)
	e.next, err = newFleet(p.orders, workerEnvironment(sys.environ, settings))
	return errors.Join(
		err,
		e.Account.CreateContainer(
			e.Database,
			cosmosdb.ContainerSpec{
				ID:           traffic.Deliveries,
				PartitionKey: []string{"/pk"},
				KeyVersion:   2,
				DefaultTTL:   -1,
			},
		),
	)
}

// fleets returns the fleets in use.
func (e *env) fleets() []*fleet {
	if e.next == nil {
		return []*fleet{e.fleet}
	}
	return []*fleet{e.fleet, e.next}
}

// stop stops all workers gracefully.
func (e *env) stop() error {
	var errs []error
	for _, f := range e.fleets() {
		errs = append(errs, f.stop())
	}
	return errors.Join(errs...)
}

// discard removes the logs of all workers.
func (e *env) discard() {
	for _, f := range e.fleets() {
		f.discard()
	}
}

// logs returns the workers' log directories, for display.
func (e *env) logs() string {
	var dirs []string
	for _, f := range e.fleets() {
		dirs = append(dirs, f.logs)
	}
	return strings.Join(dirs, " and ")
}

// allowedReasons are the expected dead-letter reasons for an order. Any other reason, especially
// MaxDeliveryCountExceeded, violates a guarantee.
var allowedReasons = traffic.Words{
	Conflict:   "ContentConflict",
	Unreadable: []string{"EmptyBody", "NotJSON", "BodyNotObject", "InvalidUTF8", "DuplicateName"},
}

// auditPromise is checked by comparing message and document contents.
const auditPromise = "Stored data matches the messages: one content per ID, sums, versions and rejections."

// sendingPromise is checked against both containers and the broker's history.
const sendingPromise = "Committed outgoing messages arrive in order and are applied once; nothing else is sent."

// chargePromise is checked against the payment provider's records.
const chargePromise = "Only stored orders were charged, once each; retries knew of attempts that may have charged."

// check verifies every invariant on a drained environment.
func (e *env) check(sent map[int64]traffic.Message) (traffic.Run, history.Report) {
	run := traffic.Run{
		Sent:      sent,
		Queue:     e.Queue.Name,
		Events:    e.History.Events(),
		Documents: e.documents(e.Container),
		Records:   e.work != creates,
		Claims:    e.work == claims,
		Words:     allowedReasons,
	}
	expect := e.Expect()
	if e.next != nil {
		run.Delivered = e.documents(traffic.Deliveries)
		expect.Stored = slices.AppendSeq(expect.Stored, maps.Keys(run.Delivered))
	}

	checked, violations := run.AuditOutgoing()
	report := append(history.Examine(run.Events, run.Expect(expect)), promise(auditPromise, len(sent), run.Audit()),
		promise(sendingPromise, checked, violations))
	if checked, violations = 0, nil; e.provider != nil {
		checked, violations = e.provider.Audit(run)
	}

	return run, append(report, promise(chargePromise, checked, violations))
}

// documents returns a container's documents as JSON, by ID.
func (e *env) documents(container string) map[string]string {
	documents := map[string]string{}
	for _, d := range e.Account.Documents(e.Database, container) {
		if !history.IsManifest(d.ID) {
			documents[d.ID] = d.Body
		}
	}
	return documents
}

func promise(sentence string, checked int, violations []string) history.Promise {
	p := history.Promise{Sentence: sentence, Checked: checked}
	for _, w := range violations {
		p.Broken = append(p.Broken, history.Violation{What: w})
	}
	return p
}

// withEvidence saves the history and adds its path and the log directories to err.
func (e *env) withEvidence(err error) error {
	name, saveErr := history.Save(e.History, "")
	return errors.Join(fmt.Errorf("%w\nWorker logs are in %s, the history is in %s", err, e.logs(), name),
		saveErr)
}
