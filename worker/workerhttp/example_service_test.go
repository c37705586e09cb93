package workerhttp_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/workerhttp"
)

// A service that consumes no queue needs no app.Program. It opens a store with InboxRecords, and
// creates its own committer. For another protocol, such as gRPC, call Committer.Commit yourself.
//
// To send messages, also set Config.Outbox and the store's Outbox option. Keep one replica running
// then, because Committer.Run relays the messages that a crash or an outage has left unsent.
//
// At shutdown, wait for every request, as http.Server.Shutdown does without a deadline. A request
// that is cut off may be in the middle of an external call.
func Example_withoutAProgram() {
	env, err := testenv.New(testenv.Options{}) // emulates Cosmos DB in memory
	if err != nil {
		panic(err)
	}
	defer env.Close()

	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	store, err := cosmosstore.Open(ctx, cosmosstore.Options{
		Endpoint:     "https://orders.localhost/",
		Key:          cosmosstore.Key(env.Account.Key()),
		Transport:    env.Account.Transport(),
		Database:     env.Database,
		Container:    env.Container,
		InboxRecords: true,
	})
	if err != nil {
		panic(err)
	}
	defer store.Close()

	// The source is any stable name. It makes requests fail if a deployment changes where keys are
	// stored.
	committer, err := worker.NewCommitter(worker.Config{
		Program:  "orders-api",
		Manifest: worker.ManifestConfig{Source: "orders-api"},
	}, store)
	if err != nil {
		panic(err)
	}

	var running sync.WaitGroup
	running.Go(func() { committer.Run(ctx) })

	place := func(_ context.Context, m worker.Message) (worker.Effects, error) {
		fmt.Println("placing the order")
		effects := worker.Create(worker.Document{Type: "order", Content: m.Body})
		return workerhttp.Respond(effects, http.StatusCreated, map[string]string{"status": "Placed"})
	}

	api := workerhttp.API{Committer: committer, Authenticate: workerhttp.BearerToken("web", "secret")}
	mux := http.NewServeMux()
	mux.Handle("POST /orders", api.Commit(worker.HandlerFunc(place)))

	for range 2 {
		r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/orders", strings.NewReader(`{"sku":"chair"}`))
		r.Header.Set("Authorization", "Bearer secret")
		r.Header.Set("Idempotency-Key", "k1")

		w := httptest.NewRecorder()
		mux.ServeHTTP(w, r)
		fmt.Println(w.Code, w.Body)
	}

	stop()
	running.Wait()
	// Output:
	// placing the order
	// 201 {"status":"Placed"}
	// 201 {"status":"Placed"}
}
