package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/spf13/cobra"

	"github.com/orderworker/orderworker/internal/brokerfault"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
	"github.com/orderworker/orderworker/worker/app/internal/driver"
	"github.com/orderworker/orderworker/worker/app/internal/flagvalue"
	"github.com/orderworker/orderworker/worker/app/internal/settings"
)

// peekTimeout bounds one broker operation, including the connection.
const peekTimeout = 20 * time.Second

func newCheck(sys system) *cobra.Command {
	var peek int
	var output string
	c := &cobra.Command{
		Use:   "check",
		Short: "Check configuration, connectivity and permissions (read-only)",
		Args:  cobra.NoArgs,
		Long: `Check configuration, connectivity and permissions, and suggest fixes (read-only).

Checks the store and its setup, the consumer manifest, the queue, the destinations and the
permissions that the program declares. Run it with the worker's identity and settings. --peek N
also previews the decision for the next N messages without locking them.

Exit codes: 0 if the worker can run, 1 if the check itself failed, 2 for invalid settings or usage,
3 when a fault was found.`,
		RunE: func(c *cobra.Command, _ []string) error {
			configs, err := resolveSources(sys, c.Flags(), settings.Everything)
			if err != nil {
				return err
			}

			reports := make([]*checkReport, len(configs))
			faults := 0
			for i, cfg := range configs {
				if reports[i], err = checkSource(c.Context(), sys, cfg, peek); err != nil {
					return err
				}
				faults += reports[i].faults()
			}

			if err := writeReports(sys.Stdout, reports, output); err != nil {
				return err
			}
			if faults > 0 {
				return cli.WithCode(cli.ExitDifferent, fmt.Errorf("%s found", textfmt.Count(faults, "fault")))
			}

			return nil
		},
	}

	sys.bind(c.Flags(), settings.Everything)
	c.Flags().Var(flagvalue.Int(&peek, 0, flagvalue.MaxInt), "peek", "preview the decision for the next N messages")
	cli.OutputFlag(c, &output, "table", "json")
	return c
}

// writeReports writes one report per source. The JSON output is an object for one source and an
// array for several.
func writeReports(out io.Writer, reports []*checkReport, form string) error {
	if form == "json" && len(reports) == 1 {
		return cli.WriteJSON(out, reports[0])
	}
	if form == "json" {
		return cli.WriteJSON(out, reports)
	}
	for _, r := range reports {
		if err := r.write(out); err != nil {
			return err
		}
	}
	return nil
}

// checkReport is the result of checking one source.
type checkReport struct {
	config config
	// unrecorded is true if the manifest is known to have no generation of the source.
	unrecorded bool

	Source   string          `json:"source,omitempty"`
	Checked  []string        `json:"checked"`
	Findings driver.Findings `json:"findings"`
	Previews []previewLine   `json:"previews"`
	// Notes are informational.
	Notes []string `json:"notes"`
}

func (r *checkReport) addFinding(severity, about, fix, format string, args ...any) {
	r.Findings.Add(severity, about, fix, format, args...)
}

