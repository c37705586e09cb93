package pgapp_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/internal/driver"
	"github.com/orderworker/orderworker/worker/app/internal/settings"
	"github.com/orderworker/orderworker/worker/app/pgapp"
)

// The tests of this file cover both stores, because only this package can import both. Every command
// has a second error, so that nothing is resolved or dialled even if a secret is accepted.

// marker is in every made-up secret.
const marker = "zq7hush"

var (
	sasKey     = strings.Repeat("Zq7Hush", 6) + "0="
	accountKey = strings.Repeat("Zq7Hush+/", 9) + "Zq7Hw=="

	secrets = map[string]string{
		"Service Bus connection string": "Endpoint=sb://shop.invalid/;SharedAccessKeyName=Root;SharedAccessKey=Zq7Hush",
		"Cosmos DB connection string":   "AccountEndpoint=https://shop.invalid:443/;AccountKey=" + accountKey + ";",
		"account key":                   accountKey,
		"SAS key":                       sasKey,
		"SAS token":                     "SharedAccessSignature sr=shop.invalid&sig=Zq7Hush&se=1&skn=Root",
		"PostgreSQL URL":                "postgres://app:Zq7Hush,Zq7Hush@db.invalid/shop",
		"PostgreSQL keywords":           "host=db.invalid password='Zq7Hush Zq7Hush'",
		"bearer token":                  "Bearer Zq7Hush",
		"JWT":                           "eyJhbGciOi.Zq7Hush.Zq7Hush",
	}
)

func requireNoSecret(t *testing.T, output string) {
	t.Helper()
	require.NotContains(t, strings.ToLower(output), marker)
}

func cosmosProgram() app.Program {
	ignore := func(context.Context, worker.Message) (worker.Effects, error) { return worker.Effects{}, nil }
	return app.Program{Name: "orders", Types: []string{"order"}, Handler: worker.HandlerFunc(ignore)}
}

func TestSettings_RefuseAndHideEverySecret(t *testing.T) {
	t.Parallel()
	const stop = "WORKER_CONCURENCY=1"

	for _, store := range []struct {
		program app.Program
		table   []settings.Setting
		environ []string
	}{
		{cosmosProgram(), settings.List(), []string{"COSMOS_ENDPOINT=http://127.0.0.1:1", "COSMOS_KEY=a2V5"}},
		{billing(), settings.Declaration{Store: driver.Of(pgapp.Driver{}).Settings()}.Settings(), []string{localEnv}},
	} {
		for kind, secret := range secrets {
			t.Run(store.program.Name+"/"+kind, func(t *testing.T) {
				t.Parallel()

				// All errors are reported together, so one command tries the whole table.
				var variables, flags, names []string
				for _, s := range store.table {
					if s.Flag != "" {
						variables = append(variables, s.Variable+"="+secret)
						flags = append(flags, "--"+s.Flag+"="+secret)
						names = append(names, s.Variable, "--"+s.Flag)
					}
				}

				valid := slices.Concat(store.environ, []string{brokerEnv, stop})
				_, byVariable := offline(t, store.program, slices.Concat(valid, variables), "run")
				_, byFlag := offline(t, store.program, valid, append([]string{"check"}, flags...)...)
				requireNoSecret(t, byVariable+byFlag)
				for _, name := range names {
					require.Regexp(t, "- "+name+": this (is|looks like) a ", byVariable+byFlag)
				}

				for _, s := range store.table {
					if s.Flag == "" {
						code, out := offline(t, store.program, append(valid, s.Variable+"="+secret), "run")
						require.Equal(t, 2, code)
						requireNoSecret(t, out)
					}
				}
			})
		}
	}
}

func TestArguments_AreRedactedInErrors(t *testing.T) {
	t.Parallel()
	for kind, secret := range secrets {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			for _, args := range [][]string{
				{secret},
				{"migrate", secret},
				{"deadletter", "show", secret},
				{"send", secret},
				{"check", "--peek", secret},
				{"check", "-o" + secret},
				{"check", "-x" + secret},
				{"deadletter", "list", "--verdict=" + secret},
				{"deadletter", "serve", "--address", secret},
			} {
				code, out := offline(t, billing(), nil, args...)
				require.Equal(t, 2, code, out)
				require.Contains(t, out, "<redacted>", args)
				requireNoSecret(t, out)
			}
		})
	}
}

