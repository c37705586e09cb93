package settings

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/internal/manifest"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/app/internal/flagvalue"
)

// loadOne loads the settings of a program without sources.
func loadOne(t *testing.T, environ []string, args ...string) (Values, error) {
	t.Helper()
	flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
	Declaration{}.Bind(flags, Everything)
	require.NoError(t, flags.Parse(args))

	all, err := Load(Input{Program: declare("orderworker"), Environ: environ, Flags: flags}, Everything)
	if err != nil {
		return Values{}, err
	}

	return all[0], nil
}

func declare(name string) Declaration {
	return Declaration{Name: name, Types: []string{"order", "line"}}
}

func TestConfig_RequiresOnlyEndpoints(t *testing.T) {
	t.Parallel()
	c, err := loadOne(t, []string{namespaceEnv, endpointEnv})
	require.NoError(t, err)
	require.Equal(t, "orders", c.Broker.Queue)
	require.Equal(t, 16, c.Worker.Concurrency)
	require.Equal(t, time.Minute, c.Worker.LockDuration)
	require.Equal(t, UnknownWindow, c.Review.DuplicateWindow)
	require.Equal(t, "127.0.0.1:8080", c.Listen.Health)
}

func TestConfig_FlagOverridesVariable(t *testing.T) {
	t.Parallel()
	c, err := loadOne(t, []string{
		"SERVICEBUS_CONNECTION_STRING=" + emulatorString, "COSMOS_ENDPOINT=http://127.0.0.1:8081", "COSMOS_KEY=a2V5",
		"SERVICEBUS_QUEUE=a", "WORKER_LOCK_DURATION=PT30S",
	}, "--queue", "b")
	require.NoError(t, err)
	require.Equal(t, "b", c.Broker.Queue)
	require.Equal(t, 30*time.Second, c.Worker.LockDuration)
}

func TestConfig_ReportsAllErrors(t *testing.T) {
	t.Parallel()
	_, err := loadOne(t, []string{
		"SERVICEBUS_CONNECTION_STRING=" + azureString, "COSMOS_ENDPOINT=http://shop.documents.azure.com",
		"WORKER_CONCURENCY=4",
		"WORKER_MAX_DELIVERY_COUNT=none", "WORKER_LOCK_DURATION=1ms", "WORKER_HASH_IGNORE=sentAt",
		"WORKER_LOG_LEVEL=loud",
	}, "--concurrency", "0")

	require.Error(t, err)
	for _, part := range []string{
		"SERVICEBUS_CONNECTION_STRING: connection strings are only for local emulators",
		"COSMOS_ENDPOINT: endpoint shop.documents.azure.com would send credentials unencrypted: use https",
		"WORKER_CONCURENCY: there is no such setting; did you mean WORKER_CONCURRENCY?",
		"--concurrency:", "WORKER_MAX_DELIVERY_COUNT:", "WORKER_LOCK_DURATION:", "WORKER_HASH_IGNORE:",
		`WORKER_LOG_LEVEL: "loud" is not one of debug, info, warn, error`,
	} {
		require.ErrorContains(t, err, part)
	}

	require.NotContains(t, err.Error(), "c2VjcmV0", "the key must not leak")
}

func TestConfig_ReportsRelatedErrors(t *testing.T) {
	t.Parallel()
	_, err := loadOne(t, []string{namespaceEnv, endpointEnv, "WORKER_HASH_IGNORE=/a", "WORKER_HASH_ONLY=/b~2"})
	require.ErrorContains(t, err, "2 errors")
	require.ErrorContains(t, err, "WORKER_HASH_IGNORE: cannot be combined with WORKER_HASH_ONLY")
	require.ErrorContains(t, err, "WORKER_HASH_ONLY: ")
}

func TestConfig_AppliesRetrySettings(t *testing.T) {
	t.Parallel()
	c, err := loadOne(t, []string{
		namespaceEnv, endpointEnv,
		"WORKER_RETRY_ATTEMPTS=7", "WORKER_RETRY_BASE=2s", "WORKER_RETRY_MAX=20s", "WORKER_RETRY_HOLD=3m",
		"WORKER_RETRY_SPREAD=1h", "WORKER_STORE_TIMEOUT=4s",
		"WORKER_BREAKER_FAILURES=9", "WORKER_BREAKER_PROBE_BASE=3s", "WORKER_BREAKER_PROBE_MAX=40s",
		"WORKER_WATCHDOG_SILENCE=30s", "WORKER_WATCHDOG_STUCK=5s", "WORKER_WATCHDOG_NOT_RECEIVING=9m",
	})

	require.NoError(t, err)
	w := c.Worker
	require.Equal(t, worker.RetryConfig{
		Attempts:  7,
		Base:      2 * time.Second,
		Max:       20 * time.Second,
		HoldFor:   3 * time.Minute,
		Spread:    time.Hour,
		MaxLocked: 2000,
	}, w.Retry)

	require.Equal(t, worker.BreakerConfig{Failures: 9, ProbeBase: 3 * time.Second, ProbeMax: 40 * time.Second},
		w.Breaker)
	require.Equal(t, worker.WatchdogConfig{
		Silence:      30 * time.Second,
		Stuck:        5 * time.Second,
		NotReceiving: 9 * time.Minute,
	}, w.Watchdog)

	require.Equal(t, 4*time.Second, w.StoreTimeout)
}

