package pgapp_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/pgapp"
)

// The tests of this file end before anything connects.

const (
	brokerEnv = "SERVICEBUS_CONNECTION_STRING=Endpoint=sb://127.0.0.1:1;SharedAccessKeyName=k;SharedAccessKey=a2V5;" +
		"UseDevelopmentEmulator=true"
	localEnv = "POSTGRES_URL=postgres://billing:s3cret@127.0.0.1:1/shop"
	// stopEnv is invalid, so that a command stops even if the setting under test is accepted.
	stopEnv = "WORKER_RETRY_BASE=soon"
)

func TestSettings_AreRejectedByName(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ given, want string }{
		{"POSTGRES_URL=", "POSTGRES_URL: not set"},
		{"POSTGRES_URL=postgres://u:s3cret@host:port/db", "POSTGRES_URL: not a PostgreSQL connection string"},
		{"POSTGRES_URL=postgres://u:s3cret@db.invalid/shop", "POSTGRES_URL: passwords are only for local servers"},
		{"POSTGRES_URL=postgres://u:s3cret@127.0.0.1,db.invalid/shop", "POSTGRES_URL: passwords are only"},
		{"POSTGRES_URL=postgres://u@db.invalid/shop?sslmode=disable", "POSTGRES_URL: sslmode=disable would send"},
		{"POSTGRES_URI=postgres://u:s3cret@localhost/shop", "did you mean POSTGRES_URL?"},
		{"POSTGRES_URL=postgres://u:k@s3cret@127.0.0.1/shop", "percent-encoded (@ as %40"},
		{
			"POSTGRES_URL=Endpoint=sb://shop.invalid/;SharedAccessKeyName=k;SharedAccessKey=s3cret",
			"POSTGRES_URL: this is another service's connection string. Move it to SERVICEBUS_CONNECTION_STRING",
		},
		{"POSTGRES_URL=AccountEndpoint=https://shop.invalid;AccountKey=s3cret", "a service that the program does not use"},
		{
			"SERVICEBUS_CONNECTION_STRING=postgres://u:s3cret@localhost/shop",
			"SERVICEBUS_CONNECTION_STRING: this is another service's connection string. Move it to POSTGRES_URL",
		},
		{"POSTGRES_SCHEMA=Billing", `POSTGRES_SCHEMA: the schema is "Billing"`},
		{"POSTGRES_SCHEMA=postgres://u:s3cret@localhost/shop", "POSTGRES_SCHEMA: this is a connection string"},
		{"POSTGRES_MAX_CONNECTIONS=1", "POSTGRES_MAX_CONNECTIONS: "},
		{"--isolation=snapshot", "--isolation: "},
		{"WORKER_INBOX_RECORD=true", "WORKER_INBOX_RECORD: does not apply to PostgreSQL. Remove it"},
		{"WORKER_MARKERS=true", "WORKER_INBOX_RECORD: does not apply"},
		{"WORKER_READ_MARKERS=true", "WORKER_READ_MARKERS: does not apply"},
		{"WORKER_GROUP_COMMIT=true", "WORKER_GROUP_COMMIT: does not apply"},
		{"--group-commit", "--group-commit: does not apply"},
		{"--database=shop", "--database: does not apply to PostgreSQL. Remove it; the store is selected by"},
	} {
		environ, args := []string{brokerEnv, localEnv, stopEnv}, []string{"run"}
		if strings.HasPrefix(tt.given, "--") {
			args = append(args, tt.given)
		} else {
			environ = append(environ, tt.given)
		}

		code, out := offline(t, billing(), environ, args...)
		require.Equal(t, 2, code, tt.given)
		require.Contains(t, out, tt.want)
		require.Contains(t, out, "2 errors")
		require.NotContains(t, out, "s3cret")
		requireOwnWords(t, out)
	}
}

func TestSettings_AreAccepted(t *testing.T) {
	t.Parallel()
	for _, given := range [][]string{
		{"POSTGRES_URL=postgres://u@db.invalid/shop"},
		{"POSTGRES_URL=postgres://u:s3cret@db.invalid/shop", "WORKER_ALLOW_KEYS=true"},
		{"POSTGRES_URL=host=/run/postgresql password=s3cret dbname=shop"},
		{"POSTGRES_ISOLATION=Repeatable Read", "WORKER_GROUP_COMMIT=false", "WORKER_INBOX_RECORD_TTL=P90D"},
		{"POSTGRES_USER=u", "POSTGRES_PASSWORD=p", "POSTGRES_DB=d", "POSTGRES_HOST=h", "POSTGRES_PORT=1"},
	} {
		_, out := offline(t, billing(), append([]string{brokerEnv, localEnv, stopEnv}, given...), "run")
		require.Contains(t, out, "1 error", given)
		require.NotContains(t, out, "warning", given)
	}
}

