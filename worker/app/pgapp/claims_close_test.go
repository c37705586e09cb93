package pgapp_test

import (
	"bytes"
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
	"github.com/orderworker/orderworker/worker/workerhttp"
)

type rental struct {
	Bike string `json:"bike"`
}

// A renter rents a bike, and calls charge on the way.
type renter func(ctx context.Context, m worker.Message, r rental, charge func() error) (worker.Effects, error)

var byStation = admission.MustParsePartitionSource("property:station")

func TestClaims_ClosesTheLosersOfARaceOnPostgres(t *testing.T) {
	t.Parallel()
	f := migrated(t, "WORKER_PARTITION=property:station")
	f.exec("CREATE TABLE rentals (bike text PRIMARY KEY)")

	store, err := pgstore.Open(t.Context(), pgstore.Options{URL: pgstore.URL(f.url)})
	require.NoError(t, err)
	defer store.Close()

	raceForBikes(f, store,
		func(ctx context.Context, m worker.Message, r rental, charge func() error) (worker.Effects, error) {
			if err := charge(); err != nil {
				return worker.Effects{}, err
			}

			tx, err := pgstore.Tx(ctx, m)
			if err == nil {
				_, err = tx.Exec(ctx, "INSERT INTO rentals VALUES ($1)", r.Bike)
			}
			return worker.Effects{}, err
		})
}

func TestClaims_ClosesTheLosersOfARaceOnCosmos(t *testing.T) {
	t.Parallel()
	f := &fixture{t: t, program: app.Program{Name: "billing", Handler: worker.Typed(
		func(context.Context, worker.Message, rental) (worker.Effects, error) {
			return worker.Ignore("Unused"), nil
		})}}
	f.program.Types = []string{"rental"}
	f.Env = apptest.Start(t, nil, "WORKER_PARTITION=property:station", "WORKER_CONSUMER=billing")

	o := f.StoreOptions()
	o.Partition = byStation
	o.InboxRecords = true
	store, err := cosmosstore.Open(t.Context(), o)
	require.NoError(t, err)
	defer store.Close()

	raceForBikes(f, store,
		func(ctx context.Context, m worker.Message, r rental, charge func() error) (worker.Effects, error) {
			bike, err := worker.Load[rental](ctx, m, r.Bike)
			if err != nil {
				return worker.Effects{}, err
			}
			if bike.Exists {
				return worker.Effects{}, workerhttp.Reject(http.StatusConflict, "NoBike", "The bike is taken.")
			}

			return worker.Apply(bike.Save()), charge()
		})
}

