package workerhttp_test

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/storetest"
	"github.com/orderworker/orderworker/worker/workerhttp"
)

// BearerToken checks one shared token, and Signature a webhook. For anything else, such as
// passwords or Microsoft Entra tokens, write a function. Its error is answered with 401, unless it
// comes from Reject.
//
// Authorise the caller here too, with the wildcards from r.PathValue. A check in the handler is not
// enough, because a repeat gets the stored response without running it.
func ExampleAuthenticator() {
	passwords := map[string]string{"berlin": "secret"}

	authenticate := func(r *http.Request, _ []byte) (caller string, err error) {
		name, password, _ := r.BasicAuth()
		want, known := passwords[name]
		if !known || subtle.ConstantTimeCompare([]byte(password), []byte(want)) != 1 {
			return "", errors.New("unknown client or wrong password")
		}

		if r.PathValue("store") != name {
			return "", workerhttp.Reject(http.StatusForbidden, "OtherStore", "A store can order only for itself.")
		}
		return name, nil // unlike a token's ID, it is the same for a retry with new credentials
	}

	place := func(_ context.Context, m worker.Message) (worker.Effects, error) {
		fmt.Println("an order from", workerhttp.Caller(m))
		effects := worker.Create(worker.Document{Type: "order", Content: m.Body})
		return workerhttp.Respond(effects, http.StatusCreated, nil)
	}

	// In a program, use the Committer and the Handle method of app.Env.
	committer, err := worker.NewCommitter(worker.Config{}, storetest.NewMem())
	if err != nil {
		panic(err)
	}
	defer committer.Close()

	api := workerhttp.API{Committer: committer, Authenticate: authenticate}
	mux := http.NewServeMux()
	mux.Handle("POST /stores/{store}/orders", api.Commit(worker.HandlerFunc(place)))

	post := func(path, password string) {
		r := httptest.NewRequestWithContext(context.Background(), http.MethodPost, path, nil)
		r.SetBasicAuth("berlin", password)
		r.Header.Set("Idempotency-Key", "k1")

		w := httptest.NewRecorder()
		mux.ServeHTTP(w, r)
		fmt.Println(w.Code)
	}
	post("/stores/berlin/orders", "secret")
	post("/stores/berlin/orders", "wrong")
	post("/stores/oslo/orders", "secret")
	// Output:
	// an order from berlin
	// 201
	// 401
	// 403
}
