package devenv

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
)

func tempFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "input.json")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func optionsOf(t *testing.T, args ...string) (o serveOptions) {
	flags := pflag.NewFlagSet("devenv", pflag.ContinueOnError)
	o.bind(flags)
	require.NoError(t, flags.Parse(args))
	return o
}

// served starts the emulators on free ports and returns all that devenv prints.
func served(t *testing.T, args ...string) (*testenv.Env, string) {
	var out writer
	o := optionsOf(t, args...)
	env, err := o.environment(nil, newDrops(), &out)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, env.Close()) })

	at, err := env.Serve(t.Context(), testenv.Addresses{})
	require.NoError(t, err)
	o.printIntro(&out, env, at)
	return env, string(out)
}

func TestQuery_ReadsSeededHierarchicalContainer(t *testing.T) {
	var documents strings.Builder
	for i := range 1100 { // more than one page
		fmt.Fprintf(&documents, `{"id":"o%d","tenant":"t","customer":%d,"total":%[1]d}`+"\r\n", i, i%7)
	}

	const orders = "shop/orders:/tenant,/customer:ttl=24h:unique=/total"
	env, printed := served(t, "--container", orders, "--seed", tempFile(t, documents.String()),
		"--container", "shop/stock", "--seed", "shop/stock="+tempFile(t, `[{"id":"tea","pk":"tea"}]`))
	require.NotContains(t, printed, "warning")
	require.Equal(t, `["t",0]`, env.Account.Documents("shop", "orders")[0].Partition)

	query := func(args ...string) string {
		_, out, errs := call(t, t.Context(), env.Environ(), append([]string{"query"}, args...)...)
		return out + errs
	}
	require.Equal(t, "1099\n1098\n", query("SELECT TOP 2 VALUE c.total FROM c ORDER BY c.total DESC"))
	require.Equal(t, "1\n", query("--container", "shop/stock", "SELECT VALUE COUNT(1) FROM c"))
	require.Contains(t, query("SELEKT"), "syntax error")
	require.Contains(t, query("--container", "shop/none"), "404")

	restored, _ := served(t, "--container", orders, "--seed", tempFile(t, query()))
	require.Equal(t, env.Stored(), restored.Stored())
}

func TestSeed_WarnsOfLikelyMistakes(t *testing.T) {
	_, printed := served(t, "--seed", tempFile(t, `{"id":"a"} {"id":"a"}`), "--seed", tempFile(t, ""))
	require.Contains(t, printed, "has no documents")
	require.Contains(t, printed, "1 document replaced another")
	require.Contains(t, printed, `"a" lacks a value of the partition key /pk`)
}

func TestServe_StartsFromTopicOnlyConfig(t *testing.T) {
	_, printed := served(t, "--config", tempFile(t, "\ufeff"+`{"userConfig": {"Namespaces": [{"Name": "shop",
		// no queues
		"Topics": [{"Name": "events", "Properties": {"MaxDeliveryCount": 3}, "Subscriptions": [
			{"name": "billing", "Properties": {"RequiresSession": true, "MaxDeliveryCount": 20,
				"DefaultMessageTimeToLive": "P14D", "DeadLetteringOnMessageExpiration": null}},
		]}]}]}}`))

	require.Subset(t, exports(printed), map[string]string{
		"SERVICEBUS_TOPIC": "events", "SERVICEBUS_SUBSCRIPTION": "billing", "SERVICEBUS_SESSIONS": "true",
		"WORKER_MAX_DELIVERY_COUNT": "20", "WORKER_MESSAGE_TTL": "336h0m0s",
	})
	require.Contains(t, printed, "Topics[0].Properties.MaxDeliveryCount: unknown member")
}

func TestServe_OverridesApplyToEverySubscription(t *testing.T) {
	o := optionsOf(t, "--topic", "events:a,b+sessions", "--add-queue", "stock", "--lock-duration", "10s")
	config, err := o.entities(nil)
	require.NoError(t, err)

	second := config.Topics[0].Subscriptions[1]
	require.True(t, second.RequiresSession)
	require.Equal(t, 10*time.Second, second.LockDuration)
	require.Equal(t, 10*time.Second, config.Queues[0].LockDuration)
}

func TestServe_RejectsInvalidDeclarations(t *testing.T) {
	for want, args := range map[string][]string{
		"expected DATABASE/NAME": {"--container", "orders"},
		`unexpected "tenant"`:    {"--container", "a/b:tenant"},
		`unexpected "/y"`:        {"--container", "a/b:/x:/y"},
		"invalid ttl":            {"--container", "a/b:ttl=1.5s"},
		"already exists":         {"--container", "a/b", "--container", "a/b"},
		"a+session":              {"--topic", "t:a+session"},
		"no --container":         {"--seed", "a/b=file"},
		"0 for no limit":         {"--throughput", "-1"},
		"line 2":                 {"--seed", tempFile(t, "{\"id\":\"a\"}\n{\"pk\":1}")},
		"invalid UTF-8":          {"--seed", tempFile(t, "{\"id\":\"M\xfcller\"}")},
	} {
		_, err := optionsOf(t, args...).environment(nil, newDrops(), new(writer))
		require.ErrorContains(t, err, want)
	}
}

func TestParseContainer_DefaultTTL(t *testing.T) {
	for suffix, want := range map[string]int{"": -1, ":ttl=off": 0, ":ttl=90": 90, ":/id:ttl=1h": 3600} {
		c, err := parseContainer("a/b" + suffix)
		require.NoError(t, err)
		require.Equal(t, want, c.DefaultTTL)
	}
}

func TestParseContainer_IndexesUnsentOutboxes(t *testing.T) {
	c, err := parseContainer("a/b")
	require.NoError(t, err)
	require.Contains(t, c.Members["indexingPolicy"], `"includedPaths":[{"path":"/outbox/unsent/?"},`)
}

func TestFind_KeepsWorkerIfShopIsMissing(t *testing.T) {
	p := programs{orders: os.Args[0]}
	require.ErrorIs(t, p.find(), errNotInstalled)
	require.Equal(t, programs{orders: os.Args[0]}, p)
}
