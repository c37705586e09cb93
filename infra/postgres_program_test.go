package infra_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/postgres"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	program "github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
	"github.com/orderworker/orderworker/worker/app/pgapp"
)

const workerObjectID = "22222222-2222-2222-2222-222222222222"

// noIdentity issues no token, so a program cannot connect to a remote host.
type noIdentity struct{}

func (noIdentity) GetToken(context.Context, policy.TokenRequestOptions) (azcore.AccessToken, error) {
	return azcore.AccessToken{}, errors.New("the test has no identity")
}

func billing() program.Program {
	invoice := func(ctx context.Context, tx pgx.Tx, _ worker.Message, o struct{ Cents int }) (worker.Effects, error) {
		_, err := tx.Exec(ctx, "INSERT INTO invoices VALUES ($1)", o.Cents)
		return worker.Effects{}.Send(worker.JSONMessage("events", "Invoiced", o)), err
	}
	return program.Program{
		Name: "billing", Store: pgapp.Driver{}, Handler: pgstore.Handler(invoice), Credential: noIdentity{},
	}
}

// A container is what an app or a job runs, with the values that only a deployment knows filled in.
type container struct {
	args      []string
	variables map[string]string
	url       *url.URL
}

func containerOf(t *testing.T, r resource) container {
	t.Helper()
	c := container{variables: variablesOf(t, r)}

	grant := regexp.MustCompile(`^\[format\('\{0\}=\{1\}', '([\w-]+)', .*\.outputs\.workerPrincipalId\.value\)\]$`)
	for _, arg := range at(t, r.Properties, "template", "containers", 0, "args").([]any) {
		c.args = append(c.args, grant.ReplaceAllString(arg.(string), "$1="+workerObjectID))
	}

	expression := regexp.MustCompile(`^\[string\(format\('([^']+)', '([\w-]+)', format\('\{0\}\.\{1\}', '(\w+)', ` +
		`createObject\('AzureCloud', '([\w.]+)'.*, (\d+), '(\w+)'\)\)\]$`)
	m := expression.FindStringSubmatch(c.variables["POSTGRES_URL"])
	require.NotNil(t, m, c.variables["POSTGRES_URL"])

	var err error
	format := strings.NewReplacer("{0}", m[2], "{1}", m[3]+"."+m[4], "{2}", m[5], "{3}", m[6])
	c.url, err = url.Parse(format.Replace(m[1]))
	require.NoError(t, err)

	// These names are remote, but belong to no host.
	c.variables["POSTGRES_URL"] = strings.Replace(c.url.String(), c.url.Hostname(), "server.invalid", 1)
	c.variables["SERVICEBUS_NAMESPACE_FQDN"] = "namespace.invalid"
	c.variables["AZURE_CLIENT_ID"] = "33333333-3333-3333-3333-333333333333"
	return c
}

func environ(variables map[string]string) (pairs []string) {
	for name, value := range variables {
		pairs = append(pairs, name+"="+value)
	}
	return pairs
}

// local returns the container's variables for the emulated broker and a server on loopback, which
// knows each role by a password.
func (c container) local(server *postgres.Server) []string {
	variables := maps.Clone(c.variables)
	delete(variables, "SERVICEBUS_NAMESPACE_FQDN")
	delete(variables, "WORKER_HEALTH_ADDRESS")
	variables["POSTGRES_URL"] = fmt.Sprintf("postgres://%s:token@%s%s", c.url.User, server.Addr(), c.url.Path)
	return environ(variables)
}

func TestPostgresApp_SignsInWithEntraID(t *testing.T) {
	job, worker := containerOf(t, one(t, "postgres-app", jobType)), containerOf(t, app(t, "postgres-app"))
	const want = `^postgres://id-billing-%s-\w+@shared\.postgres\.database\.azure\.com:%d/shop\?sslmode=verify-full$`
	require.Regexp(t, fmt.Sprintf(want, "migrate", 5432), job.url.String())
	require.Regexp(t, fmt.Sprintf(want, "worker", 6432), worker.url.String())
	require.Equal(t, "12", worker.variables["POSTGRES_MAX_CONNECTIONS"], "the concurrency plus four")

	// The store asks for a token before it resolves the host.
	for _, c := range []container{job, worker} {
		var out bytes.Buffer
		code := program.Run(t.Context(), billing(), program.Process{
			Args: job.args, Environ: environ(c.variables), Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out,
		})
		require.Equal(t, 1, code, "2 means invalid settings: %s", &out)
		require.Contains(t, out.String(), "the test has no identity")
	}
}

func TestPostgresApp_WorksAfterJob(t *testing.T) {
	job, worker := containerOf(t, one(t, "postgres-app", jobType)), containerOf(t, app(t, "postgres-app"))
	server := postgres.StartForTest(t, postgres.Options{})

	execute := func(url string, statements ...string) {
		conn, err := pgx.Connect(t.Context(), url)
		require.NoError(t, err)
		defer conn.Close(t.Context())

		for _, statement := range statements {
			_, err := conn.Exec(t.Context(), statement)
			require.NoError(t, err, statement)
		}
	}

	// What Azure provides: an administrator that is no superuser, and a function that creates roles.
	administrator := pgx.Identifier{job.url.User.Username()}.Sanitize()
	execute(server.URL(),
		"CREATE ROLE "+administrator+" LOGIN CREATEROLE CREATEDB PASSWORD 'token'",
		"CREATE DATABASE shop",
		"GRANT CREATE ON DATABASE shop TO "+administrator,
		`CREATE FUNCTION pgaadauth_create_principal_with_oid(name text, id text, kind text, admin bool, mfa bool)
		RETURNS text LANGUAGE plpgsql AS $$ BEGIN
			ASSERT id = '`+workerObjectID+`' AND kind = 'service' AND NOT admin;
			EXECUTE format('CREATE ROLE %I LOGIN PASSWORD ''token''', name);
			RETURN name;
		END $$`)

	migration := apptest.Start(t, nil, job.local(server)...)
	require.Contains(t, migration.Run(billing(), job.args...), "shop/billing_inbox")
	migration.Run(billing(), job.args...) // as for the next image

	shop, err := url.Parse(server.URL())
	require.NoError(t, err)
	shop.Path = job.url.Path
	execute(shop.String(), "CREATE TABLE invoices (cents int)",
		"GRANT INSERT ON invoices TO "+pgx.Identifier{worker.url.User.Username()}.Sanitize())

	entities := &servicebus.Config{
		Queues: []servicebus.Queue{{Name: "orders", DefaultMessageTimeToLive: time.Hour}},
		Topics: []servicebus.Topic{{Name: "events"}},
	}
	env := apptest.Start(t, func(o *testenv.Options) { o.Entities = entities }, worker.local(server)...)
	require.Equal(t, "run", worker.args[0])
	running := env.Work(billing(), worker.args[1:]...)
	env.Send("order-1", `{"Cents":4000}`)
	env.WaitUntilSettled(time.Minute)
	require.Equal(t, 1, running.Stop()["created"])
}