// raceForBikes has two replicas charge for one bike, and closes the loser's claim in each way.
func raceForBikes(f *fixture, store worker.Store, rent renter) {
	t := f.t
	f.program.Claim = worker.ClaimConfig{Lease: time.Minute, OnceOnly: true, OnExpired: worker.Intervene}

	var charges atomic.Int32
	var bothCharging sync.WaitGroup
	h := worker.Typed(func(ctx context.Context, m worker.Message, r rental) (worker.Effects, error) {
		return rent(ctx, m, r, func() error {
			_, err := worker.Once(ctx, m, "charge", func(context.Context) (string, error) {
				charges.Add(1)
				if r.Bike != "spare" {
					bothCharging.Done()
					bothCharging.Wait()
				}
				return "ch_1", nil
			})
			return err
		})
	})

	var log bytes.Buffer
	config := worker.Config{Claim: f.program.Claim, Logger: slog.New(slog.NewTextHandler(&log, nil))}
	config.Admission = admission.Config{Consumer: "billing", Partition: byStation}

	var replicas [2]http.ServeMux
	for i := range replicas {
		c, err := worker.NewCommitter(config, store)
		require.NoError(t, err)
		t.Cleanup(c.Close)

		api := workerhttp.API{Committer: c, Authenticate: func(*http.Request, []byte) (string, error) { return "web", nil }}
		replicas[i].Handle("POST /{station}", api.Commit(h))
	}

	post := func(replica int, key, bike string) *httptest.ResponseRecorder {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/L", strings.NewReader(`{"bike":"`+bike+`"}`))
		r.Header.Set("Idempotency-Key", key)
		w := httptest.NewRecorder()
		replicas[replica].ServeHTTP(w, r)
		return w
	}
	race := func(bike string) (loser string) {
		keys := [2]string{bike + "0", bike + "1"}
		var answers [2]*httptest.ResponseRecorder
		var racing sync.WaitGroup
		bothCharging.Add(2)
		for i, key := range keys {
			racing.Go(func() { answers[i] = post(i, key, bike) })
		}
		racing.Wait()

		lost := 0
		if answers[0].Code == http.StatusNoContent {
			lost = 1
		}
		require.Equal(t, http.StatusNoContent, answers[1-lost].Code, answers[1-lost].Body.String())
		require.Equal(t, http.StatusConflict, answers[lost].Code)
		require.Contains(t, answers[lost].Body.String(), `"uncommittedCall":true`)
		require.NotContains(t, answers[lost].Body.String(), "Nothing was changed")
		return keys[lost]
	}

	loser := race("a")
	id := "~for.billing.~event.request:web." + loser
	require.Regexp(t, `level=ERROR.*charge.*claims close '`+id+`'`, log.String())
	require.NotContains(t, log.String(), "reprocess")
	require.Regexp(t, `(?s)request `+loser+` from web.*unfinished.*charge, result "ch_1".*claims close`,
		f.Run(f.program, "claims", "list"))
	for _, args := range [][]string{{id}, {id, "--partition-value", "L"}, {loser, "--caller", "web"}} {
		require.Regexp(t, `(?s)status +claim-unfinished\n.*step charge: done`,
			f.Run(f.program, append([]string{"get"}, args...)...))
	}

	require.Equal(t, http.StatusConflict, post(0, loser, "a").Code)
	retried, err := store.Find(t.Context(), "L", id)
	require.NoError(t, err)
	require.NotZero(t, retried.Claim.WaitingSince)

	fails := func(want int, args ...string) string {
		code, stdout, stderr := f.Command(f.program, "", append(args, "--reason", "test")...)
		require.Equal(t, want, code, stdout+stderr)
		return stdout + stderr
	}
	fails(4, "claims", "close", id, "--partition-value", "other", "--as", "reversed")
	fails(4, "claims", "resolve", loser, "--caller", "web", "--partition-value", "other", "--as", "not-done")

	require.NotContains(t, fails(1, "erase", "--partition-value", "L"), "--abandon-claims")
	require.Regexp(t, `\["charge"\] are done.*claims close`,
		fails(1, "erase", "--partition-value", "L", "--execute", "--abandon-claims"))

	f.Run(f.program, "claims", "close", id, "--partition-value", "L", "--as", "finished", "--status", "409",
		"--outcome", "sold out", "--reason", "refunded")
	repeat := post(0, loser, "a")
	require.Equal(t, http.StatusConflict, repeat.Code)
	require.JSONEq(t, `"sold out"`, repeat.Body.String())

	require.Regexp(t, `(?s)note +An operator closed its claim as finished.*Close by .*Result: finished`,
		f.Run(f.program, "get", id, "--partition-value", "L"))

	loser = race("b")
	f.Run(f.program, "claims", "close", loser, "--caller", "web", "--as", "reversed", "--reason", "refunded")
	_, reversed, _ := f.Command(f.program, "", "get", loser, "--caller", "web", "--partition-value", "L")
	require.Contains(t, reversed, `Result: reversed. The steps ["charge"] are recorded as reversed`)
	require.NotContains(t, reversed, "no effect")
	require.Equal(t, "[]\n", f.Run(f.program, "claims", "list", "--all", "-o", "json"))
	require.Equal(t, http.StatusNoContent, post(1, loser, "spare").Code)

	require.EqualValues(t, 5, charges.Load())
	require.Regexp(t, `close +done +released`, f.Run(f.program, "deadletter", "log"))
}
