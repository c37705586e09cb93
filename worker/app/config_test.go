package app

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
)

const (
	namespaceEnv   = "SERVICEBUS_NAMESPACE_FQDN=shop.servicebus.windows.net"
	endpointEnv    = "COSMOS_ENDPOINT=https://shop.documents.azure.com"
	emulatorString = "Endpoint=sb://127.0.0.1:5672;SharedAccessKeyName=RootManageSharedAccessKey;" +
		"SharedAccessKey=c2VjcmV0;UseDevelopmentEmulator=true"
	azureString = "Endpoint=sb://shop.servicebus.windows.net;SharedAccessKeyName=k;SharedAccessKey=c2VjcmV0"
)

func loadConfig(t *testing.T, environ []string, args ...string) (config, error) {
	t.Helper()
	flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
	bind(flags, new(config).settings())
	require.NoError(t, flags.Parse(args))
	return resolve(system{testProgram(), Process{Environ: environ}}, flags, (*config).settings, allChecks()...)
}

func TestConfig_RequiresOnlyEndpoints(t *testing.T) {
	t.Parallel()
	c, err := loadConfig(t, []string{namespaceEnv, endpointEnv})
	require.NoError(t, err)
	require.Equal(t, "orders", c.queue)
	require.Equal(t, 16, c.worker.Concurrency)
	require.Equal(t, time.Minute, c.worker.LockDuration)
	require.Equal(t, unknownWindow, c.duplicateWindow)
	require.Equal(t, "127.0.0.1:8080", c.healthAddress)
}

func TestConfig_FlagOverridesVariable(t *testing.T) {
	t.Parallel()
	c, err := loadConfig(t, []string{
		"SERVICEBUS_CONNECTION_STRING=" + emulatorString, "COSMOS_ENDPOINT=http://127.0.0.1:8081", "COSMOS_KEY=a2V5",
		"SERVICEBUS_QUEUE=a", "WORKER_LOCK_DURATION=PT30S",
	}, "--queue", "b")
	require.NoError(t, err)
	require.Equal(t, "b", c.queue)
	require.Equal(t, 30*time.Second, c.worker.LockDuration)
}

