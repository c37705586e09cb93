package devenv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/traffic"
)

// demoLock is the shortest lock that the worker accepts, so a killed worker's message is
// redelivered quickly.
const demoLock = 5 * time.Second

// demoLimit is the timeout for each step.
const demoLimit = 60 * time.Second

func newDemo(sys system) *cobra.Command {
	var p programs
	var b billing
	var s store
	c := &cobra.Command{
		Use:   "demo",
		Short: "Send sample messages through real workers and show each outcome",
		Long: `Send sample messages through real workers and show each outcome.

There are three rounds: orderworker creates orders, shop updates existing documents (skipped if shop is not
installed), and two consumers read a topic, one of them with sessions. Each worker is a separate process with
the same variables as in Azure.

With --store postgres there is one round: the billing example creates invoices on a real server.

On a terminal the demo keeps running until Ctrl-C. Otherwise it exits with 0 if every outcome was as expected.`,
		Args: noArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := s.rejectFlags(c.Flags(), programFlags, billingFlags); err != nil {
				return err
			}
			if s == storePostgres {
				return runBillingDemo(c.Context(), b, sys)
			}
			return runDemo(c.Context(), p, sys)
		},
	}

	p.bind(c.Flags())
	b.bind(c.Flags())
	s.bind(c.Flags())
	return c
}

func runDemo(ctx context.Context, p programs, sys system) error {
	missing := p.find()
	if missing != nil && (p.orders == "" || !errors.Is(missing, errNotInstalled)) {
		return missing
	}

	sys.printLine("Running real workers against local Service Bus and Cosmos DB emulators.")
	sys.printLine(
		"Unlike in the templates, locks last %v and broker duplicate detection is off, so every copy arrives.",
		demoLock)
	return withDemo(ctx, sys, p, creates, func(orders *demo) error {
		err := orders.play(ctx, orders.newOrders, orders.repeats, orders.crash)
		if err != nil {
			return err
		}

		if missing != nil {
			sys.printLine("\nSkipping the round that updates documents: %v.", missing)
		} else {
			err = withDemo(ctx, sys, p, changes,
				func(changes *demo) error { return changes.play(ctx, changes.firstChanges, changes.laterChanges) })
		}
		if err == nil {
			err = withDemo(ctx, sys, p, subscribes, func(topic *demo) error { return topic.playTopic(ctx) })
		}
		if err != nil || !sys.terminal() {
			return err
		}
		return orders.stayUp(ctx, workerCommand(), `{"message_id":"2001","body":{"orderId":"2001","amount":5}}`)
	})
}

// A demo is one round, with its own emulators.
type demo struct {
	*env
	sys  system
	sent []*demoMessage
}

// withDemo calls [env.runDemo] on a new environment.
func withDemo(ctx context.Context, sys system, p programs, kind work, f func(*demo) error) error {
	e, err := newEnv(sys, p, kind, demoLock, nil, "WORKER_DRAIN_TIMEOUT=5s", "WORKER_RETRY_DEFER=true")
	if err != nil {
		return err
	}
	return e.runDemo(ctx, sys, f)
}

// runDemo calls f, stops the workers and closes e. Their logs are kept after a failure, but not
// after an interruption.
func (e *env) runDemo(ctx context.Context, sys system, f func(*demo) error) (err error) {
	defer func() { err = errors.Join(err, e.Close()) }()

	failed := f(&demo{env: e, sys: sys})
	stopped := e.stop()
	interrupted := ctx.Err() != nil
	if stopped != nil || failed != nil && !interrupted {
		sys.printLine("Worker logs are in %s", e.logs())
		return errors.Join(failed, stopped)
	}

	e.discard()
	if failed != nil {
		return errors.New("interrupted") // other errors are a consequence
	}

	return nil
}

// play runs the steps, prints each outcome and checks the invariants on the history.
func (d *demo) play(ctx context.Context, steps ...func(context.Context) error) error {
	if _, err := d.fleet.start(); err != nil {
		return err
	}

	d.sys.printLine("")
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}

	if wrong := d.report(); wrong > 0 {
		return fmt.Errorf("%s had an unexpected outcome; see the lines marked WRONG", textfmt.Count(wrong, "message"))
	}

	sent := map[int64]traffic.Message{}
	for _, m := range d.sent {
		sent[m.sequence] = m.Message
	}

	run, report := d.check(sent)
	if err := report.Err(); err != nil {
		return d.withEvidence(err)
	}

	d.sys.printLine("%d invariants hold over %d events: no message was lost, applied twice or partly applied.",
		len(report), len(run.Events))
	return nil
}

// playTopic runs the round of the topic. A dead letter there is the cause of any other failure.
func (d *demo) playTopic(ctx context.Context) error {
	err := d.subscribe(ctx)
	return cmp.Or(d.unexpectedDeadLetter(), err)
}

