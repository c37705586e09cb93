package app

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/spf13/pflag"
	"go.opentelemetry.io/otel"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
	"github.com/orderworker/orderworker/worker/app/internal/settings"
)

// A Worker is a [Program] inside a service that has its own main function. [Worker.Run] takes the
// place of the service's receive loop, and [Worker.Command] gives operators the program's commands,
// with the same handler and settings.
//
// The process remains the service's. Run handles no signal, leaves the garbage collector alone, and
// listens on no port unless WORKER_HEALTH_ADDRESS is set or [Program.Setup] adds a route. It logs to
// [slog.Default] unless the program has a LogHandler, and reports spans and metrics to the global
// providers of OpenTelemetry.
type Worker struct {
	program  Program
	settings map[string]string

	began   atomic.Bool
	running atomic.Pointer[sources] // nil unless Run has opened them and not yet closed them
}

// NewWorker returns the worker of p. It connects to nothing, and leaves every error to the methods.
//
// settings carries the service's own configuration, by the variable names of the settings, such as
// "SERVICEBUS_QUEUE". It overrides the environment, even with an empty value. Any other setting is
// read from the environment, as for [Main], but a variable that is not a setting is taken to be the
// service's. It stops nothing, and gets a warning only if it nearly spells a WORKER_ setting.
//
// Set WORKER_CONCURRENCY to 1 to replace a loop that handled one message at a time. For several
// queues, make one worker with [Program.Sources]: two workers of one program share their keys.
func NewWorker(p Program, settings map[string]string) *Worker {
	return &Worker{program: p, settings: maps.Clone(settings)}
}

// Run receives messages until ctx is done, and returns nil once they have drained, which takes at
// most WORKER_DRAIN_TIMEOUT and the time to close the connections. Wait for it before you close
// anything that the handler uses. It may be called only once.
//
// Run waits out an outage of the broker or the store. It returns an error only for what waiting
// cannot cure, such as an invalid setting, an inbox that has not been migrated or a conflict with the
// consumer manifest. The service should then exit.
func (w *Worker) Run(ctx context.Context) error {
	if w.began.Swap(true) {
		return errors.New("app.Worker.Run was called twice; make another worker with app.NewWorker")
	}

	sys, err := w.system()
	if err != nil {
		return err
	}
	if sys.program.LogHandler == nil {
		sys.program.LogHandler = slog.Default().Handler() //nolint:forbidigo // the service's logger
	}
	sys.program = sys.program.withDefaults()

	if err := w.run(ctx, sys); err != nil {
		return &redactedError{sys.redact(err.Error()), err}
	}
	return nil
}

func (w *Worker) run(ctx context.Context, sys system) error {
	flags := pflag.NewFlagSet(sys.program.Name, pflag.ContinueOnError) // the command line is the service's
	sys.bind(flags, settings.Everything)

	configs, err := resolveSources(sys, flags, settings.Everything)
	if err != nil {
		return err
	}
	for i := range configs {
		configs[i].serving = true
	}

	t := &telemetry{log: configs[0].logger(nil), tracers: otel.GetTracerProvider(), meters: otel.GetMeterProvider()}
	for _, warning := range settings.Warnings(sys.settingsInput(flags)) {
		t.log.LogAttrs(ctx, slog.LevelWarn, "a setting may not have the intended effect",
			slog.String("detail", sys.redact(warning)))
	}

	sources, err := openSources(ctx, sys, configs, t)
	defer sources.close()

	switch {
	case ctx.Err() != nil: // the service stopped while it was starting, which may have failed Setup
		return nil //nolint:nilerr // nothing was received
	case err != nil:
		return err
	}

	w.running.Store(&sources)
	defer w.running.Store(nil)

	return sources.serve(ctx, configs[0], t.log)
}

// Ready returns nil if the worker is running, reaches the broker and the store, and passes the
// checks of [Env.Ready]. Otherwise the error names each problem. It reports the last known state of
// the broker and the store, and runs the checks, whose errors it includes unchanged. It is safe for
// concurrent use.
// Failing messages and outages of the handler's dependencies do not count.
//
// Do not use it for the readiness of a service that also serves requests, which would leave its
// load balancer whenever the broker is down. Nor use it for liveness: a restart cures no outage.
func (w *Worker) Ready(ctx context.Context) error {
	running := w.running.Load()
	if running == nil {
		return errors.New("the worker is not running")
	}

	var problems []error
	for _, s := range *running {
		own := slices.DeleteFunc(s.worker.Health().Problems, func(p worker.Problem) bool {
			return p.Part != "broker" && !stopsRequests(p)
		})
		for _, p := range append(own, s.env.problems(ctx)...) {
			problems = append(problems, fmt.Errorf("%s: %s", strings.TrimSpace(s.name+" "+p.Part), p.Detail))
		}
	}
	return errors.Join(problems...)
}

// Command executes one of the program's commands, such as "deadletter list", on the standard streams
// of the process, and returns its exit code. name is what an operator types before args, such as
// "sales worker", for the help and for suggested commands. Call it in place of starting the service.
//
// The commands retries and healthcheck ask the running worker, so they need WORKER_HEALTH_ADDRESS.
func (w *Worker) Command(ctx context.Context, name string, args []string) int {
	sys, err := w.system()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return cli.ExitUsage
	}

	sys.Command = name
	sys.Args = args
	return Run(ctx, sys.program, sys.Process)
}

// system returns the program, without its defaults, in the service's process.
func (w *Worker) system() (system, error) {
	p := w.program
	if err := p.validate(); err != nil {
		return system{}, err
	}

	p.Defaults = map[string]string{"WORKER_HEALTH_ADDRESS": settings.Off}
	maps.Copy(p.Defaults, w.program.Defaults)

	in := Process{Environ: os.Environ(), Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, inService: true}
	declared := p.withStores().declaration()
	for _, name := range slices.Sorted(maps.Keys(w.settings)) {
		if err := declared.CheckVariable(name); err != nil {
			return system{}, fmt.Errorf("invalid settings for app.NewWorker: %w", err)
		}
		in.Environ = append(in.Environ, name+"="+w.settings[name]) // the last value counts
	}

	return system{p, in}, nil
}

// A redactedError has the text of its cause without the secrets of the process.
type redactedError struct {
	text  string
	cause error
}

func (e *redactedError) Error() string { return e.text }
func (e *redactedError) Unwrap() error { return e.cause }