func TestSettings_OfAnotherProgramOnlyWarn(t *testing.T) {
	t.Parallel()
	_, out := offline(t, billing(), []string{brokerEnv, localEnv, stopEnv, "COSMOS_KEY=s3cret"}, "run")

	require.Contains(t, out, "warning: COSMOS_KEY is ignored: it does not apply to PostgreSQL")
	require.Contains(t, out, "1 error")
	require.NotContains(t, out, "s3cret")
}

func TestProgram_IsRejectedByName(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*app.Program){
		"Types does not apply":   func(p *app.Program) { p.Types = []string{"order"} },
		"Changes does not apply": func(p *app.Program) { p.Changes = true },
		"Defaults has COSMOS_DATABASE, which does not apply": func(p *app.Program) {
			p.Defaults = map[string]string{"COSMOS_DATABASE": "shop"}
		},
		"POSTGRES_ISOLATION: the program has a Claim": func(p *app.Program) {
			p.Claim.Lease = time.Minute
			p.Defaults = map[string]string{"POSTGRES_ISOLATION": "serializable"}
		},
	} {
		p := billing()
		change(&p)

		code, out := offline(t, p, []string{brokerEnv, localEnv, stopEnv}, "run")
		require.Equal(t, 2, code)
		require.Contains(t, out, want)
	}

	code, out := offline(t, billing(), nil, "capacity", "--rate", "500")
	require.Equal(t, 2, code)
	require.Contains(t, out, "capacity does not apply to PostgreSQL")
}

func TestHelp_ListsOnlyTheSettingsOfACommand(t *testing.T) {
	t.Parallel()
	help := func(command string) string {
		_, out := offline(t, billing(), nil, command, "--help")
		return out
	}

	require.Regexp(t, `Secrets.*\n +SERVICEBUS_CONNECTION_STRING .*\n +POSTGRES_URL `, help("run"))
	require.Contains(t, help("run"), "--schema")
	require.NotContains(t, help("run"), "--isolation")
	require.Contains(t, help("settings"), "--isolation")
	require.NotContains(t, help("settings"), "group-commit")
	require.NotContains(t, help("send"), "POSTGRES_URL")
	require.Contains(t, help("migrate"), "POSTGRES_URL")
	require.NotContains(t, help("migrate"), "SERVICEBUS")

	_, out := offline(t, billing(), nil, "get", "1", "--isolation=none")
	require.Contains(t, out, `--isolation: "none" is not one of`, "a flag works although the help omits it")
}

// mixed has a source for each store.
func mixed() app.Program {
	store := func(_ context.Context, m worker.Message) (worker.Effects, error) {
		return worker.Create(worker.Document{Type: "order", Content: m.Body}), nil
	}
	return app.Program{Name: "shop", Sources: []app.Program{
		{Name: "orders", Types: []string{"order"}, Handler: worker.HandlerFunc(store)},
		billing(),
	}}
}

func TestSources_MayUseDifferentStores(t *testing.T) {
	t.Parallel()
	_, out := offline(t, mixed(), nil, "--help")
	require.Regexp(t, `(?s)commits to Cosmos DB and PostgreSQL.*capacity.*migrate`, out)

	environ := []string{brokerEnv, localEnv, stopEnv, "COSMOS_ENDPOINT=http://127.0.0.1:1", "COSMOS_KEY=a2V5"}
	_, out = offline(t, mixed(), append(environ, "WORKER_GROUP_COMMIT=true", "WORKER_INBOX_RECORD=true"), "run")
	require.Contains(t, out, "1 error", "a shared setting applies where it can")
	require.NotContains(t, out, "warning")

	_, out = offline(t, mixed(), slices.Concat(environ, []string{"BILLING_COSMOS_DATABASE=shop"}), "run")
	require.Contains(t, out, "BILLING_COSMOS_DATABASE: does not apply to PostgreSQL")

	code, out := offline(t, mixed(), nil, "migrate", "--source", "orders")
	require.Equal(t, 2, code)
	require.Contains(t, out, "which the source orders does not use")
}

func TestSources_InheritTheStore(t *testing.T) {
	t.Parallel()
	p := app.Program{Name: "shop", Store: pgapp.Driver{}, Sources: []app.Program{
		{Name: "invoices", Handler: billing().Handler},
		{Name: "refunds", Handler: billing().Handler},
	}}

	code, out := offline(t, p, nil, "migrate", "--print")
	require.Zero(t, code, out)
	require.Equal(t, 1, strings.Count(out, "CREATE SCHEMA"))

	_, out = offline(t, p, []string{"REFUNDS_POSTGRES_SCHEMA=refunds"}, "migrate", "--print")
	require.Equal(t, 2, strings.Count(out, "CREATE SCHEMA"))

	code, out = offline(t, p, []string{brokerEnv, localEnv, "WORKER_CONSUMER=shop"}, "run")
	require.Equal(t, 2, code)
	require.Contains(t, out, `share a schema and the consumer name "shop"`)
}
