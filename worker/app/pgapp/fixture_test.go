package pgapp_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
	"github.com/orderworker/orderworker/worker/app/pgapp"
)

const patience = time.Minute

type order struct {
	ID    string `json:"id"`
	Cents int64  `json:"cents"`
	// Reject makes the handler reject the order until the fixture is lenient.
	Reject bool `json:"reject"`
	// To is the destination of an outgoing message.
	To string `json:"to"`
}

// noCredential keeps Azure's default credential, which would probe the network, out of the tests.
type noCredential struct{}

func (noCredential) GetToken(context.Context, policy.TokenRequestOptions) (azcore.AccessToken, error) {
	return azcore.AccessToken{}, errors.New("the tests have no identity")
}

// A fixture is a billing program with its own broker and database.
type fixture struct {
	*apptest.Env

	t       *testing.T
	url     string
	program app.Program
	lenient atomic.Bool
}

// start returns a fixture whose schema is not migrated.
func start(t *testing.T, settings ...string) *fixture {
	t.Helper()
	return startAt(t, pgtest.URL(t), settings...)
}

func startAt(t *testing.T, url string, settings ...string) *fixture {
	t.Helper()
	f := &fixture{t: t, url: url}
	adjust := func(q *servicebus.Queue) {
		q.RequiresDuplicateDetection = false
		q.RequiresSession = slices.Contains(settings, "SERVICEBUS_SESSIONS=true")
	}
	f.Env = apptest.Start(t, func(o *testenv.Options) { o.Adjust = adjust },
		append([]string{"POSTGRES_URL=" + url, "WORKER_ALLOW_KEYS=true", "WORKER_CONCURRENCY=4"}, settings...)...)
	f.program = app.Program{Name: "billing", Store: pgapp.Driver{}, Handler: pgstore.Handler(f.invoice)}
	return f
}

// migrated returns a fixture that is ready to run.
func migrated(t *testing.T, settings ...string) *fixture {
	t.Helper()
	f := start(t, settings...)
	f.exec("CREATE TABLE invoices (order_id text, cents bigint)")
	f.ok("migrate")
	return f
}

func (f *fixture) invoice(ctx context.Context, tx pgx.Tx, _ worker.Message, o order) (worker.Effects, error) {
	if o.Reject && !f.lenient.Load() {
		return worker.Effects{}, worker.Reject("OnHold", errors.New("the order is on hold"))
	}

	var effects worker.Effects
	if o.To != "" {
		effects = effects.Send(worker.JSONMessage(o.To, "Invoiced", o))
	}
	_, err := tx.Exec(ctx, "INSERT INTO invoices VALUES ($1, $2)", o.ID, o.Cents)
	return effects, err
}

func (f *fixture) connect() *pgx.Conn {
	f.t.Helper()
	conn, err := pgx.Connect(f.t.Context(), f.url)
	require.NoError(f.t, err)
	return conn
}

func (f *fixture) exec(sql string) {
	f.t.Helper()
	conn := f.connect()
	defer conn.Close(f.t.Context())

	_, err := conn.Exec(f.t.Context(), sql)
	require.NoError(f.t, err)
}

func (f *fixture) count(sql string) (n int) {
	f.t.Helper()
	conn := f.connect()
	defer conn.Close(f.t.Context())

	require.NoError(f.t, conn.QueryRow(f.t.Context(), sql).Scan(&n))
	return n
}

// newRole creates a role without privileges, and returns its name and the fixture's URL for it.
func (f *fixture) newRole(prefix string) (name, roleURL string) {
	f.t.Helper()
	name = prefix + strings.ToLower(rand.Text())
	password := rand.Text()
	f.exec("CREATE ROLE " + pgx.Identifier{name}.Sanitize() + " LOGIN PASSWORD '" + password + "'")
	f.dropRoleLater(name)

	u, err := url.Parse(f.url)
	require.NoError(f.t, err)
	u.User = url.UserPassword(name, password)
	return name, u.String()
}

func (f *fixture) dropRoleLater(name string) {
	f.t.Cleanup(func() {
		ctx := context.WithoutCancel(f.t.Context())
		conn, err := pgx.Connect(ctx, f.url)
		require.NoError(f.t, err)
		defer conn.Close(ctx)

		role := pgx.Identifier{name}.Sanitize()
		_, err = conn.Exec(ctx, "DROP OWNED BY "+role+"; DROP ROLE "+role)
		require.NoError(f.t, err)
	})
}

// run runs a command that must end with a code, and returns both of its outputs.
func (f *fixture) run(code int, args ...string) string {
	f.t.Helper()
	got, stdout, stderr := f.Command(f.program, "", args...)
	require.Equal(f.t, code, got, "%v\n%s%s", args, stdout, stderr)
	requireOwnWords(f.t, stdout+stderr)
	return stdout + stderr
}

func (f *fixture) ok(args ...string) string {
	f.t.Helper()
	return f.run(0, args...)
}

// deliver sends messages, as pairs of ID and body, and runs a worker until each is settled in turn.
func (f *fixture) deliver(messages ...string) map[string]int {
	f.t.Helper()
	w := f.Work(f.program)
	f.WaitUntilSettled(patience) // for those that are already queued
	for i := 0; i < len(messages); i += 2 {
		f.Send(messages[i], messages[i+1])
		f.WaitUntilSettled(patience)
	}
	return w.Stop()
}

var (
	// These containers run the program, and these are names of JSON members, log attributes, form
	// fields and dead-letter properties, which both stores share.
	sharedWords  = regexp.MustCompile(`(?i)container[ -](apps|images)|documentId|document[_-]id|document=`)
	foreignWords = regexp.MustCompile(`(?i).{0,60}(cosmos|container|request unit|\bRUs?\b|document|\[\[[a-z]).{0,60}`)
)

// requireOwnWords fails for a text that uses the words of the other store.
func requireOwnWords(t *testing.T, text string) {
	t.Helper()
	require.Empty(t, foreignWords.FindAllString(sharedWords.ReplaceAllString(text, ""), -1))
}

// offline runs a command that needs no server.
func offline(t *testing.T, p app.Program, environ []string, args ...string) (code int, output string) {
	t.Helper()
	p.Credential = noCredential{}

	var out bytes.Buffer
	code = app.Run(t.Context(), p, app.Process{
		Args: args, Environ: environ, Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out,
	})
	return code, out.String()
}

func billing() app.Program {
	return app.Program{Name: "billing", Store: pgapp.Driver{}, Handler: pgstore.Handler(new(fixture).invoice)}
}
