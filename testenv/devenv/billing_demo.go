package devenv

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/traffic"
)

// billingSample is an input line for the billing example's send command.
const billingSample = `{"message_id":"2001","body":{"orderId":"2001","customerId":"ada","cents":500}}`

func runBillingDemo(ctx context.Context, b billing, sys system) error {
	if err := b.find(); err != nil {
		return err
	}

	sys.printLine("Running the billing example against a real PostgreSQL server and a local Service Bus emulator.")
	sys.printLine("Locks last %v and broker duplicate detection is off, so every copy arrives.", demoLock)
	e, err := newBillingEnv(ctx, sys, billingOptions{billing: b, lock: demoLock, workers: 1, settings: []string{
		"WORKER_DRAIN_TIMEOUT=5s", "WORKER_KEEP_BODIES=true",
	}})
	if err != nil {
		return err
	}

	sys.printLine("Created the example's tables from %s, and the inbox with billing migrate.", b.schema)
	return e.runDemo(ctx, sys, func(d *demo) error {
		if err := (&billingDemo{demo: d}).play(ctx); err != nil || !sys.terminal() {
			return err
		}
		return d.stayUp(ctx, programCommand(b.program), billingSample)
	})
}

// A billingDemo sends one message at a time, so that it can show what each has changed.
type billingDemo struct {
	*demo
	// invoices is the number of invoices that have been shown.
	invoices int
}

// bill returns an order that is expected to create the given number of invoices.
func bill(id, customer string, cents int64, what string, invoices int) *demoMessage {
	o := billingOrder{OrderID: id, CustomerID: customer, Cents: cents}
	return &demoMessage{Message: o.message(traffic.New), what: what, writes: invoices, deliveries: 1}
}

func (d *billingDemo) play(ctx context.Context) error {
	first, err := d.fleet.start()
	if err != nil {
		return err
	}

	d.sys.printLine("\nWorker 1 starts.\n")
	for _, m := range []*demoMessage{
		bill("1001", "ada", 4000, "new order", 1),
		bill("1002", "ada", 1250, "new order of the same customer", 1),
		bill("1001", "ada", 4000, "exact duplicate", 0),
		bill("1001", "ada", 40000, "same id, different amount", 0).dead("ContentConflict"),
		bill("1003", "ada", creditLimit, "order that the handler rejects", 0).dead("OverCreditLimit"),
	} {
		if err := d.sendAndWait(ctx, m); err != nil {
			return err
		}
		if err := d.show(ctx, m); err != nil {
			return err
		}
	}

	if err := d.crash(ctx, first); err != nil {
		return err
	}
	return d.audit(ctx)
}

// crash kills the worker as it sends the event, between the commit and the settlement.
func (d *billingDemo) crash(ctx context.Context, worker *process) error {
	d.Faults.Add(fault.On(history.Send).Entity(invoicesQueue).After(fault.Call(worker.kill)))
	d.sys.printLine(
		"\nSending another order, and killing worker 1 (SIGKILL to process %d) between commit and complete.",
		worker.pid())

	m := bill("1004", "ada", 700, "new order; its worker is killed between commit and complete", 1)
	m.deliveries = 2
	if err := d.sendAndReplace(ctx, m, worker); err != nil {
		return err
	}

	d.sys.printLine("")
	return d.show(ctx, m)
}

// show prints a settled message's outcome and its effect on the tables.
func (d *billingDemo) show(ctx context.Context, m *demoMessage) error {
	l, err := d.readLedger(ctx, nil, nil)
	if err != nil {
		return err
	}

	created := l.invoices[d.invoices:]
	d.invoices = len(l.invoices)
	o := m.outcome(d.History.Events())
	o.written = len(created)

	effect := "no new invoice"
	if len(created) > 0 {
		effect = fmt.Sprintf("invoice %d for %d cents", created[0].Number, created[0].Cents)
	}
	d.sys.printLine("%-6s %s\n       %s: %s; the balance of %s is %d", m.ID, m.what, o.settlement(), effect, m.Entity,
		l.balances[m.Entity])
	if !o.completed {
		d.sys.printLine("       %s", d.description(m.sequence))
	}

	if o.written != m.writes {
		return fmt.Errorf("message %s created %d invoices, expected %d", m.ID, o.written, m.writes)
	}
	if mismatch := m.mismatch(o); mismatch != "" {
		return fmt.Errorf("message %s: %s", m.ID, mismatch)
	}
	return nil
}

func (d *billingDemo) audit(ctx context.Context) error {
	sent := map[int64]traffic.Message{}
	for _, m := range d.sent {
		sent[m.sequence] = m.Message
	}

	// The audit reports an outbox that is still not empty.
	limited, cancel := context.WithTimeout(ctx, demoLimit)
	defer cancel()
	_, waitErr := poll(limited, 50*time.Millisecond, func() (bool, error) {
		left, err := d.database.count(ctx, outboxTable)
		return left == 0, err
	})

	l, err := d.readLedger(ctx, sent, map[string]string{"1003": "OverCreditLimit"})
	if err := errors.Join(waitErr, err); err != nil {
		return err
	}

	report := l.audit()
	d.sys.printLine("")
	printReport(d.sys.stdout, report)
	if err := report.Err(); err != nil {
		return d.withEvidence(err)
	}

	d.sys.printLine("\nAll invariants hold: %d messages left %d invoices and %d events, counting copies.", len(sent),
		len(l.invoices), len(l.events))
	return nil
}
