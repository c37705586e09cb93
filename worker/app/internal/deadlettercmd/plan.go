package deadlettercmd

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
	"github.com/orderworker/orderworker/worker/app/internal/flagvalue"
)

func newPlan(h Host) *cobra.Command {
	var header review.PlanHeader
	var p review.Planning
	var file string
	c := &cobra.Command{
		Use: "plan", Short: "Prepare a bulk action for apply (read-only)", Args: cobra.NoArgs,
		Long: `Prepare a bulk action for apply. Read-only.

Without --action, applied messages are discarded, unapplied ones are reprocessed, and the rest are
left out. The plan lists sequence numbers, so it does not affect later dead letters.

Messages that this version of the handler rejected are left out unless you select them with
--reason. In a program with claims, so are those that any version rejected. In a program without
claims, --action reprocess includes them too. A rejection is recognised by the dead letter's reason,
so a message that Service Bus dead-lettered itself never counts as rejected.

--action reprocess includes the verdict claim-unfinished. With --accept-warning, it also includes
rejected messages, and claim-in-doubt if the program retries such claims. That can repeat a call.

If a message that may still be applied is left out, so are the later ones of its session.

The summary counts overtaken dead letters, and groups discarded conflicts by their difference. With
--overtaken no, or no,unknown, apply skips each message that has been overtaken since.`,
		RunE: func(c *cobra.Command, _ []string) error {
			return h.withSession(c, func(ctx context.Context, s *Session) error {
				ctx, release := h.Interruptible(ctx)
				defer release()

				header.ID = rand.Text()[:12]
				header.CreatedAt = time.Now().UTC()
				header.CreatedBy = h.Actor(header.CreatedBy)

				var found review.PlanSummary
				err := writeFile(file, h.Stdout, func(out io.Writer) (err error) {
					found, err = s.writePlan(ctx, h, out, header, p)
					return err
				})
				if err == nil {
					err = s.describePlan(ctx, h.Stderr, p.Filter, found, file)
				}

				return err
			})
		},
	}

	bindFilter(c.Flags(), &p.Filter)
	bindChoice(c.Flags(), &p.Choice)
	bindTTL(c.Flags(), &p.Choice)
	c.Flags().
		Var(flagvalue.Enum(&p.Action, journal.Reprocess, journal.Resubmit, journal.Discard), "action",
			"action for all selected messages (default: by verdict)")
	c.Flags().Var(flagvalue.Int(&p.Most, 0, flagvalue.MaxInt), "max", "maximum number of steps; 0 means no limit")
	c.Flags().StringVar(&file, "file", "", "write to this file, which must not exist, instead of standard output")
	c.Flags().StringVar(&header.CreatedBy, "actor", "", "name to record in the plan (default: the current user)")
	return c
}

func (s *Session) writePlan(
	ctx context.Context,
	h Host,
	out io.Writer,
	header review.PlanHeader,
	p review.Planning,
) (review.PlanSummary, error) {
	meter := cli.NewMeter(h.Stderr)
	defer meter.Clear()
	p.Progress = func(seen int) { meter.Show(fmt.Sprintf("%d dead letters examined", seen)) }
	plan, summary, err := s.Plan(ctx, header, p)
	if err == nil {
		err = plan.Write(out)
	}
	return summary, err
}

func (s *Session) describePlan(
	ctx context.Context,
	out io.Writer,
	f review.Filter,
	summary review.PlanSummary,
	file string,
) error {
	if summary.Seen == 0 {
		text, err := s.emptyResultText(ctx)
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "%s\nThe plan is empty.\n", text)
		if len(f.Reasons) > 0 && len(summary.Orders) == 0 {
			fmt.Fprintln(out,
				"Here --reason selects by dead-letter reason. Pass the reason for the action to apply.")
		}
		return writeBreakdowns(out, summary)
	}

	rows := [][]any{{"COUNT", "VERDICT", "ACTION", "REASON"}}
	for _, n := range summary.Counts {
		would := string(n.Action)
		if n.LeftOut != "" {
			would = "left out: " + n.LeftOut
		}
		rows = append(rows, []any{n.Count, n.State, would, textfmt.Visible(n.Reason)})
	}

	if err := cli.WriteTable(out, rows); err != nil {
		return err
	}
	if err := writeBreakdowns(out, summary); err != nil {
		return err
	}

	if summary.Warning != "" {
		fmt.Fprintf(out, "warning: %s\n", textfmt.Visible(summary.Warning))
	}
	if summary.Orders.AppliesLate() {
		fmt.Fprintln(out, "To leave late messages out, make a plan with --overtaken no.")
	}

	fmt.Fprintf(out, "%d of %d dead letters are in the plan. Nothing was done.\n", summary.Steps, summary.Seen)
	if file != "" && summary.Steps > 0 {
		fmt.Fprintf(
			out,
			"Dry run:  %s\nApply:    %s\n",
			s.SuggestFor("deadletter apply", file),
			s.SuggestFor("deadletter apply", file, `--execute --reason "..."`),
		)
	}

	if summary.Unanswered > 0 {
		return fmt.Errorf(
			"%d of %d are left out because the store could not be read. Make another plan for these later",
			summary.Unanswered, summary.Seen)
	}

	return nil
}

