package app_test

import (
	"bytes"
	"context"
	"errors"
	stdlog "log"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
)

// settingsOf returns the connection settings of env, as a service passes them.
func settingsOf(env *apptest.Env) map[string]string {
	all := map[string]string{}
	for _, pair := range env.Services.Environ() {
		name, value, _ := strings.Cut(pair, "=")
		all[name] = value
	}
	return all
}

// runUntilReady starts w, and returns a function that stops it and returns the result of Run.
func runUntilReady(t *testing.T, w *app.Worker) (stop func() error) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var result error
	done := make(chan struct{})
	go func() {
		defer close(done)
		result = w.Run(ctx)
	}()

	stop = func() error {
		cancel()
		<-done
		return result
	}
	t.Cleanup(func() { _ = stop() })

	for w.Ready(ctx) != nil {
		select {
		case <-done:
			require.FailNow(t, "the worker has stopped", "%v", result)
		case <-time.After(5 * time.Millisecond):
		}
	}
	return stop
}

func quietly(p app.Program) app.Program {
	p.LogHandler = slog.DiscardHandler
	return p
}

//nolint:forbidigo // the test stands for a service that sets the default logger
func TestWorker_LeavesProcessToService(t *testing.T) {
	var log bytes.Buffer
	defer slog.SetDefault(slog.Default())
	defer stdlog.SetFlags(stdlog.Flags())
	defer stdlog.SetOutput(stdlog.Writer())
	slog.SetDefault(slog.New(slog.NewJSONHandler(&log, nil)))

	spans := tracetest.NewSpanRecorder()
	otel.SetTracerProvider(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)))
	defer otel.SetTracerProvider(noop.NewTracerProvider())

	const gcPercent = 73
	defer debug.SetGCPercent(debug.SetGCPercent(gcPercent))
	errorHandler := &countingErrorHandler{}
	otel.SetErrorHandler(errorHandler)

	env := apptest.Start(t, nil)
	stop := runUntilReady(t, app.NewWorker(storing("shop", "order", free), settingsOf(env)))
	env.Send("m1", `{"n":1}`)
	env.WaitUntilSettled(time.Minute)
	require.NoError(t, stop())

	require.Contains(t, log.String(), `"created":1`)
	require.NotContains(t, log.String(), "serving health endpoints")
	require.NotEmpty(t, spans.Ended())
	require.Equal(t, gcPercent, debug.SetGCPercent(gcPercent))
	require.Same(t, errorHandler, otel.GetErrorHandler())
}

type countingErrorHandler struct{ errors atomic.Int64 }

func (h *countingErrorHandler) Handle(error) { h.errors.Add(1) }

func TestWorker_TakesSettingsFromServiceThenEnvironment(t *testing.T) {
	t.Setenv("SERVICEBUS_QUEUE", "the-services-other-queue")
	t.Setenv("SERVICEBUS_TOPIC", "the-services-topic")
	t.Setenv("WORKER_CONSUMER", "eu")
	for _, own := range []string{"SERVICE_BUS_CONNECTION_STRING", "WORKER_MAX_RETRIES", "WORKER_COUNT",
		"COSMOS_CONNECTION_STRING", "POSTGRES_URL"} {
		t.Setenv(own, "3")
	}

	var log bytes.Buffer
	p := storing("shop", "order", free)
	p.LogHandler = slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn})

	env := apptest.Start(t, nil)
	settings := settingsOf(env)
	settings["SERVICEBUS_TOPIC"] = ""
	w := app.NewWorker(p, settings)

	stop := runUntilReady(t, w)
	env.Send("m1", `{"n":1}`)
	env.WaitUntilSettled(time.Minute)
	require.NoError(t, stop())
	require.Empty(t, log.String())
	require.Contains(t, strings.Join(env.Services.Stored(), " "), "eu")

	code, output := command(t, w, "manifest", "show")
	require.Zero(t, code, output)
	require.NotContains(t, output, "warning")
}

// command returns the exit code of a command, and what it wrote to the streams of the process.
func command(t *testing.T, w *app.Worker, args ...string) (code int, output string) {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "output"))
	require.NoError(t, err)
	defer file.Close()

	stdout, stderr := os.Stdout, os.Stderr
	os.Stdout, os.Stderr = file, file
	code = w.Command(t.Context(), "sales worker", args)
	os.Stdout, os.Stderr = stdout, stderr

	written, err := os.ReadFile(file.Name())
	require.NoError(t, err)
	return code, string(written)
}

func TestWorker_HelpUsesServicesCommandLine(t *testing.T) {
	w := app.NewWorker(storing("shop", "order", free), nil)
	for _, args := range [][]string{{"--help"}, {"get", "--help"}, {"deadletter", "list", "--help"}, {"get", "--no"}} {
		_, output := command(t, w, args...)
		require.Contains(t, output, "sales worker ", args)
		require.NotRegexp(t, `(?m)^ +shop |"shop |See shop`, output, args)
	}

	_, output := command(t, w, "manifest", "migrate", "--help")
	require.Contains(t, output, "--partition", "the help of a command selects its settings")
}

