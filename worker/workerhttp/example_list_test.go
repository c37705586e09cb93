package workerhttp_test

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/workerhttp"
)

// A Read route needs no key and stores nothing. It needs a partition only for Load and Query. On
// Cosmos DB, QueryAll searches every partition, within the same limits as Query. Its result may
// lack the latest commits, and only the predicate keeps callers from seeing each other's documents.
//
// Index the paths that the predicate filters on, or each request pays for every document. With the
// templates, that is ORDERWORKER_COSMOS_INDEXED_PATHS=/owner/? for this query.
//
// On PostgreSQL, list with SQL. The route's transaction locks the partition, if there is one, and
// is rolled back.
func ExampleAPI_Read_list() {
	type project struct {
		Name string `json:"name"`
	}

	list := func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		all, err := worker.QueryAll[project](ctx, m, "c.owner = @1", workerhttp.Caller(m))
		if err != nil {
			return worker.Effects{}, err
		}

		slices.SortFunc(all, func(a, b project) int { return cmp.Compare(a.Name, b.Name) })
		return workerhttp.Respond(worker.Effects{}, http.StatusOK, all)
	}

	// In a program, use the Committer and the Handle method of app.Env.
	committer, stop := emulatedCommitter(
		`{"id":"1","pk":"1","owner":"ada","name":"saw"}`,
		`{"id":"2","pk":"2","owner":"grace","name":"awl"}`,
		`{"id":"3","pk":"3","owner":"ada","name":"axe"}`)
	defer stop()

	api := workerhttp.API{Committer: committer, Authenticate: workerhttp.BearerToken("ada", "secret")}
	mux := http.NewServeMux()
	mux.Handle("GET /projects", api.Read(worker.HandlerFunc(list)))

	r := httptest.NewRequestWithContext(context.Background(), http.MethodGet, "/projects", nil)
	r.Header.Set("Authorization", "Bearer secret")

	w := httptest.NewRecorder()
	mux.ServeHTTP(w, r)
	fmt.Println(w.Code, w.Body)
	// Output: 200 [{"name":"axe"},{"name":"saw"}]
}

// emulatedCommitter returns a committer for an in-memory container that holds documents.
func emulatedCommitter(documents ...string) (committer *worker.Committer, stop func()) {
	env, err := testenv.New(testenv.Options{})
	if err != nil {
		panic(err)
	}
	for _, document := range documents {
		if err := env.Account.Seed(env.Database, env.Container, document); err != nil {
			panic(err)
		}
	}

	store, err := cosmosstore.Open(context.Background(), cosmosstore.Options{
		Endpoint:     "https://list.localhost/",
		Key:          cosmosstore.Key(env.Account.Key()),
		Transport:    env.Account.Transport(),
		Database:     env.Database,
		Container:    env.Container,
		InboxRecords: true,
	})
	if err != nil {
		panic(err)
	}

	committer, err = worker.NewCommitter(worker.Config{}, store)
	if err != nil {
		panic(err)
	}

	return committer, func() {
		committer.Close()
		store.Close()
		env.Close()
	}
}