func (r *checkReport) addNote(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

func (r *checkReport) faults() int {
	n := 0
	for _, f := range r.Findings {
		if f.Severity == driver.Fault {
			n++
		}
	}
	return n
}

// checkSource runs every check. Problems go in the report; an error means that checking failed.
func checkSource(ctx context.Context, sys system, c config, peek int) (*checkReport, error) {
	r := &checkReport{
		config:   c,
		Source:   c.Source,
		Findings: driver.Findings{},
		Previews: []previewLine{},
		Checked: []string{
			fmt.Sprintf("%s %s at %s", c.Place.Noun, c.Place.Name, c.Place.Address),
			// Reading entity settings needs the Manage permission, which a worker should not have.
			fmt.Sprintf(
				"queue %s, except its settings, which need the Manage permission: confirm that its lock "+
					"duration is %s and its maximum delivery count %d",
				c.Broker.Queue, c.Worker.LockDuration, c.Worker.MaxDeliveryCount),
		},
	}

	r.checkSettings()
	store := r.checkStore(ctx)
	if store != nil {
		defer store.Close()
		defer r.checkProgram(ctx, sys, store)()
	}

	r.checkDestinations(ctx)
	messages, err := c.peek(ctx, max(peek, minPeekSample))
	r.noteBandwidth(messages)
	r.checkQueue(messages, err)
	r.checkScheduled(ctx, messages)
	if store != nil && (err == nil || brokerfault.Of(err) == brokerfault.NotAllowed) { // the broker responds
		r.checkLocation(ctx, store.Location())
	}
	if len(messages) == 0 || c.Worker.Sessions || store == nil || r.config.program.Handler == nil {
		return r, nil
	}

	return r, r.preview(ctx, store, messages, peek)
}

// checkProgram runs the program's Setup and readiness checks, and returns its shutdown function.
func (r *checkReport) checkProgram(ctx context.Context, sys system, store driver.Store) (stop func()) {
	env, err := r.config.setUp(ctx, sys, store, noopTelemetry())
	if err != nil {
		r.addFinding(driver.Fault, "program", "The worker cannot start until this is fixed.", "%v", err)
		return func() {}
	}

	for _, w := range r.config.programWarnings(env) {
		r.addFinding(driver.Warning, w.about, w.fix, "%s", w.problem)
	}

	// Only a warning, because an operator may run check without the secrets that the routes need.
	_, err = newMux(env.routes)
	if err != nil && r.config.Listen.HTTP != settings.Off {
		r.addFinding(driver.Warning, "routes", "With these settings, run does not start.", "%v", err)
	}

	r.config.program.Handler = env.handler
	for _, p := range env.problems(ctx) {
		r.addFinding(driver.Fault, "program", "The worker is not ready until this check passes.", "%s: %s", p.Part,
			p.Detail)
	}

	return env.stop
}

// minPeekSample is the sample size for noticing a setting that fits no message.
const minPeekSample = 5

// checkSettings adds the warnings that need no I/O.
func (r *checkReport) checkSettings() {
	w, partition := r.config.Worker, r.config.Worker.Admission.Partition
	warn := func(wrong bool, about, fix, format string, args ...any) {
		if wrong {
			r.addFinding(driver.Warning, about, fix, format, args...)
		}
	}

	warn(w.DrainTimeout > 35*time.Second, "drain",
		"Lower WORKER_DRAIN_TIMEOUT, or make the grace period 25 seconds longer than it.",
		"a drain timeout of %s does not fit the templates' grace period of 60s",
		w.DrainTimeout)
	warn(w.MaxDeliveryCount < 3, "deliveries",
		"Configure the queue with 10, and set WORKER_MAX_DELIVERY_COUNT to the same.",
		"with a maximum delivery count of %d, two killed workers dead-letter a healthy message",
		w.MaxDeliveryCount)

	// An operator cannot change a partition that the program has declared.
	chosen := r.config.program.Partition.IsKey()
	warn(partition.FromBody() && chosen && !r.config.Place.Unpartitioned, "partition",
		"Have the sender set an application property, and use property:NAME. Duplicate detection on the "+
			"queue catches key reuse within its window.",
		"the partition is read from the body (%s): a message that reuses a key with another value there "+
			"goes to another partition, where the conflict is not detected",
		partition)
}

// checkDestinations opens a link to each destination, which proves the Send permission.
func (r *checkReport) checkDestinations(ctx context.Context) {
	for _, to := range r.config.Worker.Outbox.Destinations {
		err := r.config.withClient(ctx, func(ctx context.Context, client *azservicebus.Client) error {
			sender, err := client.NewSender(to, nil)
			if err == nil {
				_, err = sender.NewMessageBatch(ctx, nil)
			}
			return err
		})
		if p := sendingProblem(r.config, to, err); p != nil {
			r.addFinding(driver.Fault, "destination", fullStop(p.fix), "destination %s", p.text)
		} else if err != nil {
			r.addFinding(driver.Fault, "destination",
				"Committed messages stay in the outbox until the destination accepts them.",
				"destination %q: %v", to, err)
		}
	}
}

// withClient runs one broker operation with a new client and a timeout.
func (c config) withClient(ctx context.Context, look func(context.Context, *azservicebus.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, peekTimeout)
	defer cancel()
	client, err := c.serviceBus()
	if err != nil {
		return err
	}
	defer closeClient(client)
	return look(ctx, client)
}

var errUndecodablePeek = errors.New(
	"one of the next messages cannot be shown: its DeadLetterReason or DeadLetterErrorDescription " +
		"is not a string")

// peek returns the queue's first messages without locking them.
func (c config) peek(ctx context.Context, n int) ([]*azservicebus.ReceivedMessage, error) {
	return c.peekAt(ctx, n, 0)
}

// peekAt is peek for a subqueue. The SDK panics on dead-letter properties that are not strings,
// which any sender can set.
func (c config) peekAt(
	ctx context.Context, n int, subQueue azservicebus.SubQueue,
) (messages []*azservicebus.ReceivedMessage, err error) {
	defer func() {
		if recover() != nil {
			messages, err = nil, errUndecodablePeek
		}
	}()

	err = c.withClient(ctx, func(ctx context.Context, client *azservicebus.Client) error {
		receiver, err := client.NewReceiverForQueue(c.Broker.Queue, &azservicebus.ReceiverOptions{SubQueue: subQueue})
		if err == nil {
			messages, err = receiver.PeekMessages(ctx, n, nil)
		}
		return err
	})

	return messages, err
}

// noteBandwidth reports the bandwidth needed to receive a batch within a quarter of the lock
// duration. The broker locks the whole batch before sending its first message.
func (r *checkReport) noteBandwidth(messages []*azservicebus.ReceivedMessage) {
	w, size, basis := r.config.Worker, 256<<10, "the Standard tier limit"
	for i, m := range messages {
		if i == 0 || len(m.Body) > size {
			size, basis = len(m.Body), "the largest peeked message"
		}
	}
	rate := float64(w.Concurrency*size) / (w.LockDuration / 4).Seconds()
	r.addNote(
		"Full receive batches need %.0f KB/s of bandwidth: WORKER_CONCURRENCY %d x %d bytes (%s) in a quarter "+
			"of the %s lock. With less, the worker reduces the batch size automatically.",
		max(1, rate/1000), w.Concurrency, size, basis, w.LockDuration)
}

// checkQueue reports the result of peeking.
func (r *checkReport) checkQueue(messages []*azservicebus.ReceivedMessage, err error) {
	c := r.config
	switch {
	case c.Worker.Sessions && brokerfault.Of(err) == brokerfault.NotAllowed:
		r.addNote(
			"Queue %s requires sessions, as configured. Its messages were not peeked, because that would "+
				"take a session from the worker.",
			c.Broker.Queue)
		if c.Worker.StopSessions {
			r.addNote(
				"WORKER_SESSION_ON_FAILURE is stop: a session waits while one of its messages is in the " +
					"dead-letter queue, and the dead letters must not be forwarded.")
		}
	case c.Worker.Sessions && err == nil:
		r.addFinding(driver.Fault, "queue",
			"Set SERVICEBUS_SESSIONS to false, or create a queue that requires sessions: an existing one "+
				"cannot be changed.",
			"queue %s does not require sessions, and SERVICEBUS_SESSIONS is true",
			c.Broker.Queue)
	case errors.Is(err, errUndecodablePeek):
		r.addFinding(
			driver.Warning,
			"queue",
			"The worker receives one message at a time until the broker dead-letters this one. Then inspect "+
				"it with "+c.Suggest("deadletter list")+".",
			"%v",
			err,
		)
	case err != nil:
		r.addQueueError(err)
	case len(messages) == 0:
		r.addNote("Queue %s is empty, so there are no messages to preview.", c.Broker.Queue)
	}

	if n := countAssigned(messages); n > 0 && c.keyIsMessageID() {
		r.addFinding(driver.Warning, "message ids", assignedFix+".", "%s, of %d peeked", assignedText(n),
			len(messages))
	}
}

// addQueueError reports an error that prevents receiving.
func (r *checkReport) addQueueError(err error) {
	if p := receivingProblem(r.config, err); p != nil {
		r.addFinding(driver.Fault, "queue", fullStop(p.fix), "%s", p.text)
		return
	}
	r.addFinding(driver.Fault, "queue",
		"The worker cannot receive until this is fixed. Check host, port and the namespace's health.",
		"queue %q at %s: %s", r.config.Broker.Queue, r.config.Broker.Address(),
		brokerfault.Text(brokerfault.Cause(err)))
}

func (r *checkReport) write(out io.Writer) error {
	if r.Source != "" {
		fmt.Fprintf(out, "== %s\n", r.Source)
	}

	for _, c := range r.Checked {
		fmt.Fprintf(out, "checked %s\n", c)
	}

	for _, f := range r.Findings {
		fmt.Fprintf(out, "\n%s: %s\n  %s\n", f.Severity, f.Text, f.Fix)
	}

	if len(r.Findings) == 0 {
		fmt.Fprintln(out, "nothing to fix")
	}

	for _, n := range r.Notes {
		fmt.Fprintf(out, "note: %s\n", n)
	}

	if len(r.Previews) == 0 {
		return nil
	}

	rows := [][]any{{"\nSEQUENCE", "KEY", "DECISION", "WHY"}}
	for _, l := range r.Previews {
		rows = append(rows,
			[]any{l.SequenceNumber, cmp.Or(l.Key, "MessageId "+strconv.QuoteToASCII(l.MessageID)), l.Decision, l.Why})
	}

	return cli.WriteTable(out, rows)
}
