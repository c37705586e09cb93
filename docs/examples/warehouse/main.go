// Command warehouse is a service with its own main function, which reserves stock in PostgreSQL
// through database/sql. Its operators' commands begin with "warehouse worker".
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"golang.org/x/sync/errgroup"

	"github.com/orderworker/orderworker/worker/app"
)

type config struct{ databaseURL, busConnection, queue, address string }

// A service holds the repositories, which its routes use on the service's own pool.
type service struct{ stock repository }

func newService(pool *sql.DB) service { return service{stock: newRepository(pool)} }

func main() {
	log := slog.New(slog.NewJSONHandler(os.Stderr, nil))
	slog.SetDefault(log) //nolint:forbidigo // the worker logs there too

	cfg := config{os.Getenv("DATABASE_URL"), os.Getenv("BUS_CONNECTION"), os.Getenv("QUEUE"), os.Getenv("ADDRESS")}
	if cfg.address == "" {
		cfg.address = "127.0.0.1:8000"
	}

	pool, err := sql.Open("pgx", cfg.databaseURL)
	if err != nil {
		exit(log, err)
	}
	warehouse := newService(pool)

	consumer := app.NewWorker(warehouse.program(), map[string]string{
		"POSTGRES_URL":                 cfg.databaseURL,
		"SERVICEBUS_CONNECTION_STRING": cfg.busConnection,
		"SERVICEBUS_QUEUE":             cfg.queue,
		"WORKER_CONCURRENCY":           "1",
	})
	if len(os.Args) > 1 && os.Args[1] == "worker" {
		os.Exit(consumer.Command(context.Background(), "warehouse worker", os.Args[2:]))
	}

	if err := errors.Join(serve(cfg, warehouse, consumer), pool.Close()); err != nil {
		exit(log, err)
	}
}

func exit(log *slog.Logger, err error) {
	log.LogAttrs(context.Background(), slog.LevelError, "stopped", slog.String("error", err.Error()))
	os.Exit(1)
}

func serve(cfg config, warehouse service, consumer *app.Worker) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	server := &http.Server{Addr: cfg.address, Handler: routes(warehouse.stock, consumer), ReadTimeout: time.Minute}

	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return consumer.Run(ctx) })
	group.Go(func() error {
		<-ctx.Done()
		return server.Shutdown(context.WithoutCancel(ctx))
	})
	group.Go(func() error {
		if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
			return err
		}
		return nil
	})
	return group.Wait()
}

func routes(stock repository, consumer *app.Worker) http.Handler {
	mux := http.NewServeMux()

	// This is for monitoring. A readiness probe on it would stop the API whenever the broker is down.
	mux.HandleFunc("GET /status/consumer", func(w http.ResponseWriter, r *http.Request) {
		if err := consumer.Ready(r.Context()); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})

	mux.HandleFunc("GET /stock/{sku}", func(w http.ResponseWriter, r *http.Request) {
		switch n, err := stock.available(r.Context(), r.PathValue("sku")); {
		case errors.Is(err, sql.ErrNoRows):
			http.NotFound(w, r)
		case err != nil:
			http.Error(w, "the database is unavailable", http.StatusServiceUnavailable)
		default:
			fmt.Fprint(w, n)
		}
	})
	return mux
}
