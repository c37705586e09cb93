package supportcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
	"github.com/orderworker/orderworker/worker/app/internal/flagvalue"
	"github.com/orderworker/orderworker/worker/app/internal/retries"
)

// NewRetries returns the retries command.
func NewRetries(h Host) *cobra.Command {
	c := cli.NewParent("retries", "List messages that are waiting for a retry, or retry them now")
	c.Long = `List messages that are waiting for a retry, or retry them now.

By default the commands work on the deferred messages in the queue. Sessions and messages that wait
under a lock are known only to the replica that holds them: run the command next to it with --local.`
	h.BindSettings(c.PersistentFlags())
	c.PersistentFlags().Bool("local", false, "ask the worker on this machine, at WORKER_HEALTH_ADDRESS")
	cli.AddSection(c, "Commands", newRetriesList(h), newRetriesNow(h))
	return c
}

func openRetries(c *cobra.Command, h Host) (retries.Source, error) {
	local, _ := c.Flags().GetBool("local") // NewRetries defines it
	return h.Retries(c, local)
}

func newRetriesList(h Host) *cobra.Command {
	var output string
	limit := 100
	c := &cobra.Command{
		Use:   "list",
		Short: "List waiting messages with their cause and due time",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			source, err := openRetries(c, h)
			if err != nil {
				return err
			}

			found, err := source.List(c.Context(), limit+1)
			if err != nil {
				return err
			}
			if len(found) > limit {
				found = found[:limit]
				fmt.Fprintf(h.Stderr, "Showing the first %d. Raise --limit to see more.\n", limit)
			}
			if _, queue := source.(retries.Queue); queue {
				fmt.Fprintln(h.Stderr, "Deferred messages only. For those that a replica keeps locked, use --local.")
			}

			if output == "json" {
				return cli.WriteJSON(h.Stdout, found)
			}

			return writeRetries(h.Stdout, found)
		},
	}

	c.Flags().Var(flagvalue.Int(&limit, 1, 1_000_000), "limit", "maximum number of messages to list")
	cli.OutputFlag(c, &output, "table", "json")
	return c
}

func writeRetries(out io.Writer, found []worker.Retry) error {
	if len(found) == 0 {
		_, err := fmt.Fprintln(out, "No messages found.")
		return err
	}

	rows := [][]any{{"SEQUENCE", "MESSAGE ID", "FAILING FOR", "DUE", "CAUSE", "DEPENDENCY", "DETAIL"}}
	for _, r := range found {
		rows = append(rows, []any{
			r.SequenceNumber,
			cli.Cell(source.ReadableMessageID(r.MessageID), 40),
			cli.CompactAge(r.FirstFailure, time.Now()),
			dueText(r),
			cli.Cell(r.Cause, 20),
			cli.Cell(cmp.Or(r.Dependency, "-"), 40),
			cli.Cell(r.Detail, 80),
		})
	}

	return cli.WriteTable(out, rows)
}

// dueText is a short form of [timeline.RetryTime], since the dependency has its own column.
func dueText(r worker.Retry) string {
	if r.Dependency != "" {
		return "on recovery"
	}
	return cli.FormatTime(r.Due)
}

func newRetriesNow(h Host) *cobra.Command {
	var all bool
	c := &cobra.Command{
		Use:   "now [SEQUENCE...]",
		Short: "Retry waiting messages now",
		Long: `Retry waiting messages now. The attempt counts like one that was due, so fix the cause first.

Without --local, the command moves the due time in the queue, which spends one delivery, and running
workers pick the messages up with their next scan. It refuses a message that has only two deliveries
left. With --local it spends none.

Of the messages that wait for a paused step, one is retried as a probe. If the provider still fails,
its call is in doubt too.

Exit codes: 0 on success, 1 if any message could not be retried, 2 for invalid settings or arguments.`,
		RunE: func(c *cobra.Command, args []string) error {
			if all == (len(args) > 0) {
				return cli.UsageErrorf("pass either sequence numbers from `retries list` or --all")
			}

			sequences, err := retries.ParseSequences(args)
			if err != nil {
				return cli.WithCode(cli.ExitUsage, err)
			}

			source, err := openRetries(c, h)
			if err != nil {
				return err
			}

			woken, err := source.RetryNow(c.Context(), sequences)
			_, queue := source.(retries.Queue)
			writeWoken(h, woken, queue)
			if err == nil && woken.Messages < len(sequences) {
				return errors.New("some of the messages are not waiting on this replica")
			}

			return err
		},
	}

	c.Flags().BoolVar(&all, "all", false, "retry every waiting message")
	return c
}

// writeWoken says how many messages are due, and whether a probe starts.
func writeWoken(h Host, woken retries.Woken, queue bool) {
	fmt.Fprintf(h.Stdout, "%s now due for a retry.\n", textfmt.Count(woken.Due(), "message"))

	when := "now"
	if queue {
		when = "with a worker's next scan, which can take minutes"
	}
	for _, name := range slices.Sorted(maps.Keys(woken.Paused)) {
		fmt.Fprintf(h.Stderr, "%q is paused. A probe starts %s. The other messages follow if the provider works.\n",
			name, when)
	}

	switch {
	case woken.RouteOutage:
		fmt.Fprintln(h.Stderr, "If a whole route is paused for claims in doubt, no probe of it was started. "+
			"It probes every five minutes, and a restart ends its pause.")
	case queue && woken.Messages == 0:
		fmt.Fprintln(h.Stderr, "Nothing was retried, and no probe was started. "+
			"For messages that a replica keeps locked, use --local.")
	}
}
