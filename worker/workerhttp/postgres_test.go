package workerhttp_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/workerhttp"
)

func TestPostgres_AnswersViolationsAsFinal(t *testing.T) {
	t.Parallel()

	store := pgtest.Store(t, `
		CREATE TABLE shops (id text PRIMARY KEY);
		INSERT INTO shops VALUES ('a');
		CREATE TABLE users (id varchar(5) CHECK (id <> ''), shop text REFERENCES shops, email text UNIQUE)`)
	api, mux := newAPI(t, worker.Config{}, store), http.NewServeMux()

	const insert = "INSERT INTO users VALUES ($1, $2, $3)"
	mux.Handle("POST /shops/{shop}/direct", api.Commit(pgstore.Handler(
		func(ctx context.Context, tx pgx.Tx, _ worker.Message, u user) (worker.Effects, error) {
			if _, err := tx.Exec(ctx, insert, u.ID, u.Shop, u.Email); err != nil {
				return worker.Effects{}, err
			}
			return workerhttp.Respond(worker.Effects{}, http.StatusCreated, u)
		})))
	mux.Handle("POST /shops/{shop}/queued", api.Commit(worker.Typed(
		func(ctx context.Context, m worker.Message, u user) (worker.Effects, error) {
			return worker.Effects{}, pgstore.Queue(ctx, m, insert, u.ID, u.Shop, u.Email)
		})))
	mux.Handle("GET /count", api.Read(pgstore.Handler(
		func(ctx context.Context, tx pgx.Tx, _ worker.Message, _ struct{}) (worker.Effects, error) {
			var n int
			const count = "WITH gone AS (DELETE FROM users RETURNING 1) SELECT count(*) FROM gone"
			if err := tx.QueryRow(ctx, count).Scan(&n); err != nil {
				return worker.Effects{}, err
			}
			return workerhttp.Respond(worker.Effects{}, http.StatusOK, n)
		})))

	first := serve(t.Context(), mux, "POST /shops/a/direct", ada, key("k1"))
	require.Equal(t, http.StatusCreated, first.Code, first.Body.String())
	require.Equal(t, first.Body.String(), serve(t.Context(), mux, "POST /shops/a/direct", ada, key("k1")).Body.String())

	for _, route := range []string{"direct", "queued"} {
		for _, c := range []struct {
			shop, body string
			status     int
			code       string
		}{
			{"a", ada, 409, "ConditionFailed"},
			{"b", `{"userId":"bob"}`, 409, "ConditionFailed"},
			{"a", `{"userId":""}`, 400, "InvalidValue"},
			{"a", `{"userId":"too long"}`, 400, "InvalidValue"},
			{"a", `{"userId":"\u0000"}`, 400, "InvalidValue"},
		} {
			w := serve(t.Context(), mux, "POST /shops/"+c.shop+"/"+route, c.body, key("k2"))
			require.NotContains(t, requireProblem(t, w, c.status, c.code), "users")
		}
	}

	const large = "SELECT $1::int"
	mux.Handle("POST /large/{route}", api.Commit(worker.Typed(
		func(ctx context.Context, m worker.Message, r struct{ Route string }) (worker.Effects, error) {
			if r.Route == "queued" {
				return worker.Effects{}, pgstore.Queue(ctx, m, large, 1<<40)
			}

			tx, err := pgstore.Tx(ctx, m)
			if err == nil {
				_, err = tx.Exec(ctx, large, 1<<40)
			}
			return worker.Effects{}, err
		})))
	for _, route := range []string{"direct", "queued"} {
		requireProblem(t, serve(t.Context(), mux, "POST /large/"+route, "", key("k3")), 400, "InvalidValue")
	}

	for range 2 { // the read's statement is rolled back
		require.Equal(t, "1", serve(t.Context(), mux, "GET /count", "").Body.String())
	}
}