func TestConfig_DefaultsMatchTheLibrary(t *testing.T) {
	t.Parallel()
	c, err := loadOne(t, []string{namespaceEnv, endpointEnv})
	require.NoError(t, err)

	// The library applies its defaults in private, so they are read from a pipeline.
	inEffect := func(c worker.Config) map[string]any {
		handler := func(context.Context, worker.Message) (worker.Effects, error) { return worker.Effects{}, nil }
		c.Manifest = worker.ManifestConfig{}
		p, err := worker.NewPipeline(c, struct{ worker.Store }{}, worker.HandlerFunc(handler))
		require.NoError(t, err)

		values := map[string]any{}
		addScalars(values, "Config", reflect.ValueOf(p).Elem().FieldByName("config").Elem())
		return values
	}

	library := inEffect(worker.Config{Admission: c.Worker.Admission})
	require.NotZero(t, library["Config.Retry.Attempts"])
	require.Equal(t, library, inEffect(c.Worker))
	require.Equal(t, manifest.AdmissionOf(admission.Config{}), manifest.AdmissionOf(c.Worker.Admission))
}

// addScalars adds the numbers and booleans in v to values, by path.
func addScalars(values map[string]any, path string, v reflect.Value) {
	switch {
	case v.Kind() == reflect.Struct:
		for field, value := range v.Fields() {
			addScalars(values, path+"."+field.Name, value)
		}
	case v.Kind() == reflect.Bool:
		values[path] = v.Bool()
	case v.CanInt():
		values[path] = v.Int()
	case v.CanFloat():
		values[path] = v.Float()
	}
}

func TestConfig_FieldErrorsNameTheirVariable(t *testing.T) {
	t.Parallel()
	wrong := worker.Config{
		Concurrency: -1, LockDuration: -1, MaxDeliveryCount: -1, HandlerTimeout: -1, StoreTimeout: -1, DrainTimeout: -1,
		Retry:     worker.RetryConfig{Attempts: -1, Base: -1, HoldFor: -1},
		Breaker:   worker.BreakerConfig{Failures: -1, ProbeBase: -1},
		Watchdog:  worker.WatchdogConfig{Silence: -1, Stuck: -1, NotReceiving: -2},
		Admission: admission.Config{Consumer: " x", Form: "bytes", Ignore: []string{"/a"}, Only: []string{"b", "/a/b"}},
	}

	wrongStore := cosmosstore.Options{
		Key:            "x",
		Database:       "a/b",
		InboxRecordTTL: -1,
		Lifetime:       cosmosstore.Lifetime{Lock: -1},
	}
	faults := errorsByVariable(errors.Join(wrong.Validate(), wrongStore.Validate()))

	require.Greater(t, len(faults), 20)
	for _, f := range faults {
		require.Regexp(t, `^(WORKER|COSMOS)_[A-Z_]+: `, f.Error())
		name, _, _ := strings.Cut(f.Error(), ":")
		require.True(t, slices.ContainsFunc(List(), func(s Setting) bool { return s.Variable == name }),
			name)
	}
}

func TestConfig_RejectsEmptyQueue(t *testing.T) {
	t.Parallel()
	_, err := loadOne(t, []string{namespaceEnv, endpointEnv}, "--queue", "")
	require.ErrorContains(t, err, "--queue: empty")
}

func TestConfig_ReportsCredentialErrors(t *testing.T) {
	t.Setenv("AZURE_TOKEN_CREDENTIALS", "nobody")
	_, err := loadOne(t, []string{namespaceEnv, endpointEnv, "WORKER_LOCK_DURATION=1h"})
	require.ErrorContains(t, err, "AZURE_TOKEN_CREDENTIALS: cannot create a credential")
	require.NotContains(t, err.Error(), "COSMOS_KEY", "the error must not suggest a key")
	require.ErrorContains(t, err, "WORKER_LOCK_DURATION: 1h is outside the range 5s to 5m0s")
}

func TestConfig_AcceptsShortDurations(t *testing.T) {
	t.Parallel()
	_, err := loadOne(t,
		[]string{namespaceEnv, endpointEnv, "WORKER_LOCK_DURATION=5s", "WORKER_HANDLER_TIMEOUT=1s"})
	require.NoError(t, err)
}

func TestConfig_ErrorsNameTheFlagOrVariableUsed(t *testing.T) {
	t.Parallel()
	_, err := loadOne(t, []string{namespaceEnv, endpointEnv, "WORKER_CONSUMER=x"},
		"--consumer", " x", "--lock-duration", "1h")
	require.ErrorContains(t, err, `--consumer: consumer " x" has leading or trailing whitespace`)
	require.ErrorContains(t, err, "--lock-duration: 1h is outside the range 5s to 5m0s")
}