func TestConfig_ReportsAllErrors(t *testing.T) {
	t.Parallel()
	_, err := loadConfig(t, []string{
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

func TestConfig_RejectsInvalidCombinations(t *testing.T) {
	t.Parallel()
	good := []string{namespaceEnv, endpointEnv}
	for _, tt := range []struct {
		name, want string
		more       []string
	}{
		{
			"namespace and connection string",
			"SERVICEBUS_NAMESPACE_FQDN: cannot be combined with SERVICEBUS_CONNECTION_STRING",
			[]string{"SERVICEBUS_CONNECTION_STRING=" + emulatorString},
		},
		{"account key for a remote host", "COSMOS_KEY: account keys are only", []string{"COSMOS_KEY=a2V5"}},
		{
			"token over plain http", "COSMOS_KEY: not set, and tokens cannot be sent over plain http",
			[]string{"COSMOS_ENDPOINT=http://127.0.0.1:8081"},
		},
		{
			"scheme in the namespace", "without a scheme",
			[]string{"SERVICEBUS_NAMESPACE_FQDN=sb://shop.servicebus.windows.net"},
		},
		{
			"hash ignore and only", "WORKER_HASH_IGNORE: cannot be combined with WORKER_HASH_ONLY",
			[]string{"WORKER_HASH_IGNORE=/a", "WORKER_HASH_ONLY=/b"},
		},
		{
			"hash selection with bytes form", "WORKER_HASH_FORM: bytes",
			[]string{"WORKER_HASH_IGNORE=/a", "WORKER_HASH_FORM=bytes"},
		},
		{"health address without a port", "WORKER_HEALTH_ADDRESS", []string{"WORKER_HEALTH_ADDRESS=localhost"}},
		{
			"subscription", "SERVICEBUS_QUEUE: \"shop/Subscriptions/orders\" is a subscription path",
			[]string{"SERVICEBUS_QUEUE=shop/Subscriptions/orders"},
		},
		{
			"dead-letter queue", "SERVICEBUS_QUEUE: \"orders/$DeadLetterQueue\" is a subqueue",
			[]string{"SERVICEBUS_QUEUE=orders/$DeadLetterQueue"},
		},
		{"no broker", "SERVICEBUS_NAMESPACE_FQDN: not set", []string{"SERVICEBUS_NAMESPACE_FQDN="}},
		{"no account", "COSMOS_ENDPOINT: not set", []string{"COSMOS_ENDPOINT="}},
		{"record TTL without separate records", "WORKER_INBOX_RECORD_TTL", []string{"WORKER_INBOX_RECORD_TTL=24h"}},
		{"unknown key source", "WORKER_KEY", []string{"WORKER_KEY=correlation-id"}},
		{
			"account key not base64", "COSMOS_KEY: the account key is not base64",
			[]string{"COSMOS_ENDPOINT=http://127.0.0.1:8081", "COSMOS_KEY=wrong"},
		},
		{
			"consumer with a long name", "WORKER_CONSUMER: consumer has 80 bytes; at most 64",
			[]string{"WORKER_CONSUMER=" + strings.Repeat("x", 80)},
		},
		{
			"lock duration too long", "WORKER_LOCK_DURATION: 10m is outside the range 5s to 5m0s",
			[]string{"WORKER_LOCK_DURATION=10m"},
		},
		{
			"lock duration too short", "WORKER_LOCK_DURATION: 1s is outside the range 5s to 5m0s",
			[]string{"WORKER_LOCK_DURATION=1s"},
		},
		{"database with a slash", `COSMOS_DATABASE: database "a/b" must not contain`, []string{"COSMOS_DATABASE=a/b"}},
		{
			"container with a slash", `COSMOS_CONTAINER: container "a/b" must not contain`,
			[]string{"COSMOS_CONTAINER=a/b"},
		},
		{"invalid pointer escape", "WORKER_HASH_IGNORE:", []string{"WORKER_HASH_IGNORE=/a~2"}},
		{
			"fractional record TTL", "WORKER_INBOX_RECORD_TTL: inbox record TTL",
			[]string{"WORKER_INBOX_RECORD=true", "WORKER_INBOX_RECORD_TTL=60.5s"},
		},
		{
			"endpoint with a path", "COSMOS_ENDPOINT: endpoint must have only a scheme, host and port",
			[]string{"COSMOS_ENDPOINT=https://shop.documents.azure.com/orders"},
		},
		{
			"retry base above maximum", "WORKER_RETRY_BASE: retry backoff is 20s to 15s",
			[]string{"WORKER_RETRY_BASE=20s"},
		},
		{"retry hold too long", "WORKER_RETRY_HOLD: retry hold is 48h0m0s", []string{"WORKER_RETRY_HOLD=48h"}},
		{
			"store timeout above half the lock", "WORKER_STORE_TIMEOUT: store timeout is 40s",
			[]string{"WORKER_STORE_TIMEOUT=40s"},
		},
		{
			"probe base above maximum", "WORKER_BREAKER_PROBE_BASE: breaker probe backoff is 1m0s to 30s",
			[]string{"WORKER_BREAKER_PROBE_BASE=1m"},
		},
		{
			"watchdog threshold too short", "WORKER_WATCHDOG_NOT_RECEIVING: watchdog not-receiving limit is 1s",
			[]string{"WORKER_WATCHDOG_NOT_RECEIVING=1s"},
		},
		{
			"zero attempts", "WORKER_RETRY_ATTEMPTS: \"0\" is not an integer from 1 to 100",
			[]string{"WORKER_RETRY_ATTEMPTS=0"},
		},
		{
			"zero drain timeout", "WORKER_DRAIN_TIMEOUT: 0s is outside the range 100ms to 24h0m0s",
			[]string{"WORKER_DRAIN_TIMEOUT=0s"},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			_, err := loadConfig(t, append(good[:len(good):len(good)], tt.more...))
			require.ErrorContains(t, err, tt.want)
			require.Contains(t, err.Error(), "1 error(s)", "each fault is reported once")

			e, ok := errors.AsType[*exitError](err)
			require.True(t, ok)
			require.Equal(t, exitUsage, e.code)
		})
	}
}

func TestConfig_ReportsRelatedErrors(t *testing.T) {
	t.Parallel()
	_, err := loadConfig(t, []string{namespaceEnv, endpointEnv, "WORKER_HASH_IGNORE=/a", "WORKER_HASH_ONLY=/b~2"})
	require.ErrorContains(t, err, "2 error(s)")
	require.ErrorContains(t, err, "WORKER_HASH_IGNORE: cannot be combined with WORKER_HASH_ONLY")
	require.ErrorContains(t, err, "WORKER_HASH_ONLY: ")
}

func TestConfig_AppliesRetrySettings(t *testing.T) {
	t.Parallel()
	c, err := loadConfig(t, []string{
		namespaceEnv, endpointEnv,
		"WORKER_RETRY_ATTEMPTS=7", "WORKER_RETRY_BASE=2s", "WORKER_RETRY_MAX=20s", "WORKER_RETRY_HOLD=3m",
		"WORKER_RETRY_SPREAD=1h", "WORKER_STORE_TIMEOUT=4s",
		"WORKER_BREAKER_FAILURES=9", "WORKER_BREAKER_PROBE_BASE=3s", "WORKER_BREAKER_PROBE_MAX=40s",
		"WORKER_WATCHDOG_SILENCE=30s", "WORKER_WATCHDOG_STUCK=5s", "WORKER_WATCHDOG_NOT_RECEIVING=9m",
	})

	require.NoError(t, err)
	w := c.workerConfig(noopTelemetry())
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
	c, err := loadConfig(t, []string{namespaceEnv, endpointEnv})
	require.NoError(t, err)
	require.Equal(t, worker.RetryConfig{
		Attempts:  4,
		Base:      500 * time.Millisecond,
		Max:       15 * time.Second,
		HoldFor:   10 * time.Minute,
		Spread:    2 * time.Hour,
		MaxLocked: 2000,
	}, c.worker.Retry)

	require.Equal(t, worker.BreakerConfig{Failures: 5, ProbeBase: time.Second, ProbeMax: 30 * time.Second},
		c.worker.Breaker)
	require.Equal(t, worker.WatchdogConfig{Silence: 15 * time.Second, Stuck: 10 * time.Second}, c.worker.Watchdog)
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
	faults := faultsByVariable(errors.Join(wrong.Validate(), wrongStore.Validate()))

	require.Greater(t, len(faults), 20)
	for _, f := range faults {
		require.Regexp(t, `^(WORKER|COSMOS)_[A-Z_]+: `, f.Error())
		name, _, _ := strings.Cut(f.Error(), ":")
		require.True(t, slices.ContainsFunc(new(config).settings(), func(s setting) bool { return s.env == name }),
			name)
	}
}

func TestConfig_RejectsEmptyQueue(t *testing.T) {
	t.Parallel()
	_, err := loadConfig(t, []string{namespaceEnv, endpointEnv}, "--queue", "")
	require.ErrorContains(t, err, "--queue: empty")
}

func TestConfig_ReportsCredentialErrors(t *testing.T) {
	t.Setenv("AZURE_TOKEN_CREDENTIALS", "nobody")
	_, err := loadConfig(t, []string{namespaceEnv, endpointEnv, "WORKER_LOCK_DURATION=1h"})
	require.ErrorContains(t, err, "AZURE_TOKEN_CREDENTIALS: cannot create a credential")
	require.NotContains(t, err.Error(), "COSMOS_KEY", "the error must not suggest a key")
	require.ErrorContains(t, err, "WORKER_LOCK_DURATION: 1h is outside the range 5s to 5m0s")
}

func TestConfig_AcceptsShortDurations(t *testing.T) {
	t.Parallel()
	_, err := loadConfig(t,
		[]string{namespaceEnv, endpointEnv, "WORKER_LOCK_DURATION=5s", "WORKER_HANDLER_TIMEOUT=1s"})
	require.NoError(t, err)
}

func TestConfig_ErrorsNameTheFlagOrVariableUsed(t *testing.T) {
	t.Parallel()
	_, err := loadConfig(t, []string{namespaceEnv, endpointEnv, "WORKER_CONSUMER=x"},
		"--consumer", " x", "--lock-duration", "1h")
	require.ErrorContains(t, err, `--consumer: consumer " x" has leading or trailing whitespace`)
	require.ErrorContains(t, err, "--lock-duration: 1h is outside the range 5s to 5m0s")
}

func TestConfig_RejectsMisspeltVariables(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, variable, intended string }{
		{"missing last letter", "SERVICEBUS_QUEU", "SERVICEBUS_QUEUE"},
		{"missing inner letter", "COSMOS_ENPOINT", "COSMOS_ENDPOINT"},
		{"missing letter in prefix", "SERVICBUS_QUEUE", "SERVICEBUS_QUEUE"},
		{"two letters swapped", "WORKER_KYE", "WORKER_KEY"},
		{"lower case", "servicebus_queue", "SERVICEBUS_QUEUE"},
		{"lower case worker setting", "worker_lock_duration", "WORKER_LOCK_DURATION"},
		{"dashes", "WORKER-LOCK-DURATION", "WORKER_LOCK_DURATION"},
		{"three letters wrong", "WORKER_CONCURENCIS", "WORKER_CONCURRENCY"},
		{"another last word", "WORKER_LOCK_SECONDS", "WORKER_LOCK_DURATION"},
		{"another last word after two", "WORKER_MAX_DELIVERIES", "WORKER_MAX_DELIVERY_COUNT"},
		{"unrelated name", "WORKER_NAME", ""},
		{"unrelated ID", "WORKER_ID", ""},
		{"unrelated type", "WORKER_TYPE", ""},
		{"another program's broker", "SERVICEBUS_TOPIC", ""},
		{"another program's account", "COSMOS_REGION", ""},
		{"setting", "WORKER_KEY", ""},
		{"unrelated variable", "PATH", ""},
		{"very long name", strings.Repeat("WORKER_", 1000), ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, tt.intended, intendedSetting(tt.variable, system{}.variableNames()))
		})
	}
}

