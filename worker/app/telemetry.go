package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/contrib/bridges/otelslog"
	"go.opentelemetry.io/contrib/exporters/autoexport"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/log"
	"go.opentelemetry.io/otel/metric"
	sdklog "go.opentelemetry.io/otel/sdk/log"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	semconv "go.opentelemetry.io/otel/semconv/v1.37.0"
	"go.opentelemetry.io/otel/trace"
)

// telemetry holds the logger and the providers. A provider without an exporter is nil.
type telemetry struct {
	log     *slog.Logger
	tracers trace.TracerProvider
	meters  metric.MeterProvider
	logs    log.LoggerProvider
	stop    []func(context.Context) error
}

// startTelemetry returns the telemetry of the run command, and sends OpenTelemetry's own errors to
// its log.
func startTelemetry(ctx context.Context, sys system, c config) (*telemetry, error) {
	local := slog.New(logFilter{Handler: c.logger(sys.Stdout).Handler(), level: c.Log.Level, redact: sys.redact})
	reportTelemetryFaults(local)

	// An exporter quotes a malformed header, whose secret may have any form. The worker still runs,
	// because messages do not depend on telemetry.
	for _, variable := range malformedHeaders(sys.Process) {
		local.LogAttrs(ctx, slog.LevelWarn, "telemetry headers are malformed",
			slog.String("variable", variable),
			slog.String("fix", "Write name=value pairs with commas between them and percent-encoded values, "+
				"such as Authorization=Bearer%20TOKEN."))
		reportTelemetryFaults(slog.New(slog.DiscardHandler))
	}

	t, err := newTelemetry(ctx, sys)
	reportTelemetryFaults(local)
	if err != nil {
		return nil, err
	}

	t.log = t.newLogger(c, sys.Stdout)
	return t, nil
}

// headerName matches an HTTP token.
var headerName = regexp.MustCompile("^[\\w!#$%&'*+.^`|~-]+$")

// malformedHeaders returns the variables with a header that the OTLP exporters cannot parse.
func malformedHeaders(in Process) (variables []string) {
	malformed := func(header string) bool {
		name, value, found := strings.Cut(header, "=")
		_, err := url.PathUnescape(value)
		return !found || err != nil || !headerName.MatchString(strings.TrimSpace(name))
	}

	for _, signal := range []string{"", "TRACES_", "METRICS_", "LOGS_"} {
		variable := "OTEL_EXPORTER_OTLP_" + signal + "HEADERS"
		if list := in.getenv(variable); list != "" && slices.ContainsFunc(strings.Split(list, ","), malformed) {
			variables = append(variables, variable)
		}
	}
	return variables
}

// newTelemetry follows the standard OTEL_* variables. Nothing is exported by default.
func newTelemetry(ctx context.Context, sys system) (*telemetry, error) {
	t := &telemetry{}
	wants := func(signal string) bool { return wantsSignal(sys.Process, signal) }
	if !slices.ContainsFunc([]string{"TRACES", "METRICS", "LOGS"}, wants) {
		return t, nil
	}

	about, err := resource.New(ctx,
		resource.WithAttributes(semconv.ServiceName(sys.program.Name), semconv.ServiceVersion(sys.program.Version)),
		resource.WithFromEnv(), resource.WithTelemetrySDK(), resource.WithHost())
	if err != nil {
		return nil, fmt.Errorf("OTEL_RESOURCE_ATTRIBUTES: %w", err)
	}

	var faults []error
	fault := func(variable string, err error) {
		if err != nil {
			faults = append(faults, fmt.Errorf("%s: %w", variable, err))
		}
	}
	if wants("TRACES") {
		exporter, err := autoexport.NewSpanExporter(ctx)
		fault("OTEL_TRACES_EXPORTER", err)
		p := sdktrace.NewTracerProvider(sdktrace.WithBatcher(exporter), sdktrace.WithResource(about))
		t.tracers, t.stop = p, append(t.stop, p.Shutdown)
	}

	if wants("METRICS") {
		reader, err := autoexport.NewMetricReader(ctx)
		fault("OTEL_METRICS_EXPORTER", err)
		p := sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader), sdkmetric.WithResource(about))
		t.meters, t.stop = p, append(t.stop, p.Shutdown)
	}
	if wants("LOGS") {
		exporter, err := autoexport.NewLogExporter(ctx)
		fault("OTEL_LOGS_EXPORTER", err)
		p := sdklog.NewLoggerProvider(sdklog.WithProcessor(sdklog.NewBatchProcessor(exporter)),
			sdklog.WithResource(about))
		t.logs, t.stop = p, append(t.stop, p.Shutdown)
	}

	return t, errors.Join(faults...)
}

// wantsSignal reports whether TRACES, METRICS or LOGS has an exporter or an endpoint configured and
// is not disabled.
func wantsSignal(in Process, signal string) bool {
	exporter := in.getenv("OTEL_" + signal + "_EXPORTER")
	wanted := cmp.Or(exporter, in.getenv("OTEL_EXPORTER_OTLP_"+signal+"_ENDPOINT"),
		in.getenv("OTEL_EXPORTER_OTLP_ENDPOINT")) != ""
	return wanted && exporter != "none" && !strings.EqualFold(in.getenv("OTEL_SDK_DISABLED"), "true")
}

// flushTimeout keeps an unresponsive collector from delaying shutdown.
const flushTimeout = 3 * time.Second

// flush exports buffered telemetry.
func (t *telemetry) flush() {
	ctx, cancel := context.WithTimeout(context.Background(), flushTimeout)
	defer cancel()
	for _, stop := range t.stop {
		if err := stop(ctx); err != nil {
			t.log.LogAttrs(ctx, slog.LevelWarn, "telemetry flush failed", slog.String("error", err.Error()))
		}
	}
}

// newLogger returns a logger that writes to out and to the log exporter, if there is one.
func (t *telemetry) newLogger(c config, out io.Writer) *slog.Logger {
	var others []slog.Handler
	if t.logs != nil {
		others = append(others, otelslog.NewHandler(c.program.Name, otelslog.WithLoggerProvider(t.logs)))
	}
	if c.harness != nil && c.harness.Warn != nil {
		others = append(others, harnessWarnings{warn: c.harness.Warn})
	}
	return c.logger(out, others...)
}

// reportTelemetryFaults logs OpenTelemetry's own errors, which otherwise go to standard error as
// plain text. Its handlers are global, so only the process owner sets them. These lines are not
// exported, or each failed export would cause another.
func reportTelemetryFaults(local *slog.Logger) {
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) {
		local.LogAttrs(context.Background(), slog.LevelWarn, "telemetry export failed",
			slog.String("error", err.Error()))
	}))
	otel.SetLogger(logr.FromSlogHandler(local.Handler()))
}