// writeBreakdowns prints the counts of discarded conflicts and of overtaken dead letters, if any.
func writeBreakdowns(out io.Writer, summary review.PlanSummary) error {
	conflicts := [][]any{{"COUNT", "FIRST", "DISCARDED CONFLICTS DIFFER AT"}}
	for _, g := range summary.Discarded {
		conflicts = append(conflicts, []any{g.Count, g.First, g.Name})
	}

	orders := [][]any{{"COUNT", "ACTION", "OVERTAKEN"}}
	for _, c := range summary.Orders {
		orders = append(orders, []any{c.Count, c.Treatment(), string(c.Overtaken) + ": " + c.Meaning()})
	}

	for _, rows := range [][][]any{conflicts, orders} {
		if len(rows) == 1 {
			continue
		}

		fmt.Fprintln(out)
		if err := cli.WriteTable(out, rows); err != nil {
			return err
		}
	}

	return nil
}

func newApply(h Host) *cobra.Command {
	var t task
	var execute, unknownProgram bool
	t.Pace = review.Pace{Rate: 20, MaxFailures: 10}
	c := &cobra.Command{
		Use: "apply PLAN", Short: "Apply a plan", Args: cobra.ExactArgs(1),
		Long: `Apply a plan. Without --execute this is a dry run.

Each message is checked again and skipped if its verdict has changed. Batches start small and grow
while they succeed. The command waits during a store outage. Ctrl-C finishes the messages in flight
and releases the rest. Apply the same plan again to resume: earlier failures do not count towards
--max-failures. A message that is already gone counts as done, and deadletter log shows whether
another operator removed it. A plan file that was modified is rejected.

` + orderHelp,
		RunE: func(c *cobra.Command, args []string) error {
			in, err := h.OpenInput(args[0])
			if err != nil {
				return cli.WithCode(cli.ExitUsage, err)
			}
			defer in.Close()

			plan, err := review.ReadPlan(in)
			if err != nil {
				return cli.UsageErrorf("%s is %w", args[0], err)
			}

			plan.UnknownProgram = plan.UnknownProgram || unknownProgram
			t.plan = &plan
			t.dryRun = !execute
			return t.execute(c, h)
		},
	}

	cli.BindAuditFlags(c.Flags(), &t.Command)
	t.bindLocks(c.Flags())
	t.archive.bind(c.Flags())
	c.Flags().BoolVar(&unknownProgram, "accept-unknown-program", false,
		"treat dead letters that name no program as this program's")
	t.bindRate(c.Flags())
	c.Flags().
		Var(flagvalue.List("sizes", &t.Pace.Canary, flagvalue.IntParser(1, 10_000)), "canary",
			"successive batch sizes, reset after a failure (default 1,5,20,100)")
	c.Flags().
		Var(flagvalue.Int(&t.Pace.MaxFailures, 0, flagvalue.MaxInt), "max-failures",
			"stop after this many new failures")
	c.Flags().BoolVar(&execute, "execute", false, "apply the plan; the default is a dry run")
	c.Flags().
		BoolVarP(&t.verbose, "verbose", "v", false, "also print successful messages")
	return c
}

func (t *task) bindRate(flags *pflag.FlagSet) {
	flags.Var(flagvalue.New("rate", &t.Pace.Rate, parseActionRate), "rate",
		"maximum messages per second; 0 means no limit")
}

func parseActionRate(v string) (float64, error) {
	rate, err := strconv.ParseFloat(strings.TrimSuffix(v, "/s"), 64)
	// The negated range also rejects NaN.
	if err != nil || rate != 0 && !(rate >= 0.001 && rate <= 10_000) {
		return 0, fmt.Errorf("%q is not a rate from 0.001 to 10000 per second, such as 5/s", v)
	}
	return rate, nil
}
