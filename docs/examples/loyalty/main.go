// Command loyalty is a service with its own main function, which awards points in a Cosmos DB
// container that it also reads with its own client. Its operators' commands begin with
// "loyalty worker".
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"golang.org/x/sync/errgroup"

	"github.com/orderworker/orderworker/worker/app"
)

type config struct{ endpoint, key, database, container, busConnection, queue, address string }

func main() {
	cfg := config{
		endpoint:      os.Getenv("DB_ENDPOINT"),
		key:           os.Getenv("DB_KEY"),
		database:      "shop",
		container:     "accounts",
		busConnection: os.Getenv("BUS_CONNECTION"),
		queue:         os.Getenv("QUEUE"),
		address:       "127.0.0.1:8000",
	}

	consumer := newConsumer(cfg)
	if len(os.Args) > 1 && os.Args[1] == "worker" {
		os.Exit(consumer.Command(context.Background(), "loyalty worker", os.Args[2:]))
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := serve(ctx, cfg, consumer)
	stop()

	if err != nil {
		fmt.Fprintln(os.Stderr, "loyalty:", err)
		os.Exit(1)
	}
}

func newConsumer(cfg config) *app.Worker {
	return app.NewWorker(program, map[string]string{
		"COSMOS_ENDPOINT":              cfg.endpoint,
		"COSMOS_KEY":                   cfg.key,
		"COSMOS_DATABASE":              cfg.database,
		"COSMOS_CONTAINER":             cfg.container,
		"SERVICEBUS_CONNECTION_STRING": cfg.busConnection,
		"SERVICEBUS_QUEUE":             cfg.queue,
		"WORKER_CONCURRENCY":           "1",
	})
}

func serve(ctx context.Context, cfg config, consumer *app.Worker) error {
	accounts, err := openContainer(cfg)
	if err != nil {
		return err
	}

	server := &http.Server{Addr: cfg.address, Handler: routes(accounts, consumer), ReadTimeout: time.Minute}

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

func openContainer(cfg config) (*azcosmos.ContainerClient, error) {
	key, err := azcosmos.NewKeyCredential(cfg.key)
	if err != nil {
		return nil, err
	}

	client, err := azcosmos.NewClientWithKey(cfg.endpoint, key, nil)
	if err != nil {
		return nil, err
	}
	return client.NewContainer(cfg.database, cfg.container)
}

func routes(accounts *azcosmos.ContainerClient, consumer *app.Worker) http.Handler {
	mux := http.NewServeMux()

	// This is for monitoring. A readiness probe on it would stop the API whenever the broker is down.
	mux.HandleFunc("GET /status/consumer", func(w http.ResponseWriter, r *http.Request) {
		if err := consumer.Ready(r.Context()); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})

	mux.HandleFunc("GET /points/{customer}", func(w http.ResponseWriter, r *http.Request) {
		id := r.PathValue("customer")
		item, err := accounts.ReadItem(r.Context(), azcosmos.NewPartitionKeyString(id), id, nil)
		if e, ok := errors.AsType[*azcore.ResponseError](err); ok && e.StatusCode == http.StatusNotFound {
			http.NotFound(w, r)
			return
		}

		var a account
		if err != nil || json.Unmarshal(item.Value, &a) != nil {
			http.Error(w, "the account cannot be read", http.StatusServiceUnavailable)
			return
		}
		fmt.Fprint(w, a.Points)
	})
	return mux
}
