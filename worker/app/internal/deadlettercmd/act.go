package deadlettercmd

import (
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/pending"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
	"github.com/orderworker/orderworker/worker/app/internal/flagvalue"
)

// bindAction adds the flags of every command that acts on messages named by sequence number.
func (t *task) bindAction(flags *pflag.FlagSet) {
	cli.BindAuditFlags(flags, &t.Command)
	bindChoice(flags, &t.Command.Choice)
	flags.BoolVar(&t.dryRun, "dry-run", false, "show what would happen without changing anything")
}

// bindLocks adds the flags that control message locking.
func (t *task) bindLocks(flags *pflag.FlagSet) {
	t.Command.LockLimit = queue.DefaultLockLimit
	flags.Var(flagvalue.Int(&t.Command.LockLimit, 0, flagvalue.MaxInt), "lock-limit",
		"maximum number of other dead letters to lock while reaching the selected ones")
	flags.Var(flagvalue.Duration(&t.Command.Patience, 0, flagvalue.MaxDuration), "wait",
		"how long to wait for another process's locks (default: slightly over the lock duration)")
}

func bindChoice(flags *pflag.FlagSet, c *review.Choice) {
	flags.BoolVar(&c.Acknowledged, "accept-warning", false,
		"proceed despite a warning, such as when discarding a message that was never applied")
	flags.BoolVar(&c.UnknownProgram, "accept-unknown-program", false,
		"treat messages of unknown ownership as this program's")
}

func bindAgain(flags *pflag.FlagSet, c *review.Choice) {
	flags.BoolVar(&c.Again, "apply-again", false,
		"with --accept-warning, apply a message that was already put under another key or partition")
}

func bindTTL(flags *pflag.FlagSet, c *review.Choice) {
	flags.Var(flagvalue.New("duration", &c.NewTTL, review.ParseTTL), "ttl",
		"time to live of resubmitted copies, such as 24h or P1D; required for expired messages")
}

// orderHelp ends the help of the commands that apply several messages.
const orderHelp = `Messages that share a key, a session or a partition run in sequence order. If one fails, the rest of
its session is left alone, with the result waiting.`

var actHelp = map[journal.Action]struct{ short, long string }{
	journal.Reprocess: {
		short: "Reprocess dead letters in place and remove each after it commits",
		long: `Runs the worker's admission, handler and commit on each dead letter. The message does not return to
the queue, so duplicate detection cannot drop it and no other subscriber receives it.
WORKER_HANDLER_TIMEOUT limits the handler here too.

` + orderHelp,
	},
	journal.Resubmit: {
		short: "Send dead letters back to the queue and remove each after its copy arrives",
		long: `The copy has the same body, properties and MessageId. A resubmit is not allowed if the copy would be
dropped, dead-lettered again or delivered to other subscribers. Prefer reprocess.

A copy has arrived once it is found in the queue, the dead-letter queue or the store. Otherwise the
result is not-seen, and the dead letter stays.

` + orderHelp,
	},
	journal.Discard: {
		short: "Archive and remove dead letters without processing them",
		long: `Discarding a message that was not applied needs --accept-warning. Each message is archived in the
store, for restore, and in a local file, for import.

A claim keeps its completed steps, and a duplicate continues with their results. Before you undo a
call, as by a refund, run claims close.`,
	},
	journal.Resolve: {
		short: "Record whether the external call of an interrupted attempt succeeded",
		long: `Look for the call in the other system first; show gives its step, time and partition. Finding
nothing is no proof that it had no effect. Give the --attempt that show prints. Without it, the
finding is refused if another attempt may have made the call after your check.

--as not-done releases the claim, so the message can be reprocessed. --as done records --outcome as
the call's result and removes the dead letter. A handler that uses worker.Once then continues and
commits its data. For any other handler, only the inbox record is stored. If several steps are in
doubt, the handler continues after the last finding.

An outcome that does not fit the step's result type is refused; show prints the expected shape.
Members that you omit are zero or false. With several sequence numbers, all get the same outcome.

If the program has a reconciler or uses TakeOver, reprocess also works without a finding. Without a
reconciler, TakeOver then makes the call again.`,
	},
}

func newAct(h Host, a journal.Action) *cobra.Command {
	t := task{verbose: true}
	t.Command.Action = a
	choice := &t.Command.Choice
	var found, outcome, step string
	var attempt int
	var iKnow bool
	c := &cobra.Command{
		Use:   string(a) + " SEQUENCE...",
		Short: actHelp[a].short,
		Long:  actHelp[a].short + ".\n\n" + actHelp[a].long,
		Args:  cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			numbers, err := parseSequences(args)
			switch {
			case err != nil:
				return err
			case (choice.Program != "") != iKnow:
				return cli.UsageErrorf("--program and --i-know must be used together")
			case a == journal.Resolve && found == "":
				return cli.UsageErrorf("--as is missing. Use done if the external call succeeded, or not-done")
			}

			if a == journal.Resolve {
				if choice.Resolution, err = pending.ParseResolution(found, outcome); err != nil {
					return cli.UsageErrorf("--as, --outcome: %w", err)
				}
				choice.Resolution.Step = step
				choice.Resolution.Attempt = attempt
			}
			if choice.Resolution.Done && len(numbers) > 1 {
				fmt.Fprintf(h.Stderr, "Warning: --as done stores the same outcome in all %d messages. If each call has its "+
					"own result, such as a charge ID, resolve them one at a time.\n", len(numbers))
			}

			for _, n := range slices.Sorted(maps.Keys(numbers)) {
				t.Steps = append(t.Steps, journal.PlanStep{Sequence: n, Action: a})
			}

			return t.execute(c, h)
		},
	}

	t.bindAction(c.Flags())
	t.bindLocks(c.Flags())
	if a == journal.Reprocess || a == journal.Resubmit {
		bindAgain(c.Flags(), &t.Command.Choice)
	}

	switch a {
	case journal.Resubmit:
		bindTTL(c.Flags(), choice)
	case journal.Resolve:
		c.Flags().StringVar(&found, "as", "", "whether the external call succeeded: done or not-done")
		c.Flags().
			StringVar(&outcome, "outcome", "", "with --as done, the call's result as text or JSON")
		c.Flags().StringVar(&step, "step", "", "the worker.Once step that you checked; needed if another could be meant")
		cli.BindAttempt(c.Flags(), &attempt)
	case journal.Discard:
		c.Flags().
			StringVar(&choice.Program, "program", "", "discard this other program's messages unchecked; needs --i-know")
		c.Flags().BoolVar(&iKnow, "i-know", false, "accept that the messages of --program may never have been applied")
		t.archive.bind(c.Flags())
	}

	return c
}
