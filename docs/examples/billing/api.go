package main

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/jackc/pgx/v5"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/workerhttp"
)

// addRoutes also accepts orders over HTTP, if STOREFRONT_TOKEN holds the caller's bearer token.
func addRoutes(_ context.Context, env *app.Env) (worker.Handler, error) {
	if token := env.Getenv("STOREFRONT_TOKEN"); token != "" {
		api := workerhttp.API{Committer: env.Committer, Authenticate: workerhttp.BearerToken("storefront", token)}
		env.Handle("POST /invoices", api.Commit(pgstore.Handler(postInvoice)))
	}
	return nil, nil
}

func postInvoice(ctx context.Context, tx pgx.Tx, m worker.Message, o order) (worker.Effects, error) {
	effects, err := invoice(ctx, tx, m, o)
	if err != nil {
		return worker.Effects{}, err
	}
	return workerhttp.Respond(effects, http.StatusCreated, json.RawMessage(effects.Outcome))
}
