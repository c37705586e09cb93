package app

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker/app/internal/cli"
	"github.com/orderworker/orderworker/worker/app/internal/settings"
)

const (
	namespaceEnv   = "SERVICEBUS_NAMESPACE_FQDN=shop.servicebus.windows.net"
	endpointEnv    = "COSMOS_ENDPOINT=https://shop.documents.azure.com"
	emulatorString = "Endpoint=sb://127.0.0.1:5672;SharedAccessKeyName=RootManageSharedAccessKey;" +
		"SharedAccessKey=c2VjcmV0;UseDevelopmentEmulator=true"
)

func loadConfig(t *testing.T, environ []string, args ...string) (config, error) {
	t.Helper()
	flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
	testProgram().declaration().Bind(flags, settings.Everything)
	require.NoError(t, flags.Parse(args))
	return resolve(system{testProgram(), Process{Environ: environ}}, flags, settings.Everything)
}

func logConfig(l settings.Log) config { return config{Values: settings.Values{Log: l}} }

func brokerConfig(b settings.Broker) config { return config{Values: settings.Values{Broker: b}} }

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
			require.Contains(t, err.Error(), "1 error", "each fault is reported once")

			code, ok := cli.CodeOf(err)
			require.True(t, ok)
			require.Equal(t, cli.ExitUsage, code)
		})
	}
}

func TestConfig_HidesMisplacedConnectionString(t *testing.T) {
	code, stdout, stderr := execute(t, []string{"SERVICEBUS_QUEUE=Endpoint=sb://x;SharedAccessKey=SUPERSECRET1"}, "",
		"check")
	require.Equal(t, cli.ExitUsage, code)
	require.Contains(t, stderr, "SERVICEBUS_QUEUE: this is a connection string")
	require.NotContains(t, stdout+stderr, "SUPERSECRET1")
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

func TestSources_MayShareANamePrefix(t *testing.T) {
	t.Parallel()
	one, other := testProgram(), testProgram()
	one.Name = "shop"
	other.Name = "shop-payments"
	shop := Program{Name: "all", Sources: []Program{one, other}}
	require.NoError(t, shop.validate())
}

func TestConfig_BoolFlagNeedsNoValue(t *testing.T) {
	t.Parallel()
	c, err := loadConfig(t, []string{namespaceEnv, endpointEnv}, "--inbox-record")
	require.NoError(t, err)
	require.True(t, cosmosOptions(c.Values).InboxRecords)
}