func TestConfig_RejectsQuotesAndLineBreaks(t *testing.T) {
	t.Parallel()
	_, err := loadOne(t, []string{
		`SERVICEBUS_NAMESPACE_FQDN="shop.servicebus.windows.net"`, "COSMOS_ENDPOINT='https://shop.documents.azure.com'",
		"SERVICEBUS_QUEUE=orders\r",
		`WORKER_CONSUMER="billing"`, `COSMOS_KEY="c2VjcmV0"`, `WORKER_HASH_IGNORE="/sentAt"`, `COSMOS_DATABASE="`,
	})

	for _, name := range []string{
		"SERVICEBUS_NAMESPACE_FQDN", "COSMOS_ENDPOINT", "WORKER_CONSUMER", "COSMOS_KEY", "WORKER_HASH_IGNORE",
	} {
		require.ErrorContains(t, err, name+": the value is in quotes")
	}

	require.ErrorContains(t, err, `SERVICEBUS_QUEUE: "orders\r" has leading or trailing whitespace`)
	require.NotContains(t, err.Error(), "c2VjcmV0", "the key must not leak")
}

func TestConfig_ConnectionStringsRequireLoopback(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, value string
		allow       string
		want        string
	}{
		{"loopback emulator", emulatorString, "false", ""},
		{
			"emulator by name",
			"Endpoint=sb://localhost;SharedAccessKeyName=k;SharedAccessKey=s;UseDevelopmentEmulator=true;", "false", "",
		},
		{"Azure, not allowed", azureString, "false", "WORKER_ALLOW_KEYS"},
		{"Azure, allowed", azureString, "true", ""},
		{"remote host without TLS", azureString + ";UseDevelopmentEmulator=true", "true", "disables TLS"},
		{"another queue", emulatorString + ";EntityPath=invoices", "false", "EntityPath"},
		{"no key", "Endpoint=sb://127.0.0.1", "false", "SharedAccessKeyName"},
		{"not a connection string", "hello", "false", "Endpoint=sb://"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			_, err := loadOne(t, []string{
				"SERVICEBUS_CONNECTION_STRING=" + tt.value, "WORKER_ALLOW_KEYS=" + tt.allow,
				"COSMOS_ENDPOINT=https://a.documents.azure.com",
			})
			if tt.want == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorContains(t, err, tt.want)
		})
	}
}

func TestConfig_RequiresTopicAndSubscription(t *testing.T) {
	t.Parallel()
	base := []string{namespaceEnv, endpointEnv}
	for name, tt := range map[string]struct{ settings, want string }{
		"topic without a subscription": {"SERVICEBUS_TOPIC=events", "SERVICEBUS_SUBSCRIPTION: not set"},
		"subscription without a topic": {"SERVICEBUS_SUBSCRIPTION=billing", "SERVICEBUS_TOPIC: not set"},
		"queue and topic": {
			"SERVICEBUS_TOPIC=events SERVICEBUS_SUBSCRIPTION=billing SERVICEBUS_QUEUE=other",
			"SERVICEBUS_QUEUE: cannot be combined with SERVICEBUS_TOPIC",
		},
	} {
		_, err := loadOne(t, append(slices.Clone(base), strings.Fields(tt.settings)...))
		require.ErrorContains(t, err, tt.want, name)
	}

	c, err := loadOne(t, append(slices.Clone(base), "SERVICEBUS_TOPIC=events", "SERVICEBUS_SUBSCRIPTION=billing"))
	require.NoError(t, err)
	require.Equal(t, []string{"events/Subscriptions/billing", "billing"},
		[]string{c.Broker.Queue, c.Worker.Admission.Consumer})
	c, err = loadOne(t, append(slices.Clone(base), "SERVICEBUS_TOPIC=events", "SERVICEBUS_SUBSCRIPTION=billing",
		"WORKER_CONSUMER=ledger"))
	require.NoError(t, err)
	require.Equal(t, "ledger", c.Worker.Admission.Consumer)
}

func TestSettings_AcceptCommonSpellings(t *testing.T) {
	t.Parallel()
	c, err := loadOne(t, withEmulator(
		"WORKER_LOG_LEVEL=WARN",
		"WORKER_HEALTH_ADDRESS=OFF",
		"WORKER_LOOK_FIRST=Always",
		"WORKER_MESSAGE_TTL=P10675199DT2H48M5.4775807S",
		"SERVICEBUS_CONNECTION_STRING="+emulatorString+"\r",
	))
	require.NoError(t, err)
	require.Equal(t, slog.LevelWarn, c.Log.Level)
	require.Equal(t, Off, c.Listen.Health)
	require.True(t, c.Worker.LookFirst)
	require.Equal(t, flagvalue.MaxDuration, c.Store.(*Cosmos).Lifetime.TimeToLive)
	require.Equal(t, emulatorString, c.Broker.ConnectionString)
}
