package main

import (
	"net/http"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/workerhttp"
)

func newAPI(committer *worker.Committer, clients clients) http.Handler {
	api := workerhttp.API{Committer: committer, Authenticate: clients.authenticate}

	mux := http.NewServeMux()
	mux.Handle("POST /orders", api.Commit(worker.Typed(placeOrder)))
	return http.NewCrossOriginProtection().Handler(mux)
}
