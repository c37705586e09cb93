package app

import (
	"context"
	"log/slog"
	"runtime/debug"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/orderworker/orderworker/internal/manifest"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
	"github.com/orderworker/orderworker/worker/app/internal/driver"
	"github.com/orderworker/orderworker/worker/app/internal/harness"
	"github.com/orderworker/orderworker/worker/app/internal/settings"
)

func newRun(sys system) *cobra.Command {
	c := &cobra.Command{
		Use:   "run",
		Short: "Run the worker until it is stopped",
		Long: `Run the worker until it is stopped.

The first SIGTERM or Ctrl-C finishes in-flight messages and abandons the rest. A second exits
immediately. Unsettled messages are redelivered, so neither loses anything.

Exit codes: 0 after a clean shutdown, 1 for a failure, 2 for invalid settings or usage, including
settings that conflict with the consumer manifest.`,
		Example: sys.console().ExpandName("  {program} run\n  {program} run --queue orders --concurrency 32"),
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			sources, err := resolveSources(sys, c.Flags(), settings.Everything)
			if err != nil {
				return err
			}
			if sys.harness != nil && sys.harness.Plan != nil {
				sys.harness.Plan(valuesOf(sources))
				return nil
			}

			for i := range sources {
				sources[i].serving = true
				if sources[i].Log.Format == "" && cli.OnTerminal(sys.Stdout) {
					sources[i].Log.Format = settings.FormatText
				}
			}
			return runWorkers(c.Context(), sources, sys)
		},
	}

	sys.bind(c.Flags(), settings.Everything)
	return c
}

// runWorkers runs a worker for each source until ctx ends.
func runWorkers(ctx context.Context, configs []config, sys system) error {
	if sys.getenv("GOGC") == "" { // GOMEMLIMIT still applies
		debug.SetGCPercent(defaultGCPercent)
	}

	ctx, release := sys.console().Interruptible(ctx)
	defer release()

	process := configs[0] // process-wide settings are the same for every source
	t, err := startTelemetry(ctx, sys, process)
	if err != nil {
		return cli.WithCode(cli.ExitUsage, err)
	}
	defer t.flush()

	sources, err := openSources(ctx, sys, configs, t)
	defer sources.close()

	if err != nil {
		return err
	}

	return usageIfMismatch(sources.serve(ctx, process, t.log))
}

// defaultGCPercent is the default GOGC. The live heap is a few MiB, so at 100 the collector would
// run every few messages. Higher values cost much memory and save little CPU time.
const defaultGCPercent = 200

// A runningSource is the worker of one queue or subscription. Sources share nothing that could
// block.
type runningSource struct {
	name   string // empty in a program that has no sources
	worker *worker.Worker
	store  driver.Store
	env    *Env
	// newWorker made worker. A harness calls it again.
	newWorker func() (*worker.Worker, error)
	// harnessObservers get the worker's events, and none of requests.
	harnessObservers []worker.Observer
}

type sources []*runningSource

// openSources opens the sources concurrently, so timeouts do not add up.
func openSources(ctx context.Context, sys system, configs []config, t *telemetry) (sources, error) {
	all := make(sources, len(configs))
	var opening errgroup.Group
	for i, c := range configs {
		opening.Go(func() (err error) {
			all[i], err = openSource(ctx, sys, c, t)
			return err
		})
	}
	return all, opening.Wait()
}

func openSource(ctx context.Context, sys system, c config, t *telemetry) (*runningSource, error) {
	own := *t
	if c.Source != "" {
		own.log = t.log.With(slog.String("source", c.Source))
	}

	store, err := c.openStore(ctx, &own)
	if err != nil {
		return nil, err
	}

	env, err := c.setUp(ctx, sys, store, &own)
	if err != nil {
		store.Close()
		return nil, err
	}

	for _, w := range c.programWarnings(env) {
		own.log.LogAttrs(ctx, slog.LevelWarn, w.headline, //nolint:sloglint // a constant
			slog.String("detail", w.problem),
			slog.String("fix", w.fix))
	}

	s := &runningSource{name: c.Source, store: store, env: env}
	s.newWorker = func() (*worker.Worker, error) {
		wc := c.workerConfig(&own)
		wc.Observer = s
		wc.Manifest.Settings = manifest.WithSetting(wc.Manifest.Settings, manifest.OriginSetting, manifest.FromDefaults)
		w, err := worker.New(wc, c.workerBroker(), store, env.handler)
		if err == nil && env.Committer != nil {
			env.Committer.ShareOutages(w)
		}
		return w, err
	}

	s.worker, err = s.newWorker()
	if err != nil {
		s.close()
		return nil, cli.WithCode(cli.ExitUsage, err)
	}

	return s, nil
}

// Observe implements [worker.Observer].
func (s *runningSource) Observe(e worker.Event) {
	s.env.outcomes.Observe(e)
	s.env.notify(e)
	for _, o := range s.harnessObservers {
		o.Observe(e)
	}
}

func (s *runningSource) close() {
	s.env.stop()
	s.store.Close()
}

func (all sources) close() {
	for _, s := range all {
		if s != nil {
			s.close()
		}
	}
}

// serve listens on the addresses of the process, and runs the sources until ctx ends or one fails.
func (all sources) serve(ctx context.Context, process config, log *slog.Logger) error {
	stopHealth, err := serveHealth(process.Listen.Health, all.healthHandler(all.servesRoutes(process)), log)
	if err != nil {
		return err
	}
	defer stopHealth()

	serveRoutes, err := all.listenForRoutes(process, log)
	if err != nil {
		return err
	}

	return all.run(ctx, serveRoutes)
}

// run runs the workers and the HTTP routes until ctx ends or one fails. They drain concurrently.
func (all sources) run(ctx context.Context, serveRoutes func(context.Context) error) error {
	running, ctx := errgroup.WithContext(ctx)
	running.Go(func() error { return serveRoutes(ctx) })
	for _, s := range all {
		if h := harness.From(ctx); h != nil {
			running.Go(func() error { return h.Work(ctx, s.forHarness()) })
			continue
		}

		// The last summary waits for the requests, which may drain for longer than the worker.
		defer s.env.outcomes.start()()
		running.Go(func() error { return s.worker.Run(ctx) })
	}
	return running.Wait()
}
