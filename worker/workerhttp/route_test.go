package workerhttp_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/workerhttp"
)

func partitionedBy(source string) func(*worker.Config) {
	return func(c *worker.Config) { c.Admission.Partition = admission.MustParsePartitionSource(source) }
}

// only routes one type to h, and ignores the others.
func only(by worker.TypeSource, name string, h worker.Handler) worker.Handler {
	return worker.Route(by, map[string]worker.Handler{name: h}, worker.IgnoreUnknown)
}

// showPartition responds with the request's partition.
var showPartition = worker.HandlerFunc(func(_ context.Context, m worker.Message) (worker.Effects, error) {
	return workerhttp.Respond(worker.Effects{}, http.StatusOK, []byte(m.Partition))
})

func TestWebhook_IgnoredTypeNeedsNoKeyOrPartition(t *testing.T) {
	inService(t, nil, func(t *testing.T, s *service) {
		s.api.Key = "body:/id"
		s.mux.Handle("POST /hook", s.api.Commit(only(worker.ByBody("/type"), "paid", echo)))

		for _, sent := range []string{`{"type":"ping"}`, `{"type":"ping","id":"1"}`, `{"type":"ping","shop":"a"}`} {
			require.Equal(t, http.StatusNoContent, s.do("POST /hook", sent).Code, sent)
		}

		requireProblem(t, s.do("POST /hook", `{"type":"paid","shop":"a"}`), 400, "MissingKey")
		requireProblem(t, s.do("POST /hook", `{"type":"paid","id":" ","shop":"a"}`), 400, "MissingKey")
		requireProblem(t, s.do("POST /hook", `{"id":"1"}`), 400, "MissingPartition")
		detail := requireProblem(t, s.do("POST /hook", `{"type":"paid","id":"1"}`), 400, "MissingPartition")
		require.Contains(t, detail, "PartitionFunc")
		require.Empty(t, s.env.Services.Stored())
	})
}

func TestWebhook_IsRoutedAndPartitionedByHeaders(t *testing.T) {
	inService(t, partitionedBy("property:x-shop"), func(t *testing.T, s *service) {
		s.mux.Handle("POST /hook", s.api.Commit(worker.Route(worker.ByProperty("X-GitHub-Event"),
			map[string]worker.Handler{"push": showPartition, "fork": showPartition}, worker.IgnoreUnknown)))
		const push, shop = "x-github-event: push", "X-SHOP: a"

		require.Equal(t, "a", s.do("POST /hook", "", key("k"), push, shop, "X-Other: private").Body.String())
		require.Equal(t, "true", s.do("POST /hook", "", key("k"), push, shop).Header().Get("Idempotent-Replayed"))
		require.Equal(t, http.StatusNoContent, s.do("POST /hook", "", "X-GitHub-Event: ping").Code)

		requireProblem(t, s.do("POST /hook", "", key("k"), "X-GitHub-Event: fork", shop), 422, "KeyReused")
		requireProblem(t, s.do("POST /hook", "", key("k2"), push, "X-GitHub-Event: fork", shop), 400, "UnknownType")
		requireProblem(t, s.do("POST /hook", "", key("k2"), push, shop, "X-Shop: b"), 400, "MissingPartition")

		services := s.env.Services
		stored := services.Account.Documents(services.Database, services.Container)[0].Body
		require.Contains(t, stored, `"header:x-github-event":"push"`)
		require.NotContains(t, stored, "private")
	})
}

func TestWebhook_CloudEventTypeMayBeAHeader(t *testing.T) {
	inService(t, nil, func(t *testing.T, s *service) {
		s.mux.Handle(users, s.api.Commit(only(worker.ByCloudEventType, "paid", echo)))

		require.Equal(t, http.StatusOK, s.do(post, "", key("k"), "Ce-Type: paid").Code)
	})
}

func TestHeaders_AreHiddenUnlessSafeToName(t *testing.T) {
	inService(t, nil, func(t *testing.T, s *service) {
		s.mux.Handle(users, s.api.Read(worker.HandlerFunc(
			func(_ context.Context, m worker.Message) (worker.Effects, error) {
				encoded, err := json.Marshal(m.ApplicationProperties)
				require.NoError(t, err)

				seen := fmt.Sprintf("%s %+v %#v", encoded, m, m) + worker.ByProperty(workerhttp.Query(m).Get("name"))(m)
				return workerhttp.Respond(worker.Effects{}, http.StatusOK, []byte(seen))
			})))

		for name, visible := range map[string]bool{
			"X-Topic": true, "X-Partition-Key": true,
			"Authorization": false, "cookie": false, "X-Api-Key": false, "X-Gitlab-Token": false,
			"X-Hub-Signature-256": false, "Caller": false, "Shop": false,
		} {
			w := s.do(post+"?name="+name, "", name+": v4lue", "X-Other: private")
			require.Equal(t, visible, strings.Contains(w.Body.String(), "v4lue"), name)
			require.NotContains(t, w.Body.String(), "private")
		}
	})
}

func TestWebhook_WithoutATypeIsIgnoredWithAWarning(t *testing.T) {
	var log reports
	logged := func(c *worker.Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) }

	inService(t, logged, func(t *testing.T, s *service) {
		s.mux.Handle(users, s.api.Commit(only(worker.ByProperty("X-Topic"), "paid", echo)))

		s.do(post, "", key("k"), "X-Topic: other")
		require.NotContains(t, log.String(), "has no type")

		for range 3 {
			require.Equal(t, http.StatusNoContent, s.do(post, "", key("k")).Code)
		}
		require.Equal(t, 1, strings.Count(log.String(), `WARN msg="ignored a message that has no type"`))

		time.Sleep(time.Minute)
		s.do(post, "", key("k"))
		require.Contains(t, log.String(), "count=3")
	})
}

