// Package erasure_test runs the erase command on Cosmos DB and on PostgreSQL.
package erasure_test

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
	"github.com/orderworker/orderworker/worker/app/pgapp"
)

const patience = time.Minute

// A signup tells the handler where to put the name.
type signup struct {
	Name string `json:"name"`
	// To is the destination of the reply, if not "replies". The queue "missing" does not exist.
	To string `json:"to"`
	// Reject is "early" for a rejection before the step, and "late" for one after it.
	Reject string `json:"reject"`
}

// A fixture is a running program that has claims, keeps bodies, and partitions by customer.
type fixture struct {
	*apptest.Env

	t         *testing.T
	program   app.Program
	url       string // of PostgreSQL, or empty
	committer atomic.Pointer[worker.Committer]
	calls     atomic.Int64
}

func onEachStore(t *testing.T, test func(t *testing.T, f *fixture)) {
	t.Parallel()

	t.Run("CosmosDB", func(t *testing.T) {
		t.Parallel()
		test(t, start(t, ""))
	})
	t.Run("PostgreSQL", func(t *testing.T) {
		t.Parallel()
		test(t, start(t, pgtest.URL(t)))
	})
}

func start(t *testing.T, url string) *fixture {
	t.Helper()
	f := &fixture{t: t, url: url}
	f.program = app.Program{
		Name:         "signups",
		Handler:      worker.HandlerFunc(f.handle),
		Claim:        worker.ClaimConfig{Lease: 5 * time.Minute, OnceOnly: true},
		Destinations: []string{"replies", "missing"},
		Setup: func(_ context.Context, env *app.Env) (worker.Handler, error) {
			if env.Serving {
				f.committer.Store(env.Committer)
			}
			return f.program.Handler, nil
		},
	}

	settings := []string{"WORKER_KEEP_BODIES=true", "WORKER_PARTITION=property:customer", "WORKER_CONCURRENCY=2"}
	if url != "" {
		f.program.Store = pgapp.Driver{}
		settings = append(settings, "POSTGRES_URL="+url)
	}

	f.Env = apptest.Start(t, func(o *testenv.Options) {
		o.Entities = &servicebus.Config{Queues: []servicebus.Queue{{Name: "orders"}, {Name: "replies"}}}
	}, settings...)
	if url != "" {
		f.Run(f.program, "migrate")
	}

	f.Work(f.program)
	require.Eventually(t, func() bool { return f.committer.Load() != nil }, patience, time.Millisecond)
	return f
}

func (f *fixture) handle(ctx context.Context, m worker.Message) (worker.Effects, error) {
	var s signup
	if err := json.Unmarshal(m.Body, &s); err != nil || s.Reject == "early" {
		return worker.Effects{}, worker.Reject("OnHold", errors.New("on hold"))
	}

	_, err := worker.Once(ctx, m, "verify", func(context.Context) (string, error) {
		f.calls.Add(1)
		return s.Name + "-step", nil
	})
	if err != nil {
		return worker.Effects{}, err
	}
	if s.Reject == "late" {
		_, _, err := worker.OnceResult[string](ctx, m, "verify")
		return worker.Effects{}, cmp.Or(err, worker.Reject("Declined", errors.New("declined")))
	}

	// The fraction makes Cosmos DB store the outcome twice.
	effects := worker.Effects{Outcome: fmt.Appendf(nil, `{"for":"%s-outcome","fee":1.50}`, s.Name)}
	reply := worker.JSONMessage(cmp.Or(s.To, "replies"), "reply", s.Name+"-reply")
	return effects.Send(reply).ReplayReply(time.Hour), nil
}

// deliver sends a message and waits until it is settled. An empty customer makes it unreadable.
func (f *fixture) deliver(id, customer, body string) {
	f.t.Helper()
	m := &azservicebus.Message{MessageID: &id, Body: []byte(body)}
	m.Subject = new(regexp.MustCompile(`[A-Z]+\d`).FindString(body) + "-subject")
	if customer != "" {
		m.ApplicationProperties = map[string]any{"customer": customer}
	}

	f.SendMessages(m)
	f.WaitUntilSettled(patience)
}

