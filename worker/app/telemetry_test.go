package app

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/log"
	sdklog "go.opentelemetry.io/otel/sdk/log"
	"go.opentelemetry.io/otel/trace"

	"github.com/orderworker/orderworker/worker/app/internal/settings"
)

func TestTelemetry_IsOptIn(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name    string
		environ []string
		want    []string
	}{
		{"nothing is set", nil, nil},
		{"exporter for one signal", []string{"OTEL_TRACES_EXPORTER=console"}, []string{"TRACES"}},
		{
			"endpoint for one signal", []string{"OTEL_EXPORTER_OTLP_METRICS_ENDPOINT=http://127.0.0.1:4318"},
			[]string{"METRICS"},
		},
		{
			"shared endpoint", []string{"OTEL_EXPORTER_OTLP_ENDPOINT=http://127.0.0.1:4318"},
			[]string{"TRACES", "METRICS", "LOGS"},
		},
		{
			"shared endpoint with logs disabled",
			[]string{"OTEL_EXPORTER_OTLP_ENDPOINT=http://127.0.0.1:4318", "OTEL_LOGS_EXPORTER=none"},
			[]string{"TRACES", "METRICS"},
		},
		{"empty endpoint", []string{"OTEL_EXPORTER_OTLP_ENDPOINT="}, nil},
		{
			"the SDK is off", []string{"OTEL_EXPORTER_OTLP_ENDPOINT=http://127.0.0.1:4318", "OTEL_SDK_DISABLED=true"},
			nil,
		},
		{"unrelated variable", []string{"OTEL_SERVICE_NAME=orders"}, nil},
		{"exporter none", []string{"OTEL_TRACES_EXPORTER=none"}, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			var got []string
			for _, signal := range []string{"TRACES", "METRICS", "LOGS"} {
				if wantsSignal(Process{Environ: tt.environ}, signal) {
					got = append(got, signal)
				}
			}
			require.Equal(t, tt.want, got)
		})
	}
}

func TestTelemetry_EnablesSignalsSeparately(t *testing.T) {
	t.Setenv("OTEL_TRACES_EXPORTER", "console")
	tm, err := newTelemetry(t.Context(),
		system{testProgram(), Process{Environ: []string{"OTEL_TRACES_EXPORTER=console"}}})
	require.NoError(t, err)
	require.NotNil(t, tm.tracers)
	require.Nil(t, tm.meters)
	require.Nil(t, tm.logs)

	tm.flush()
}

func TestTelemetry_ReportsAllUnknownExporters(t *testing.T) {
	var environ []string
	for _, name := range []string{"OTEL_TRACES_EXPORTER", "OTEL_METRICS_EXPORTER", "OTEL_LOGS_EXPORTER"} {
		t.Setenv(name, "nonsense")
		environ = append(environ, name+"=nonsense")
	}
	_, err := newTelemetry(t.Context(), system{testProgram(), Process{Environ: environ}})
	for _, pair := range environ {
		name, _, _ := strings.Cut(pair, "=")
		require.ErrorContains(t, err, name+": ")
	}
}

// Not parallel: OpenTelemetry's handlers are global.
func TestTelemetry_LogsExportErrors(t *testing.T) {
	var out bytes.Buffer
	reportTelemetryFaults(logConfig(settings.Log{Format: settings.FormatJSON}).logger(&out))
	defer reportTelemetryFaults(slog.New(slog.DiscardHandler))
	otel.Handle(errors.New("collector unavailable"))
	var line map[string]any
	require.NoError(t, json.Unmarshal(out.Bytes(), &line))
	require.Equal(t, "telemetry export failed", line["msg"])
	require.Equal(t, "collector unavailable", line["error"])
}

func TestTelemetry_FlushIsBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		silent := &telemetry{
			log:  slog.New(slog.DiscardHandler),
			stop: []func(context.Context) error{func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }},
		}
		began := time.Now()
		silent.flush()
		require.Equal(t, flushTimeout, time.Since(began))
	})
}

// collector keeps exported log records.
type collector struct {
	mu      sync.Mutex
	records []sdklog.Record // guarded by mu
}

func (c *collector) Export(_ context.Context, records []sdklog.Record) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range records {
		c.records = append(c.records, r.Clone())
	}
	return nil
}
func (c *collector) Shutdown(context.Context) error   { return nil }
func (c *collector) ForceFlush(context.Context) error { return nil }

// exporting returns a logger, its local output and its exported records.
func exporting(c config) (*slog.Logger, *bytes.Buffer, *collector) {
	var out bytes.Buffer
	sink := &collector{}
	t := &telemetry{logs: sdklog.NewLoggerProvider(sdklog.WithProcessor(sdklog.NewSimpleProcessor(sink)))}
	return t.newLogger(c, &out), &out, sink
}

