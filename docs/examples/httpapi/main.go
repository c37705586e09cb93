// Command httpapi accepts orders over HTTP, once per Idempotency-Key, and sends a stock reservation
// for each. It consumes no queue. It reads the worker's connection variables, and sends to a queue
// named stock:
//
//	API_CLIENTS=web:secret go run .
//	curl -u web:secret -H 'Idempotency-Key: "k1"' -d '{"sku":"chair","quantity":4}' \
//		http://127.0.0.1:8090/orders
package main

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/worker"
)

var logger = slog.New(slog.NewTextHandler(os.Stderr, nil))

func main() {
	if err := run(); err != nil {
		logger.Error("server failed", slog.Any("error", err))
		os.Exit(1)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	clients, err := parseClients(os.Getenv("API_CLIENTS"))
	if err != nil {
		return err
	}

	store, err := openStore(ctx)
	if err != nil {
		return err
	}
	defer store.Close()

	committer, err := newCommitter(store, worker.NewSender(newServiceBusClient))
	if err != nil {
		return err
	}

	server := &http.Server{
		Addr:        cmp.Or(os.Getenv("API_ADDRESS"), "127.0.0.1:8090"),
		Handler:     newAPI(committer, clients),
		ReadTimeout: 10 * time.Second,
	}

	var background sync.WaitGroup
	background.Go(func() {
		committer.Run(ctx)
		_ = server.Shutdown(context.WithoutCancel(ctx)) // waits for requests in flight
	})

	err = server.ListenAndServe()
	stop()
	background.Wait()

	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

func newCommitter(store worker.Store, sender worker.Sender) (*worker.Committer, error) {
	return worker.NewCommitter(worker.Config{
		Program:  "httpapi",
		Manifest: worker.ManifestConfig{Source: "orders-api"},
		Outbox:   worker.OutboxConfig{Sender: sender, Destinations: []string{"stock"}},
		Logger:   logger,
	}, store)
}

// openStore uses a Microsoft Entra identity unless COSMOS_KEY is set, as it is for the emulator.
func openStore(ctx context.Context) (*cosmosstore.Store, error) {
	options := cosmosstore.Options{
		Endpoint:     os.Getenv("COSMOS_ENDPOINT"),
		Key:          cosmosstore.Key(os.Getenv("COSMOS_KEY")),
		Database:     os.Getenv("COSMOS_DATABASE"),
		Container:    os.Getenv("COSMOS_CONTAINER"),
		InboxRecords: true,
		Outbox:       true,
	}

	if options.Key == "" {
		credential, err := azidentity.NewDefaultAzureCredential(nil)
		if err != nil {
			return nil, err
		}
		options.Credential = credential
	}

	return cosmosstore.Open(ctx, options)
}

func newServiceBusClient() (*azservicebus.Client, error) {
	if connection := os.Getenv("SERVICEBUS_CONNECTION_STRING"); connection != "" {
		return azservicebus.NewClientFromConnectionString(connection, nil)
	}

	credential, err := azidentity.NewDefaultAzureCredential(nil)
	if err != nil {
		return nil, err
	}
	return azservicebus.NewClient(os.Getenv("SERVICEBUS_NAMESPACE"), credential, nil)
}