func (f *fixture) request(key, customer, body string) worker.Response {
	f.t.Helper()
	r := worker.Request{Caller: "web", Key: key, Body: []byte(body), Properties: map[string]any{"customer": customer}}
	r.Operation = "POST /" + regexp.MustCompile(`[A-Z]+\d`).FindString(body) + "-path"
	response, err := f.committer.Load().Commit(f.t.Context(), r, f.program.Handler)
	require.NoError(f.t, err)
	return response
}

// run runs a command that must end with a code, and returns both of its outputs.
func (f *fixture) run(code int, args ...string) string {
	f.t.Helper()
	got, stdout, stderr := f.Command(f.program, "", args...)
	require.Equal(f.t, code, got, "%v\n%s%s", args, stdout, stderr)
	return stdout + stderr
}

func (f *fixture) erase(code int, args ...string) string {
	f.t.Helper()
	return f.run(code, append([]string{"erase", "--execute", "--reason", "ticket 1"}, args...)...)
}

// discardAll archives every dead letter.
func (f *fixture) discardAll() {
	f.t.Helper()
	var listed []struct{ Sequence int64 }
	require.NoError(f.t, json.Unmarshal([]byte(f.Run(f.program, "deadletter", "list", "-o", "json")), &listed))

	args := []string{"deadletter", "discard", "--reason", "test", "--accept-warning", "--archive", f.t.TempDir() + "/a"}
	for _, l := range listed {
		args = append(args, fmt.Sprint(l.Sequence))
	}
	f.run(0, args...)
}

// exec changes PostgreSQL's tables, and does nothing on Cosmos DB.
func (f *fixture) exec(statement string) {
	f.t.Helper()
	if f.url == "" {
		return
	}

	conn, err := pgx.Connect(f.t.Context(), f.url)
	require.NoError(f.t, err)
	defer conn.Close(f.t.Context())

	changed, err := conn.Exec(f.t.Context(), statement)
	require.NoError(f.t, err)
	require.Positive(f.t, changed.RowsAffected())
}

// edit corrects the only dead letter.
func (f *fixture) edit(body string, args ...string) {
	f.t.Helper()
	args = append([]string{
		"deadletter", "edit", f.deadLetter(), "--body-file", "-", "--reason", "test", "--accept-warning",
	}, args...)

	code, stdout, stderr := f.Command(f.program, body, args...)
	require.Zero(f.t, code, stdout+stderr)
}

// deadLetter returns the sequence number of the only dead letter.
func (f *fixture) deadLetter() string {
	f.t.Helper()
	var listed []struct{ Sequence int64 }
	require.NoError(f.t, json.Unmarshal([]byte(f.Run(f.program, "deadletter", "list", "-o", "json")), &listed))
	require.Len(f.t, listed, 1)
	return fmt.Sprint(listed[0].Sequence)
}

// freezeReplicas hides all later writes from Cosmos DB's replicas.
func (f *fixture) freezeReplicas() { f.Services.Account.SetLag(cosmosdb.Lag{Frozen: true}) }

var base64Member = regexp.MustCompile(`"(?:data|body)":"([A-Za-z0-9+/=]*)"`)

// dump returns everything in the store, decoded.
func (f *fixture) dump() string {
	f.t.Helper()
	if f.url != "" {
		return f.dumpTables()
	}

	var all strings.Builder
	for _, d := range f.Services.Account.Documents(f.Services.Database, f.Services.Container) {
		all.WriteString(d.Body + "\n")
		for _, m := range base64Member.FindAllStringSubmatch(d.Body, -1) {
			decoded, err := base64.StdEncoding.DecodeString(m[1])
			require.NoError(f.t, err)
			all.Write(decoded)
		}
	}
	return all.String()
}

func (f *fixture) dumpTables() string {
	ctx := f.t.Context()
	conn, err := pgx.Connect(ctx, f.url)
	require.NoError(f.t, err)
	defer conn.Close(ctx)

	column := func(query string) []string {
		rows, _ := conn.Query(ctx, query)
		values, err := pgx.CollectRows(rows, pgx.RowTo[string])
		require.NoError(f.t, err)
		return values
	}

	all := column(`SELECT set_config('bytea_output', 'escape', false)`)
	for _, table := range column(`SELECT tablename::text FROM pg_tables WHERE schemaname = 'orderworker' ORDER BY 1`) {
		all = append(all, column(`SELECT t::text FROM orderworker.`+table+` t ORDER BY 1`)...)
	}
	return strings.Join(all, "\n")
}