func TestWorker_RefusesInvalidSettings(t *testing.T) {
	const secret = "Endpoint=sb://bus.example/;SharedAccessKeyName=a;SharedAccessKey=hunter2hunter2"
	for _, tt := range []struct{ name, value, want string }{
		{"SERVICEBUS_QUEUE_NAME", "orders", "SERVICEBUS_QUEUE_NAME is not a setting; the nearest name is SERVICEBUS_QUEUE"},
		{"COSMOS_CONNECTION_STRING", secret, "Put its AccountEndpoint in COSMOS_ENDPOINT"},
		{secret, "SERVICEBUS_CONNECTION_STRING", "a name is not that of a variable"},
		{"WORKER_CONCURRENCY", "many", "WORKER_CONCURRENCY"},
		{"SERVICEBUS_QUEUE", secret, "SERVICEBUS_QUEUE"},
	} {
		w := app.NewWorker(quietly(storing("shop", "order", free)), map[string]string{tt.name: tt.value})
		err := w.Run(t.Context())
		require.ErrorContains(t, err, tt.want)
		require.NotContains(t, err.Error(), "hunter2")

		code, output := command(t, w, "run")
		require.Equal(t, 2, code)
		require.Contains(t, output, tt.want)
		require.NotContains(t, output, "hunter2")
	}

	require.ErrorContains(t, app.NewWorker(app.Program{Name: "shop"}, nil).Run(t.Context()), "Handler is missing")
}

func TestWorker_WarnsOfMisspeltSetting(t *testing.T) {
	t.Setenv("WORKER_CONCURENCY", "1")

	w := app.NewWorker(quietly(storing("shop", "order", free)), settingsOf(apptest.Start(t, nil)))
	code, output := command(t, w, "check")
	require.Zero(t, code, output)
	require.Contains(t, output, "did you mean WORKER_CONCURRENCY?")
}

func TestWorker_RunWaitsForDrain(t *testing.T) {
	t.Parallel()
	began, proceed := make(chan struct{}), make(chan struct{})
	p := quietly(storing("shop", "order", func(context.Context) {
		close(began)
		<-proceed
	}))

	env := apptest.Start(t, nil)
	w := app.NewWorker(p, settingsOf(env))
	require.EqualError(t, w.Ready(t.Context()), "the worker is not running")

	stop := runUntilReady(t, w)
	env.Send("m1", `{"n":1}`)
	<-began

	stopped := make(chan error, 1)
	go func() { stopped <- stop() }()
	require.Eventually(t, func() bool { return w.Ready(t.Context()) != nil }, time.Minute, time.Millisecond)
	require.Empty(t, stopped)

	close(proceed)
	require.NoError(t, <-stopped)
	require.Contains(t, env.Services.Stored(), "m1")
	require.EqualError(t, w.Ready(t.Context()), "the worker is not running")
	require.ErrorContains(t, w.Run(t.Context()), "called twice")
}

func TestWorker_ReadyNamesFailedCheck(t *testing.T) {
	t.Parallel()
	var down atomic.Bool
	p := quietly(storing("shop", "order", free))
	p.Setup = func(_ context.Context, env *app.Env) (worker.Handler, error) {
		env.Ready("provider", func(context.Context) error {
			if down.Load() {
				return errors.New("it does not answer")
			}
			return nil
		})
		return p.Handler, nil
	}

	w := app.NewWorker(p, settingsOf(apptest.Start(t, nil)))
	runUntilReady(t, w)
	down.Store(true)
	require.EqualError(t, w.Ready(t.Context()), "provider: it does not answer")
}

// A logSignal is a log that records whether it has had a line with the text.
type logSignal struct {
	text string
	seen atomic.Bool
}

func (l *logSignal) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte(l.text)) {
		l.seen.Store(true)
	}
	return len(line), nil
}

func TestWorker_StaysReadyWhileDependencyIsDown(t *testing.T) {
	t.Parallel()
	outage := &logSignal{text: "event=" + string(worker.EventNotReady)}
	p := storing("shop", "order", free)
	p.LogHandler = slog.NewTextHandler(outage, nil)
	p.Handler = worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
		return worker.Effects{}, worker.Unavailable("mail", errors.New("it does not answer"))
	})

	env := apptest.Start(t, nil)
	w := app.NewWorker(p, settingsOf(env))
	runUntilReady(t, w)

	env.Send("m1", `{"n":1}`)
	require.Eventually(t, outage.seen.Load, time.Minute, 5*time.Millisecond)
	require.NoError(t, w.Ready(t.Context()))
}

func TestWorker_StopsOnManifestConflict(t *testing.T) {
	t.Parallel()
	settings := settingsOf(apptest.Start(t, nil))
	p := quietly(storing("shop", "order", free))
	require.NoError(t, runUntilReady(t, app.NewWorker(p, settings))())

	settings["WORKER_KEY"] = "body:/orderId"
	require.ErrorIs(t, app.NewWorker(p, settings).Run(t.Context()), worker.ErrManifestMismatch)
}

func TestWorker_StopDuringSetupIsNoError(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	p := quietly(withSetup(func(ctx context.Context, _ *app.Env) (worker.Handler, error) {
		cancel()
		return nil, ctx.Err()
	}))

	require.NoError(t, app.NewWorker(p, settingsOf(apptest.Start(t, nil))).Run(ctx))
}

func TestWorker_RunsEverySource(t *testing.T) {
	t.Parallel()
	env := startTwoQueues(t)
	settings := settingsOf(env)
	settings["SHOP_PAYMENTS_SERVICEBUS_QUEUE"] = "payments"
	settings["SHOP_PAYMENTS_WORKER_CONSUMER"] = "payments"

	p := twoSources(free, free)
	runUntilReady(t, app.NewWorker(quietly(p), settings))
	sendTo(t, env, p, "shop-orders", `{"message_id":"o1","body":{"n":1}}`)
	sendTo(t, env, p, "shop-payments", `{"message_id":"p1","body":{"n":1}}`)
	require.Eventually(t, func() bool {
		stored := strings.Join(env.Services.Stored(), " ")
		return strings.Contains(stored, "o1") && strings.Contains(stored, "p1")
	}, time.Minute, 5*time.Millisecond)
}
