package app

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/orderworker/orderworker/internal/manifest"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
	"github.com/orderworker/orderworker/worker/app/internal/flagvalue"
	"github.com/orderworker/orderworker/worker/app/internal/settings"
)

// migrateTimeout bounds reading and extending the manifest.
const migrateTimeout = time.Minute

func newManifest(sys system) *cobra.Command {
	c := cli.NewParent("manifest", "Show or change the stored settings that identify a message")
	sys.bind(c.PersistentFlags(), settings.Everything)
	cli.AddSection(c, "Commands", newManifestShow(sys), newManifestMigrate(sys))
	return c
}

func newManifestShow(sys system) *cobra.Command {
	var output string
	c := &cobra.Command{
		Use:   "show",
		Short: "List every generation of the store's consumer manifest (read-only)",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := resolve(sys, c.Flags(), settings.Storing)
			if err != nil {
				return err
			}

			log, err := cfg.readManifest(c.Context())
			switch {
			case err != nil:
				return err
			case len(log) == 0:
				return cli.WithCode(cli.ExitAbsent, fmt.Errorf("%s %s has no consumer manifest. "+
					"The worker creates it once it has reached its queue or subscription", cfg.Place.Noun, cfg.Place.Name))
			case output == "json":
				return cli.WriteJSON(sys.Stdout, log)
			}

			return writeManifest(sys.Stdout, log)
		},
	}

	cli.OutputFlag(c, &output, "table", "json")
	return c
}

func writeManifest(out io.Writer, log manifest.Log) error {
	rows := [][]any{
		{"#", "CREATED", "SOURCE", "PROGRAM", "CONSUMER", "KEY", "PARTITION", "OVERLAP UNTIL", "BY", "REASON"},
	}
	for i, g := range log {
		row := []any{i + 1}
		for _, value := range []string{
			cli.FormatTime(g.At), g.Source, g.Program, g.Consumer, g.Key, g.Partition,
			cli.FormatTime(g.OverlapUntil), g.Actor, g.Reason,
		} {
			row = append(row, cli.Cell(cmp.Or(value, "-"), 120))
		}
		rows = append(rows, row)
	}

	return cli.WriteTable(out, rows)
}

func newManifestMigrate(sys system) *cobra.Command {
	var signature review.Command
	var execute bool
	migration := worker.Migration{Overlap: manifest.DefaultOverlap}

	c := &cobra.Command{
		Use:   "migrate",
		Short: "Record an intended change of key, partition, consumer or program name",
		Long: `Record an intended change of key, partition, consumer or program name.

Stop the source's workers, run this command with all the settings of the new deployment, then
deploy. Messages enqueued before the overlap ends are also looked up under the previous settings.
Without --execute the command only shows the change.`,
		Example: sys.console().ExpandName(
			`  {program} manifest migrate --key body:/orderId --reason "ticket 4711" --execute`),
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := sys.console().SetActor(&signature, execute); err != nil {
				return err
			}
			migration.Actor = signature.Actor
			migration.Reason = signature.Why

			cfg, err := resolve(sys, c.Flags(), settings.Everything)
			if err != nil {
				return err
			}

			return usageIfMismatch(cfg.migrate(c.Context(), sys.Stdout, migration, execute))
		},
	}

	flags := c.Flags()
	flags.BoolVar(&execute, "execute", false, "record the change")
	flags.StringVar(&signature.Why, "reason", "", "reason for the change, stored in the manifest")
	flags.StringVar(&signature.Actor, "actor", "", "operator name to record (default: the local user)")
	flags.Var(flagvalue.Duration(&migration.Overlap, 0, flagvalue.MaxDuration), "overlap",
		"how long senders may still repeat a message that was processed before the change")
	flags.BoolVar(&migration.ShareConsumer, "share-consumer", false,
		"use a consumer name that is reserved for another source; equal keys then count as one message")
	return c
}

func (c config) migrate(ctx context.Context, out io.Writer, m worker.Migration, execute bool) error {
	ctx, cancel := context.WithTimeout(ctx, migrateTimeout)
	defer cancel()

	store, err := c.openStore(ctx, noopTelemetry())
	if err != nil {
		return err
	}
	defer store.Close()

	log, err := manifest.Read(ctx, store, nil)
	if err != nil {
		return err
	}

	proposed := manifest.IdentityOf(c.program.Name, c.Worker.Admission)
	next, history := log.Propose(c.Broker.Queue, c.Broker.Host(), proposed)
	switch {
	case len(history) == 0:
		fmt.Fprintf(out, "%s has no manifest, so there are no previous settings to overlap with.\n", c.Broker.Queue)
	case next.Identity != history.Last().Identity:
		for _, difference := range next.Differences(history.Last().Identity) {
			fmt.Fprintln(out, "change:", difference)
		}
		fmt.Fprintln(out, "overlap:", m.Overlap)
		c.warnUnset(out, next.Identity, history.Last().Identity)
		if next.Partition != history.Last().Partition && history.Last().Changes {
			fmt.Fprintln(out, "warning: no documents are moved, and the handler will not see those in the former "+
				"partitions. Copy the ones that it reads or changes before you start the workers.")
		}
	case m.ShareConsumer && !history.Confirmed():
		fmt.Fprintf(out, "change: %s may share the consumer name %q\n", c.Broker.Queue, next.Consumer)
	default:
		fmt.Fprintf(out, "The manifest of %s already has these settings.\n", c.Broker.Queue)
		return nil
	}

	if !execute {
		fmt.Fprintln(out, "Nothing was changed. Stop the workers, then add --execute and --reason.")
		return nil
	}
	if err := worker.MigrateManifest(ctx, c.workerConfig(noopTelemetry()), store, m); err != nil {
		return err
	}

	fmt.Fprintf(out, "Recorded. Start the workers of %s with these settings.\n", c.Broker.Queue)
	return nil
}

// warnUnset names the settings that a migration changes although they were not given. Operators may
// expect them to be inherited, as in other commands. A program's Defaults count as given, as its Key
// and Partition do.
func (c config) warnUnset(out io.Writer, next, recorded manifest.Identity) {
	warn := func(name, value, previous string) {
		if _, given := c.Given(name); !given && c.program.Defaults[name] == "" && value != previous {
			fmt.Fprintf(out, "warning: %s is not set, so it takes its default. To keep it, set it to %q.\n",
				name, previous)
		}
	}

	warn("WORKER_CONSUMER", next.Consumer, recorded.Consumer)
	warn("WORKER_KEY", next.Key, recorded.Key)
	if _, err := admission.ParsePartitionSource(recorded.Partition); err == nil { // no setting selects a function
		warn("WORKER_PARTITION", next.Partition, recorded.Partition)
	}
}