func TestTelemetry_LogsRespectLevel(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		level slog.Level
		want  []log.Severity
	}{
		{slog.LevelDebug, []log.Severity{log.SeverityDebug, log.SeverityInfo, log.SeverityError}},
		{slog.LevelInfo, []log.Severity{log.SeverityInfo, log.SeverityError}},
		{slog.LevelError, []log.Severity{log.SeverityError}},
	} {
		t.Run(tt.level.String(), func(t *testing.T) {
			t.Parallel()
			logger, out, sink := exporting(logConfig(settings.Log{Level: tt.level, Format: settings.FormatJSON}))
			logger = logger.With(slog.String("queue", "orders"))
			require.Equal(t, tt.level == slog.LevelDebug, logger.Enabled(t.Context(), slog.LevelDebug))

			for _, level := range []slog.Level{slog.LevelDebug, slog.LevelInfo, slog.LevelError} {
				logger.LogAttrs(t.Context(), level, "line")
			}

			var got []log.Severity
			for _, r := range sink.records {
				got = append(got, r.Severity())
			}

			require.Equal(t, tt.want, got)
			require.Equal(t, len(tt.want), bytes.Count(out.Bytes(), []byte("\n")))
		})
	}
}

func TestTelemetry_LogsCarryTrace(t *testing.T) {
	t.Parallel()
	logger, _, sink := exporting(logConfig(settings.Log{Format: settings.FormatJSON}))
	span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}})
	logger.LogAttrs(trace.ContextWithSpanContext(t.Context(), span), slog.LevelInfo, "line")
	require.Equal(t, span.TraceID(), sink.records[0].TraceID())
	require.Equal(t, span.SpanID(), sink.records[0].SpanID())
}

func TestLogs_CanHashDetails(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, form string
		attrs      []slog.Attr
		shown      bool
	}{
		{
			"shown by default", settings.DetailText,
			[]slog.Attr{slog.String("message_id", "1"), slog.String("detail", "They differ at /iban.")}, true,
		},
		{
			"hidden for a message", settings.DetailHash,
			[]slog.Attr{slog.String("message_id", "1"), slog.String("detail", "They differ at /iban.")}, false,
		},
		{
			"hidden for a message without an id", settings.DetailHash,
			[]slog.Attr{slog.Int("sequence_number", 1), slog.String("detail", "They differ at /iban.")}, false,
		},
		{
			"shown for a part that is not ready", settings.DetailHash,
			[]slog.Attr{slog.String("event", "not_ready"), slog.String("detail", "They differ at /iban.")}, true,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			logger, out, sink := exporting(logConfig(settings.Log{Format: settings.FormatJSON, Detail: tt.form}))
			logger.LogAttrs(t.Context(), slog.LevelWarn, "line", tt.attrs...)
			var line map[string]any
			require.NoError(t, json.Unmarshal(out.Bytes(), &line))
			require.Equal(t, tt.shown, bytes.Contains(out.Bytes(), []byte("iban")))
			if !tt.shown {
				require.Regexp(t, `^sha256:[0-9a-f]{16}$`, line["detail"], "equal details can be counted")
			}

			sink.records[0].WalkAttributes(func(a attribute.KeyValue) bool {
				require.True(t, tt.shown || !bytes.Contains([]byte(a.Value.String()), []byte("iban")))
				return true
			})
		})
	}
}

// Not parallel: OpenTelemetry reads the real environment, and its handlers are global.
func TestTelemetry_RepeatsNoSecret(t *testing.T) {
	const malformed = "telemetry headers are malformed"
	defer reportTelemetryFaults(slog.New(slog.DiscardHandler))

	for _, tt := range []struct{ variable, value, want string }{
		{"OTEL_EXPORTER_OTLP_HEADERS", "Authorization: Bearer hush", malformed},
		{"OTEL_EXPORTER_OTLP_HEADERS", "api-key: hush==", malformed},
		{"OTEL_EXPORTER_OTLP_HEADERS", "api-key=hush,", malformed},
		{"OTEL_EXPORTER_OTLP_TRACES_HEADERS", "api-key=hush%", malformed},
		{"OTEL_EXPORTER_OTLP_LOGS_HEADERS", "hush", malformed},
		{"OTEL_EXPORTER_OTLP_HEADERS", "Authorization=Bearer hush==, x-team = a%20b", "^$"},
		{"OTEL_EXPORTER_OTLP_TIMEOUT", "AccountKey=hush", "OTEL_EXPORTER_OTLP_TIMEOUT"},
	} {
		t.Run(tt.value, func(t *testing.T) {
			collector := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
			defer collector.Close()
			t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", collector.URL)
			t.Setenv(tt.variable, tt.value)

			var out bytes.Buffer
			sys := system{testProgram(), Process{Environ: os.Environ(), Stdout: &out}}
			tm, err := startTelemetry(t.Context(), sys, logConfig(settings.Log{}))
			require.NoError(t, err)
			tm.flush()

			require.Regexp(t, tt.want, out.String())
			require.NotContains(t, out.String(), "hush")

			otel.Handle(errors.New("collector unavailable after " + os.Getenv("OTEL_EXPORTER_OTLP_TIMEOUT")))
			require.Contains(t, out.String(), "collector unavailable", "later errors are logged")
			require.NotContains(t, out.String(), "hush")
		})
	}
}