// sendAndWait sends messages, and returns when all are settled.
func (d *demo) sendAndWait(ctx context.Context, messages ...*demoMessage) error {
	if err := d.send(ctx, messages...); err != nil {
		return err
	}
	return d.wait(ctx, messages...)
}

// send sends messages and records their sequence numbers, assuming there is no other sender.
func (d *demo) send(ctx context.Context, messages ...*demoMessage) error {
	before := len(d.sent)
	lines := make([]string, len(messages))
	for i, m := range messages {
		lines[i] = m.line()
		if m.Before == "" {
			continue
		}
		if err := d.Account.Seed(d.Database, d.Container, m.Before); err != nil {
			return err
		}
	}

	ctx, cancel := context.WithTimeout(ctx, demoLimit)
	defer cancel()

	if err := d.fleet.send(ctx, lines...); err != nil {
		return err
	}

	arrived := d.arrived()
	if len(arrived) != before+len(messages) {
		return fmt.Errorf("%d messages were sent and %d arrived", len(messages), len(arrived)-before)
	}

	for i, m := range messages {
		m.sequence = arrived[before+i].Sequence
	}

	d.sent = append(d.sent, messages...)
	return nil
}

// arrived returns the events of all successful sends to the workers.
func (d *demo) arrived() []history.Event {
	var sent []history.Event
	for _, e := range d.History.Events() {
		if e.Op == history.Send && e.Effect && e.Entity != invoicesQueue {
			sent = append(sent, e)
		}
	}
	return sent
}

// wait blocks until every message is settled. It returns an error on timeout, at an unexpected
// dead letter, or if a worker exits.
func (d *demo) wait(ctx context.Context, messages ...*demoMessage) error {
	limited, cancel := context.WithTimeout(ctx, demoLimit)
	defer cancel()

	done, err := poll(limited, 20*time.Millisecond, func() (bool, error) {
		messages = slices.DeleteFunc(messages,
			func(m *demoMessage) bool { return m.outcome(d.History.Events()) != nil })
		_, err := d.fleet.alive()
		return len(messages) == 0, cmp.Or(err, d.unexpectedDeadLetter())
	})

	switch {
	case err != nil || done:
		return err
	case ctx.Err() != nil:
		return errors.New("interrupted")
	}

	return fmt.Errorf("message %s was not settled within %v", messages[0].ID, demoLimit)
}

// report prints each outcome and returns the number of unexpected ones.
func (d *demo) report() (wrong int) {
	events := d.History.Events()
	d.sys.printLine("")
	for _, m := range d.sent {
		o := m.outcome(events)
		text, why := o.summary(), m.why
		if o != nil && !o.completed {
			why = d.description(m.sequence)
		}
		if mismatch := m.mismatch(o); mismatch != "" {
			text = "WRONG: " + mismatch
			wrong++
		}
		d.sys.printLine("%-6s %s\n       %s: %s", m.ID, m.what, text, why)
	}

	d.sys.printLine("")
	return wrong
}

// stayUp keeps everything running and reports each further message, until Ctrl-C. It suggests that
// the user send a sample with the command worker.
func (d *demo) stayUp(ctx context.Context, worker, sample string) error {
	d.sys.printLine("\nThe worker keeps running until Ctrl-C. Try it from another terminal:\n")
	printExports(d.sys.stdout, d.Env, d.database, d.at)
	d.sys.printLine("")
	d.sys.printLine("echo '%s' | %s send   # send it twice, then change the amount", sample, worker)
	d.sys.printLine("%s deadletter list   # dead letters and their verdicts", worker)
	d.sys.printLine("curl -s http://%s/queues   # message counts\n", d.at.Management)

	stopUI, err := d.fleet.serveUI(d.sys.stdout)
	if err != nil {
		return err
	}
	defer stopUI()

	shown := map[int64]bool{}
	for _, m := range d.sent {
		shown[m.sequence] = true
	}

	describe := (*outcome).summary
	if d.database != nil { // its writes are not in the history
		describe = (*outcome).settlement
	}

	_, err = poll(ctx, 100*time.Millisecond, func() (bool, error) {
		for _, e := range d.arrived() {
			if o := outcomeOf(d.History.Events(), e.Sequence, e.Key); o != nil && !shown[e.Sequence] {
				shown[e.Sequence] = true
				d.sys.printLine("  %s: %s %s", e.Key, describe(o), d.description(e.Sequence))
			}
		}
		_, err := d.fleet.alive()
		return false, err
	})
	if err != nil {
		return errors.Join(errors.New("the worker exited"), err)
	}

	d.sys.printLine("\nStopping.")
	return nil
}
