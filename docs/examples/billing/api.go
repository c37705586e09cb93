package main

import (
	"context"
	"crypto/subtle"
	"errors"
	"io"
	"log/slog"
	"net/http"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/reason"
)

// addRoutes also accepts orders over HTTP, if STOREFRONT_TOKEN holds the caller's bearer token.
func addRoutes(_ context.Context, env *app.Env) (worker.Handler, error) {
	if token := env.Getenv("STOREFRONT_TOKEN"); token != "" {
		env.Handle("POST /invoices", postInvoice(env, token))
	}
	return nil, nil
}

// postInvoice creates one invoice per Idempotency-Key. A repeated request gets the same response.
func postInvoice(env *app.Env, token string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), []byte("Bearer "+token)) != 1 {
			w.Header().Set("WWW-Authenticate", "Bearer")
			http.Error(w, "Send the storefront's token.", http.StatusUnauthorized)
			return
		}

		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 64<<10))
		if err != nil {
			http.Error(w, "Send a body of at most 64 KiB.", http.StatusBadRequest)
			return
		}

		key := r.Header.Get("Idempotency-Key")
		request := worker.Request{Caller: "storefront", Key: key, Operation: r.Pattern, Body: body}
		response, err := env.Committer.Commit(r.Context(), request, pgstore.Handler(invoice))

		switch {
		case err == nil:
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusCreated)
			_, _ = w.Write(response.Outcome)
		case errors.Is(err, worker.ErrKeyReused):
			http.Error(w, err.Error(), http.StatusUnprocessableEntity)
		case errors.As(err, new(*worker.RejectError)), errors.As(err, new(*reason.Refusal)):
			http.Error(w, err.Error(), http.StatusBadRequest)
		default:
			env.Logger.ErrorContext(r.Context(), "commit failed", slog.Any("error", err))
			http.Error(w, "Retry with the same Idempotency-Key.", http.StatusServiceUnavailable)
		}
	}
}