func TestErrors_QuoteTypos(t *testing.T) {
	t.Parallel()
	environ := []string{brokerEnv, localEnv, stopEnv, "SERVICEBUS_QUEUE=my bills", "WORKER_KEY=messageid"}

	_, out := offline(t, billing(), environ, "run", "--schema", "Billing")
	for _, typo := range []string{`"soon"`, `"my bills"`, `"messageid"`, `"Billing"`} {
		require.Contains(t, out, typo)
	}

	_, out = offline(t, billing(), environ, "migrat")
	require.Contains(t, out, `unknown command "migrat"`)
}

func TestURL_IsRefusedIfMisread(t *testing.T) {
	t.Parallel()
	for _, url := range []string{
		"postgres://app:k@Zq7Hush@127.0.0.1/shop",
		"postgres://app:k@x,Zq7Hush@127.0.0.1/shop",
		"postgres://app:12/Zq7Hush@127.0.0.1/shop",
		"postgres://app:/Zq7Hush@db/shop",
		"postgres://app:12/Zq7Hush@db",
		"postgres://app:12/Zq7Hush@db.invalid?sslmode=require",
		"postgres://app:k@Zq7Hush/x@db:5432",
		"postgres://app:k@Zq7Hush/x@localhost",
		"postgres://app:k@Zq7Hush.x/y@db/shop",
		"postgres://app:k@Zq7Hush?x=y@db/shop",
		"postgres://app:k@Zq7Hush?x@db/shop?sslmode=require",
		"postgres://localhost/shop&password=Zq7Hush",
		"postgresql+asyncpg://app:Zq7Hush@localhost/shop?sslmode=require",
		"jdbc:postgresql://localhost/shop?user=app&password=Zq7Hush",
		"host=127.0.0.1;user=app;password=Zq7Hush",
		"host=127.0.0.1,user=app,password=Zq7Hush",
		"host=/run/postgresql;password=Zq7Hush",
		"Host=127.0.0.1;Username=app;Password=Zq7Hush",
		"host=127.0.0.1 user= password=Zq7Hush",
		"dbname=postgres://app:Zq7Hush@localhost/shop",
		sasKey,
		accountKey,
	} {
		_, out := offline(t, billing(), []string{brokerEnv, stopEnv, "WORKER_ALLOW_KEYS=true", "POSTGRES_URL=" + url},
			"run")
		require.Contains(t, out, "POSTGRES_URL: a part of it, perhaps the password", url)
		requireNoSecret(t, out)
	}
}

func TestURL_IsAcceptedIfReadAsMeant(t *testing.T) {
	t.Parallel()
	for _, url := range []string{
		"postgres://app:k%40x%2Fy@db/shop",
		"postgres://app:a:b?c#d;e=f,g@db/shop",
		"postgres://app:" + sasKey + "@db/shop",
		"postgres://ann%40example.org@db.invalid/shop",
		"postgres://db:5432/shop?user=ann@example.org&password=k@x/y",
		"postgres://app:pw@db:5432/shop?application_name=pod@node.example&role=ann@example.org",
		"postgres://app:pw@db/shop@eu",
		"postgres://app:pw@db/ann%40example.org",
		"postgres://app:pw@db.invalid:5432/ann@example.org",
		"postgres://localhost:5432/ann@example.org",
		"postgres://db/ann@example.org",
		"postgres://app:pw@[::1]:5432,db_2:5433/shop",
		"postgres:///shop?host=/run/user@1000/pg",
		"host=db user=ann@example.org password='k@x/y; password=z' dbname=a@b/c",
		"host=db password=pw app.key=" + sasKey + " options='-c app.password=x' TimeZone=UTC pool_max_conns=4",
	} {
		_, out := offline(t, billing(), []string{brokerEnv, stopEnv, "WORKER_ALLOW_KEYS=true", "POSTGRES_URL=" + url},
			"run")
		require.Contains(t, out, "1 error", url)
	}
}
