package devenv

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/postgres"
)

// storeTimeout is short, so that a stall of a few seconds outlasts several commits.
const storeTimeout = time.Second

// A postgresTrial runs the billing example on PostgreSQL, and audits its tables and events.
//
// The workers' role has synchronous_commit=off, which the store must override. The queue allows 50
// deliveries, because kills and outages follow each other.
type postgresTrial struct {
	*round
	orders *billingStream
	struck strikes // guarded by mu
}

// startPostgresTrial gives r its environment and messages.
func startPostgresTrial(ctx context.Context, r *round) (trial, error) {
	e, err := newBillingEnv(ctx, r.sys, billingOptions{
		billing: r.options.billing,
		lock:    tortureLock,
		workers: r.options.workers,
		faults:  fault.Seed(r.seed, randomFaults()...),
		settings: append(r.options.settings(), fmt.Sprint("WORKER_STORE_TIMEOUT=", storeTimeout),
			"WORKER_BREAKER_PROBE_BASE=200ms", "WORKER_BREAKER_PROBE_MAX=1s"),
	})
	if err != nil {
		return nil, err
	}

	// A worker holds a redelivered message that the handler rejects for a minute, in case of a late
	// write. A short round therefore sends such orders only after the faults.
	orders := newBillingStream(r.seed)
	if r.length < time.Minute {
		orders.poisonKinds = refusedOrders
	}

	r.env = e
	r.stream = orders
	return &postgresTrial{round: r, orders: orders, struck: strikes{}}, nil
}

func (t *postgresTrial) faults() []func(context.Context) error {
	return []func(context.Context) error{
		t.attackLoop(1, 8*time.Second, attack{workerFrozen, t.freeze}),
		t.attackLoop(2, 200*time.Millisecond, t.cutCommit(commitDropped, postgres.DropCommit),
			t.cutCommit(responseLost, postgres.LoseResponse), t.cutCommit(commitDelayed, postgres.DelayCommit)),
		t.attackLoop(3, 3*time.Second, attack{serverCrashed, t.crashServer},
			attack{standbyStalled, t.stallStandby}, attack{commitsLost, t.promoteStandby}),
	}
}

// strikes returns how often each kind of fault has struck so far.
func (t *postgresTrial) strikes() strikes {
	t.mu.Lock()
	defer t.mu.Unlock()

	s := maps.Clone(t.struck)
	s[workerKilled] = t.killed
	s[brokerFault] = t.Faults.Applied()
	return s
}

func (t *postgresTrial) missing() []strike { return t.strikes().missing() }

// calm sends every kind of poison once.
func (t *postgresTrial) calm() error {
	for kind := range poisonOrders {
		if err := t.sendOne(t.orders.poisonOf(kind)); err != nil {
			return err
		}
	}
	return nil
}

func (t *postgresTrial) unsent(ctx context.Context) (int, error) {
	return t.database.count(ctx, outboxTable)
}

func (t *postgresTrial) status() (string, error) {
	events, err := t.Broker.Counts(invoicesQueue)
	return fmt.Sprint("events ", events.Total()), err
}

// audit checks the invariants, and prints them with the round's figures.
func (t *postgresTrial) audit(ctx context.Context) error {
	l, err := t.readLedger(ctx, t.sent, t.orders.poison)
	if err != nil {
		return err
	}

	kinds, reasons := map[string]int{}, map[string]int{}
	for _, m := range l.sent {
		kinds[string(m.Kind)]++
	}
	for _, reason := range l.dead {
		reasons[reason]++
	}

	sent, listed := breakdown(kinds)
	t.sys.printLine("\nsent           %7d  %s", sent, listed)
	dead, listed := breakdown(reasons)
	t.sys.printLine("dead-lettered  %7d  %s", dead, listed)
	t.sys.printLine("invoices       %7d  for %d customers", len(l.invoices), len(l.balances))
	t.sys.printLine("events         %7d  counting copies", len(l.events))

	t.sys.printLine("\n struck  fault")
	struck := t.strikes()
	for _, kind := range allStrikes {
		t.sys.printLine("%7d  %s", struck[kind], kind)
	}

	report := l.audit()
	t.sys.printLine("")
	printReport(t.sys.stdout, report)
	return errors.Join(report.Err(), requireExercised(report))
}
