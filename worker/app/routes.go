package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
	"github.com/orderworker/orderworker/worker/app/internal/settings"
)

// A route is a call of [Env.Handle].
type route struct {
	pattern string
	handler http.Handler
}

// newMux turns the panic caused by an invalid or conflicting pattern into an error.
func newMux(routes []route) (mux *http.ServeMux, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = cli.UsageErrorf("invalid HTTP route: %v", cause)
		}
	}()

	mux = http.NewServeMux()
	for _, r := range routes {
		if v, ok := r.handler.(interface{ Validate() error }); ok {
			if err := v.Validate(); err != nil {
				return nil, cli.UsageErrorf("invalid HTTP route %q: %v", r.pattern, err)
			}
		}
		mux.Handle(r.pattern, r.handler)
	}

	return mux, nil
}

// reportUnmatched serves mux, and reports the requests that match no route, such as a webhook whose
// URL is misspelt. Their paths are left out, because a path may hold a secret.
func reportUnmatched(mux *http.ServeMux, committer *worker.Committer) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, pattern := mux.Handler(r); pattern == "" {
			w = unmatchedWriter{w, func(status int) {
				committer.Report(r.Context(), &worker.Exchange{Status: status, Code: "NoRoute"})
			}}
		}
		mux.ServeHTTP(w, r)
	})
}

// An unmatchedWriter reports the status of the response that a ServeMux writes itself.
type unmatchedWriter struct {
	http.ResponseWriter

	report func(status int)
}

func (w unmatchedWriter) WriteHeader(status int) {
	w.report(status)
	w.ResponseWriter.WriteHeader(status)
}

// servesRoutes reports whether the process has an HTTP API.
func (all sources) servesRoutes(c config) bool {
	return c.Listen.HTTP != settings.Off &&
		slices.ContainsFunc(all, func(s *runningSource) bool { return len(s.env.routes) > 0 })
}

// listenForRoutes returns a function that serves the program's routes until its context ends and
// then drains them. They have a separate port, so exposing them does not expose health details.
func (all sources) listenForRoutes(c config, log *slog.Logger) (serve func(context.Context) error, err error) {
	if !all.servesRoutes(c) {
		return func(context.Context) error { return nil }, nil
	}

	var routes []route
	var committer *worker.Committer
	for _, s := range all {
		routes = append(routes, s.env.routes...)
		committer = cmp.Or(committer, s.env.Committer)
	}

	mux, err := newMux(routes)
	if err != nil {
		return nil, err
	}

	listener, err := c.listenHTTP()
	if err != nil {
		return nil, fmt.Errorf("cannot serve HTTP routes: %w. "+
			"Set --http-address or WORKER_HTTP_ADDRESS to a free address, or to off", err)
	}

	server := &http.Server{
		Handler:           c.routesHandler(mux, routes, committer),
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       time.Minute,
		IdleTimeout:       time.Minute,
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelError),
	}

	return func(ctx context.Context) error {
		log.LogAttrs(ctx, slog.LevelInfo, "serving HTTP routes", slog.String("address", listener.Addr().String()))

		err := worker.Serve(ctx, server, listener, c.Worker.DrainTimeout)
		switch {
		case errors.Is(err, context.DeadlineExceeded):
			log.LogAttrs(ctx, slog.LevelWarn, "HTTP requests cancelled at the drain timeout")
		case err != nil:
			return fmt.Errorf("serve HTTP routes: %w", err)
		}
		return nil
	}, nil
}