func TestConfig_IgnoresKubernetesServiceVariables(t *testing.T) {
	t.Parallel()
	services := []string{namespaceEnv, endpointEnv}
	of := func(name string) []string {
		port := name + "_PORT"
		return []string{
			name + "_SERVICE_HOST=10.0.0.1", name + "_SERVICE_PORT=8080", name + "_SERVICE_PORT_HTTP=8080",
			port + "=tcp://10.0.0.1:8080",
			port + "_8080_TCP=tcp://10.0.0.1:8080", port + "_8080_TCP_ADDR=10.0.0.1", port +
				"_8080_TCP_PORT=8080", port + "_8080_TCP_PROTO=tcp",
		}
	}

	_, err := loadConfig(t, slices.Concat(services, of("WORKER"), of("WORKER_HEALTH"), of("WORKER_PORT_LOG"),
		of("WORKER_LOG"), of("SERVICEBUS")))
	require.NoError(t, err)
	_, err = loadConfig(t, append(services, "WORKER_HEALTH_PORT=8080"))
	require.ErrorContains(t, err, "WORKER_HEALTH_PORT: there is no such setting",
		"without a matching Kubernetes service it is a typo")
}

func TestConfig_RejectsQuotesAndLineBreaks(t *testing.T) {
	t.Parallel()
	_, err := loadConfig(t, []string{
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

func TestEditDistance_CountsEdits(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		a, b string
		want int
	}{
		{"", "", 0}, {"a", "", 1}, {"", "ab", 2}, {"abc", "abc", 0}, {"abc", "acb", 1}, {"abc", "adc", 1},
		{"kitten", "sitting", 3}, {"abcd", "badc", 2},
	} {
		require.Equal(t, tt.want, editDistance(tt.a, tt.b), "%s %s", tt.a, tt.b)
		require.Equal(t, tt.want, editDistance(tt.b, tt.a), "%s %s", tt.b, tt.a)
	}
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
			_, err := loadConfig(t, []string{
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

func TestConfig_HidesMisplacedConnectionString(t *testing.T) {
	code, stdout, stderr := execute(t, []string{"SERVICEBUS_QUEUE=Endpoint=sb://x;SharedAccessKey=SUPERSECRET1"}, "",
		"check")
	require.Equal(t, exitUsage, code)
	require.Contains(t, stderr, "SERVICEBUS_QUEUE: this is a connection string")
	require.NotContains(t, stdout+stderr, "SUPERSECRET1")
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
		_, err := loadConfig(t, append(slices.Clone(base), strings.Fields(tt.settings)...))
		require.ErrorContains(t, err, tt.want, name)
	}

	c, err := loadConfig(t, append(slices.Clone(base), "SERVICEBUS_TOPIC=events", "SERVICEBUS_SUBSCRIPTION=billing"))
	require.NoError(t, err)
	require.Equal(t, []string{"events/Subscriptions/billing", "billing"},
		[]string{c.queue, c.worker.Admission.Consumer})
	c, err = loadConfig(t, append(slices.Clone(base), "SERVICEBUS_TOPIC=events", "SERVICEBUS_SUBSCRIPTION=billing",
		"WORKER_CONSUMER=ledger"))
	require.NoError(t, err)
	require.Equal(t, "ledger", c.worker.Admission.Consumer)
}

func TestSources_ResolvePrefixedVariables(t *testing.T) {
	t.Parallel()
	one, other := testProgram(), testProgram()
	one.Name = "shop"
	other.Name = "shop-payments"
	shop := Program{Name: "all", Sources: []Program{one, other}}
	require.NoError(t, shop.validate())
	good := []string{namespaceEnv, endpointEnv}
	for _, tt := range []struct {
		name, want string
		more       []string
	}{
		{"one queue for both", "SHOP_PAYMENTS_SERVICEBUS_QUEUE: shop and shop-payments both receive from orders", nil},
		{
			"one consumer for both",
			`SHOP_PAYMENTS_WORKER_CONSUMER: shop and shop-payments share a container and the consumer name "x"`,
			[]string{"SHOP_SERVICEBUS_QUEUE=a", "WORKER_CONSUMER=x"},
		},
		{
			"shared queue, different spelling", "both receive from orders",
			[]string{"SHOP_PAYMENTS_SERVICEBUS_NAMESPACE_FQDN=Shop.servicebus.windows.net"},
		},
		{
			"shared container, different spelling", "share a container and the consumer name",
			[]string{"SHOP_SERVICEBUS_QUEUE=a", "SHOP_PAYMENTS_COSMOS_ENDPOINT=https://Shop.documents.azure.com:443/"},
		},
		{
			"one destination for both",
			`SHOP_PAYMENTS_WORKER_CONSUMER: shop and shop-payments share a destination and the consumer name ""`,
			[]string{
				"SHOP_SERVICEBUS_QUEUE=a", "SHOP_PAYMENTS_COSMOS_CONTAINER=payments", "WORKER_DESTINATIONS=stock"},
		},
		{
			"one destination in two namespaces",
			"SHOP_PAYMENTS_COSMOS_CONTAINER: shop and shop-payments share a container and a destination", []string{
				"SHOP_PAYMENTS_WORKER_CONSUMER=x",
				"SHOP_PAYMENTS_SERVICEBUS_NAMESPACE_FQDN=other.servicebus.windows.net",
				"WORKER_DESTINATIONS=stock"},
		},
		{"no consumer for either", `Set a distinct name, such as shop-payments`, []string{"SHOP_SERVICEBUS_QUEUE=a"}},
		{
			"invalid value for one source", "SHOP_PAYMENTS_WORKER_CONCURRENCY: \"many\" is not",
			[]string{"SHOP_PAYMENTS_WORKER_CONCURRENCY=many"},
		},
		{
			"misspelt setting", "SHOP_PAYMENTS_WORKER_CONCURENCY: there is no such setting; did you mean " +
				"SHOP_PAYMENTS_WORKER_CONCURRENCY?", []string{"SHOP_PAYMENTS_WORKER_CONCURENCY=2"},
		},
		{
			"misspelt source", "SHOP_PAYMENT_WORKER_CONCURRENCY: there is no such setting; did you mean " +
				"SHOP_PAYMENTS_WORKER_CONCURRENCY?", []string{"SHOP_PAYMENT_WORKER_CONCURRENCY=2"},
		},
		{
			"process-wide setting with prefix",
			"SHOP_WORKER_LOG_LEVEL: applies to the whole process. Set WORKER_LOG_LEVEL",
			[]string{"SHOP_WORKER_LOG_LEVEL=debug"},
		},
		{"shared error is reported once", "1 error(s)", []string{"WORKER_HASH_FORM=loud"}},
		{
			"separate settings", "",
			[]string{
				"SHOP_PAYMENTS_SERVICEBUS_QUEUE=payments", "SHOP_PAYMENTS_WORKER_CONSUMER=payments",
				"SHOP_WORKER_CONCURRENCY=2",
			},
		},
		{"source overrides exclusive settings", "", []string{
			"SERVICEBUS_TOPIC=events", "SERVICEBUS_SUBSCRIPTION=billing", "SHOP_SERVICEBUS_QUEUE=orders",
			"SHOP_PAYMENTS_WORKER_CONSUMER=payments", "SHOP_PAYMENTS_SERVICEBUS_QUEUE=payments",
			"WORKER_HASH_IGNORE=/sentAt", "SHOP_WORKER_HASH_ONLY=/order", "SHOP_WORKER_CONCURRENCY=2"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
			flags.String(sourceFlag, "", "")
			bind(flags, new(config).settings())
			all, err := resolveSources(system{
				shop.withDefaults(), Process{Environ: append(slices.Clone(good), tt.more...)},
			}, flags)
			if tt.want != "" {
				require.ErrorContains(t, err, tt.want)
				return
			}

			require.NoError(t, err)
			require.Equal(t, []string{"orders", "payments"}, []string{all[0].queue, all[1].queue})
			require.Equal(t, []int{2, 16}, []int{all[0].worker.Concurrency, all[1].worker.Concurrency})
			require.Equal(t, []string{"", "payments"},
				[]string{all[0].worker.Admission.Consumer, all[1].worker.Admission.Consumer})
		})
	}
}

func TestSources_RejectInvalidDefinitions(t *testing.T) {
	t.Parallel()
	a, b := testProgram(), testProgram()
	for want, p := range map[string]Program{
		`Sources has "orderworker" twice`: {Name: "x", Sources: []Program{a, b}},
		"Sources excludes Handler":        {Name: "x", Handler: a.Handler, Sources: []Program{a}},
		"has nested Sources":              {Name: "x", Sources: []Program{{Name: "y", Sources: []Program{a}}}},
		`Name is "Y"`: {
			Name:    "x",
			Sources: []Program{{Name: "Y", Handler: a.Handler, Types: a.Types}},
		},
	} {
		require.ErrorContains(t, p.validate(), want)
	}
}
