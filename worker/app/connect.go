package app

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/Azure/azure-sdk-for-go/sdk/tracing/azotel"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/internal/connstring"
	"github.com/orderworker/orderworker/worker"
)

// serviceBus returns a client with a dedicated connection.
func (c config) serviceBus() (*azservicebus.Client, error) {
	options := &azservicebus.ClientOptions{ApplicationID: applicationID(c.program.Name)}
	if dial := c.dialer(); dial != nil {
		options.NewWebSocketConn = func(ctx context.Context, _ azservicebus.NewWebSocketConnArgs) (net.Conn, error) {
			return dial(ctx)
		}
	}
	if !c.serving {
		options.RetryOptions = azservicebus.RetryOptions{
			MaxRetries:    2,
			RetryDelay:    300 * time.Millisecond,
			MaxRetryDelay: time.Second,
		}
	}

	if c.connectionString == "" {
		return azservicebus.NewClient(c.namespace, c.credential, options)
	}

	client, err := azservicebus.NewClientFromConnectionString(c.connectionString, options)
	if err != nil {
		return nil, errConnectionString
	}

	return client, nil
}

// errConnectionString replaces client errors, which may quote the connection string.
var errConnectionString = errors.New(
	"SERVICEBUS_CONNECTION_STRING is invalid; copy the complete connection string")

// applicationID identifies the program in requests. The SDKs allow at most 24 characters.
func applicationID(program string) string { return program[:min(len(program), 24)] }

// noopTelemetry returns telemetry that discards everything, for interactive commands.
func noopTelemetry() *telemetry { return &telemetry{log: slog.New(slog.DiscardHandler)} }

// inboxRecords reports whether inbox records are separate documents. They must be whenever a
// message's first document might be missing, changed, or in a shared partition, and for claims.
func (c config) inboxRecords() bool {
	return c.store.InboxRecords || c.needsInboxRecords || c.program.Changes || c.program.Claim.Lease > 0 ||
		len(c.program.Types) == 0 || !c.worker.Admission.Partition.IsKey()
}

// workerConfig returns the complete worker configuration.
func (c config) workerConfig(t *telemetry) worker.Config {
	w := c.worker
	w.Program = c.program.Name
	w.Version = c.program.Version
	w.ServerAddress = c.brokerHost()
	w.Manifest = c.manifestConfig()
	w.Logger = t.log
	w.TracerProvider = t.tracers
	w.MeterProvider = t.meters
	if len(w.Outbox.Destinations) > 0 {
		w.Outbox.Sender = worker.NewSender(c.serviceBus)
	}
	return w
}

// storeOptions returns the complete store options.
func (c config) storeOptions(t *telemetry) cosmosstore.Options {
	o := c.store
	o.Types = c.program.Types
	o.Partition = c.worker.Admission.Partition
	o.InboxRecords = c.inboxRecords()
	o.Outbox = len(c.worker.Outbox.Destinations) > 0
	o.Lifetime.Lock = c.worker.LockDuration
	o.Lifetime.Deliveries = c.worker.MaxDeliveryCount
	o.ApplicationID = applicationID(c.program.Name)
	o.Logger = t.log
	if t.tracers != nil {
		o.Tracing = azotel.NewTracingProvider(t.tracers, nil)
	}

	if o.Key == "" {
		o.Credential = c.credential
	}

	return o
}

// openTimeout bounds the first connection attempt, so an unresponsive store does not delay the
// health endpoint. The store reconnects later.
const openTimeout = 5 * time.Second

// openStore opens the store. It fails only for permanent errors.
func (c config) openStore(ctx context.Context, t *telemetry) (*cosmosstore.Store, error) {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	return cosmosstore.Open(ctx, c.storeOptions(t))
}

// broker returns the broker's address for messages, without secrets.
func (c config) broker() string {
	if endpoint := c.webSocketURL(); endpoint != nil {
		return endpoint.Scheme + "://" + endpoint.Host
	}
	if parts, _ := connstring.Parse(c.connectionString); c.namespace == "" && parts.Host != "" {
		return parts.Address()
	}
	return cmp.Or(c.namespace, "the broker of SERVICEBUS_CONNECTION_STRING")
}

// brokerHost returns the broker's host name, or "" if it is not configured.
func (c config) brokerHost() string {
	parts, _ := connstring.Parse(c.connectionString)
	return cmp.Or(c.namespace, parts.Hostname())
}
