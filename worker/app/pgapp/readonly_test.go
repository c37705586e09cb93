package pgapp_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/testenv/postgres"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
)

// committer returns a committer with claims, for the requests of a fixture's program.
func (f *fixture) committer() *worker.Committer {
	store, err := pgstore.Open(f.t.Context(), pgstore.Options{URL: pgstore.URL(f.url)})
	require.NoError(f.t, err)
	f.t.Cleanup(func() { _ = store.Close() })

	c, err := worker.NewCommitter(worker.Config{
		Claim:     worker.ClaimConfig{Lease: time.Minute, OnExpired: worker.Intervene},
		Admission: admission.Config{Consumer: "billing"},
	}, store)
	require.NoError(f.t, err)
	f.t.Cleanup(c.Close)
	return c
}

// charging returns a handler whose one call ends with failure, which may be nil.
func charging(failure error) worker.Handler {
	return worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		_, err := worker.Once(ctx, m, "charge", func(context.Context) (string, error) { return "ch_1", failure })
		return worker.Effects{Outcome: []byte(`"paid"`)}, err
	})
}

var errNoResponse = worker.InDoubt(errors.New("no response"))

func TestCommandsThatOnlyLook_WorkWithoutWriting(t *testing.T) {
	t.Parallel()
	primary := postgres.StartForTest(t, postgres.Options{})
	f := startAt(t, primary.URL(), "WORKER_KEEP_BODIES=true")
	f.program.Destinations = []string{"missing"}
	f.exec("CREATE TABLE invoices (order_id text, cents bigint)")
	f.ok("migrate")

	f.deliver("m1", `{"id":"a","cents":5}`, "m1", `{"id":"a","cents":6}`, "m3", `{"id":"c","reject":true}`,
		"m4", `{"id":"d","reject":true}`, "unsent", `{"id":"e","to":"missing"}`)
	f.ok("deadletter", "discard", "4", "--reason", "checked", "--accept-warning", "--archive", t.TempDir()+"/archive")

	c := f.committer()
	_, err := c.Commit(t.Context(), worker.Request{Caller: "web", Key: "paid"}, charging(nil))
	require.NoError(t, err)
	_, err = c.Commit(t.Context(), worker.Request{Caller: "web", Key: "doubt"}, charging(errNoResponse))
	require.Error(t, err)

	f.exec("CREATE ROLE support IN ROLE pg_read_all_data")
	standby := primary.StandbyForTest(t)
	const readOnly = "&default_transaction_read_only=on"

	for name, url := range map[string]string{
		"role":       f.url + readOnly + "&role=support",
		"standby":    postgres.Via(f.url, standby.Addr()),
		"every host": postgres.Via(f.url, standby.Addr()+","+primary.Addr()) + readOnly,
	} {
		t.Log(name)
		looker := &fixture{Env: f.Env, t: t, url: url, program: f.program}

		for command, want := range map[string]string{
			"get m1":                           "committed",
			"get paid --caller web -o json":    "ch_1",
			"get doubt --caller web":           "charge",
			"claims list":                      "doubt",
			"outbox list":                      "missing",
			"outbox show unsent":               "Invoiced",
			"outbox send":                      "unsent",
			"retries list":                     "",
			"deadletter list":                  "conflict",
			"deadletter show 2":                "conflict",
			"deadletter diff 2":                "cents",
			"deadletter plan":                  "dead letters are in the plan",
			"deadletter export":                "m3",
			"deadletter log":                   "checked",
			"deadletter reprocess 3 --dry-run": "1 of 1 would be",
			"manifest show":                    "billing",
			"manifest migrate --key body:/id":  "",
			"erase m1":                         "m1",
		} {
			code, out := offline(t, f.program, looker.environ(), strings.Fields(command)...)
			assert.True(t, code == 0 || command == "deadletter diff 2" && code == 3, "%s: %s", command, out)
			assert.Contains(t, out, want, command)
			assert.NotRegexp(t, "store unavailable|SQLSTATE", out, command)
		}

		_, out := offline(t, f.program, looker.environ(), "check")
		require.Regexp(t, "fault: the server at .* is read-only", out, "no worker could run there")

		get := looker.serve().get
		for _, path := range []string{
			"/", "/overview", "/dashboard", "/history", "/messages.csv", "/messages/2", "/messages/3",
			"/messages/3/edit", "/lookup?key=m1", "/lookup?key=paid&caller=web", "/lookup?key=doubt&caller=web",
			"/erase?key=m1",
		} {
			require.NotRegexp(t, "store unavailable|SQLSTATE", get(path), path)
		}
	}
}

func TestCommandsThatWrite_NeverSettleForAStandby(t *testing.T) {
	t.Parallel()
	primary := postgres.StartForTest(t, postgres.Options{})
	f := startAt(t, primary.URL())
	f.exec("CREATE TABLE invoices (order_id text, cents bigint)")
	f.ok("migrate")
	f.deliver("m1", `{"id":"a","cents":5}`, "m2", `{"id":"b","reject":true}`)

	_, err := f.committer().Commit(t.Context(), worker.Request{Caller: "web", Key: "doubt"}, charging(errNoResponse))
	require.Error(t, err)

	hosts := primary.StandbyForTest(t).Addr() + "," + primary.Addr()
	url := postgres.Via(f.url, hosts) + "&default_transaction_read_only=on"
	writer := &fixture{Env: f.Env, t: t, url: url, program: f.program}

	var commands sync.WaitGroup // each waits for a writable server before it gives up
	defer commands.Wait()

	for _, command := range []string{
		"deadletter discard 2 --accept-warning",
		"claims resolve doubt --caller web --as not-done --attempt 1",
		"erase m1 --execute",
		"manifest migrate --key body:/id --execute",
	} {
		commands.Go(func() {
			code, out := offline(t, f.program, writer.environ(), strings.Fields(command+" --reason checked")...)
			assert.Equal(t, 1, code, "%s: %s", command, out)
			assert.Contains(t, out, "read only connection", command)
			assert.NotContains(t, out, "read-only transaction", command)
		})
	}
}