func TestRead_NeedsAPartitionOnlyToLoad(t *testing.T) {
	withManifest := func(c *worker.Config) { c.Manifest.Source = "api" }
	list := worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		all, err := worker.QueryAll[user](ctx, m, "true")
		if err != nil {
			return worker.Effects{}, err
		}
		return workerhttp.Respond(worker.Effects{}, http.StatusOK, all)
	})

	inService(t, withManifest, func(t *testing.T, s *service) {
		s.mux.Handle(users, s.api.Commit(register))
		s.mux.Handle("GET /echo", s.api.Read(echo))
		s.mux.Handle("GET /users", s.api.Read(list))
		s.mux.Handle("POST /shops/{shop}/list", s.api.Commit(list))
		s.mux.Handle("GET /careless/{call}", s.api.Read(worker.Typed(
			func(ctx context.Context, m worker.Message, r struct{ Call string }) (worker.Effects, error) {
				if r.Call == "load" {
					_, _ = worker.Load[user](ctx, m, "ada")
				} else {
					_, _ = worker.Query[user](ctx, m, "true")
				}
				return echo(ctx, m)
			})))

		require.Equal(t, http.StatusOK, s.do("GET /echo", "").Code)
		requireProblem(t, s.do("GET /careless/load", ""), 400, "MissingPartition")
		requireProblem(t, s.do("GET /careless/query", ""), 400, "MissingPartition")
		requireProblem(t, s.do("POST /shops/a/list", "", key("k")), 500, "InvalidEffects")

		s.do("POST /shops/a/users", `{"userId":"ada"}`, key("k1"))
		s.do("POST /shops/b/users", `{"userId":"bob"}`, key("k2"))
		time.Sleep(time.Second) // a list comes from a replica, which lags

		var listed []user
		w := s.do("GET /users", "")
		require.NoError(t, json.Unmarshal(w.Body.Bytes(), &listed), w.Body.String())
		require.ElementsMatch(t, []user{{Shop: "a", ID: "ada"}, {Shop: "b", ID: "bob"}}, listed)
	})
}

// perRoute gives a todo the partition of its ID, and any other request its own.
var perRoute = admission.PartitionFunc("todo", func(m worker.Message) (any, error) {
	if id := worker.ByProperty("id")(m); id != "" {
		return id, nil
	}
	return m.DocumentID, nil
})

func TestPartitionFunc_CanLeaveARequestItsOwnPartition(t *testing.T) {
	inService(t, func(c *worker.Config) { c.Admission.Partition = perRoute }, func(t *testing.T, s *service) {
		s.mux.Handle("PUT /todos/{id}", s.api.Commit(showPartition))
		s.mux.Handle("POST /hook", s.api.Commit(showPartition))

		require.Equal(t, "7", s.do("PUT /todos/7", "", key("k1")).Body.String())
		first := s.do("POST /hook", "", key("k2"))
		require.Equal(t, http.StatusOK, first.Code, first.Body.String())
		require.NotEqual(t, first.Body.String(), s.do("POST /hook", "", key("k3")).Body.String())
		require.Equal(t, "true", s.do("POST /hook", "", key("k2")).Header().Get("Idempotent-Replayed"))
	})
}

func TestPostgres_ServesRoutesWithoutAPartition(t *testing.T) {
	t.Parallel()

	var c worker.Config
	partitionedBy("body:/id")(&c)
	api, mux := newAPI(t, c, pgtest.Store(t, "CREATE TABLE todos (id bigint PRIMARY KEY)")), http.NewServeMux()

	put := pgstore.Handler(
		func(ctx context.Context, tx pgx.Tx, _ worker.Message, todo struct{ ID int64 }) (worker.Effects, error) {
			_, err := tx.Exec(ctx, "INSERT INTO todos VALUES ($1)", todo.ID)
			return worker.Effects{}, err
		})
	mux.Handle("PUT /todos/{id}", api.Commit(put))
	mux.Handle("POST /hook", api.Commit(only(worker.ByProperty("X-Topic"), "todo", put)))
	mux.Handle("GET /todos", api.Read(pgstore.Handler(
		func(ctx context.Context, tx pgx.Tx, _ worker.Message, _ struct{}) (worker.Effects, error) {
			var ids []int64
			if err := tx.QueryRow(ctx, "SELECT array_agg(id ORDER BY id) FROM todos").Scan(&ids); err != nil {
				return worker.Effects{}, err
			}
			return workerhttp.Respond(worker.Effects{}, http.StatusOK, ids)
		})))

	for range 2 {
		require.Equal(t, 204, serve(t.Context(), mux, "PUT /todos/7", "", key("k1")).Code)
		require.Equal(t, 204, serve(t.Context(), mux, "POST /hook", `{"id":8}`, key("k2"), "X-Topic: todo").Code)
		require.Equal(t, 204, serve(t.Context(), mux, "POST /hook", "", "X-Topic: ping").Code)
	}
	require.JSONEq(t, "[7,8]", serve(t.Context(), mux, "GET /todos", "").Body.String())
}
