package app

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/internal/connstring"
	"github.com/orderworker/orderworker/internal/manifest"
	"github.com/orderworker/orderworker/internal/tokenerror"
	"github.com/orderworker/orderworker/worker"
)

// unknownWindow means that the duplicate detection window is not configured.
const unknownWindow time.Duration = -1

// config holds the parsed settings of one source.
type config struct {
	program Program
	// command is the command line prefix for this source. sourceName is empty without Sources.
	command, sourceName string
	// given holds the settings passed as flags, for suggested commands.
	given string
	// explicit holds the values that did not come from a default, by variable name.
	explicit map[string]string
	// history is the source's manifest, and manifestErr why it could not be read. Only operator
	// commands set them.
	history     manifest.Log
	manifestErr error
	// needsInboxRecords is true if another source or the manifest requires separate inbox records.
	needsInboxRecords bool

	namespace, connectionString string
	transport                   string
	// queue is the entity path of the queue or subscription.
	queue, topic, subscription string
	allowKeys                  bool
	// credential is shared by all clients, so tokens are cached once. It may be nil with keys.
	credential azcore.TokenCredential
	// serving is true for the run command. Other commands give up on the broker within seconds.
	serving bool
	// worker and store are partial; workerConfig and storeOptions complete them.
	worker worker.Config
	store  cosmosstore.Options

	healthAddress, logFormat, logDetail string
	httpAddress                         string
	logLevel                            slog.Level
	archiveRetention                    time.Duration
	duplicateWindow                     time.Duration
}

// withDerived derives the entity path and the default consumer name from the subscription.
func (c config) withDerived() config {
	if c.topic != "" {
		c.queue = c.topic + "/Subscriptions/" + c.subscription
	}
	c.worker.Admission.Consumer = cmp.Or(c.worker.Admission.Consumer, c.subscription)
	return c
}

// sendsTo returns the entity that feeds the worker.
func (c *config) sendsTo() string { return cmp.Or(c.topic, c.queue) }

// initCredential selects the credential for services without a key. It does no I/O.
func (c *config) initCredential() (faults []settingFault) {
	if c.program.Credential != nil {
		c.credential = tokenerror.Credential{TokenCredential: c.program.Credential}
	}
	if c.credential != nil || c.connectionString != "" && c.store.Key != "" {
		return nil
	}

	credential, err := azidentity.NewDefaultAzureCredential(nil)
	if err != nil {
		return []settingFault{
			{
				"AZURE_TOKEN_CREDENTIALS",
				fmt.Sprintf("cannot create a credential: %v. Check this variable and AZURE_CLIENT_ID", err),
			},
		}
	}

	c.credential = credential
	return nil
}

// faultList collects configuration errors.
type faultList []settingFault

func (l *faultList) add(wrong bool, env, format string, args ...any) {
	if wrong {
		*l = append(*l, settingFault{env, fmt.Sprintf(format, args...)})
	}
}

// checkBroker validates the Service Bus settings against each other.
func (c *config) checkBroker() []settingFault {
	const fqdn = "SERVICEBUS_NAMESPACE_FQDN"
	var l faultList
	l.add(c.queue == "", "SERVICEBUS_QUEUE", "empty. Set the queue name")
	l.add(c.topic != "" && c.queue != "" && c.queue != "orders", "SERVICEBUS_QUEUE",
		"cannot be combined with SERVICEBUS_TOPIC. Use a queue, or a topic with a subscription")
	switch {
	case c.namespace == "" && c.connectionString == "":
		l.add(true, fqdn,
			"not set. Set it to the namespace, such as shop.servicebus.windows.net, or set "+
				"SERVICEBUS_CONNECTION_STRING for a local emulator")
	case c.namespace != "" && c.connectionString != "":
		l.add(true, fqdn,
			"cannot be combined with SERVICEBUS_CONNECTION_STRING. Remove one")
	case c.connectionString != "":
		return append(l, c.checkConnectionString()...)
	default:
		l.add(strings.ContainsAny(c.namespace, "/:@ \t\r\n;=") || !strings.Contains(c.namespace, "."), fqdn,
			"%q is not a host name. Use the full name without a scheme, such as shop.servicebus.windows.net",
			c.namespace)
	}

	return l
}

// checkSubscription requires topic and subscription together. Only send can use a topic alone.
func (c *config) checkSubscription() []settingFault {
	var l faultList
	l.add(c.topic != "" && c.subscription == "", "SERVICEBUS_SUBSCRIPTION",
		"not set, but required with topic %q",
		c.topic)
	l.add(c.topic == "" && c.subscription != "", "SERVICEBUS_TOPIC",
		"not set, but required with subscription %q",
		c.subscription)
	return l
}

// checkConnectionString validates the connection string without quoting its secret.
func (c *config) checkConnectionString() faultList {
	const env = "SERVICEBUS_CONNECTION_STRING"
	var l faultList
	parts, err := connstring.Parse(c.connectionString)
	l.add(err != nil, env, "%v. Copy the complete connection string", err)
	if parts.Host == "" {
		return l
	}

	local := cosmosstore.Loopback(parts.Hostname())
	l.add(!local && !c.allowKeys, env,
		"connection strings are only for local emulators. Set SERVICEBUS_NAMESPACE_FQDN and use a "+
			"managed identity, or set WORKER_ALLOW_KEYS=true")
	l.add(parts.Emulator && !local, env, "UseDevelopmentEmulator disables TLS and requires a loopback host")
	entity := c.sendsTo()
	l.add(parts.EntityPath != "" && !strings.EqualFold(parts.EntityPath, entity), env,
		"its EntityPath is %q and %s is %q. Make them the same, or remove EntityPath",
		parts.EntityPath, map[bool]string{true: "SERVICEBUS_QUEUE", false: "SERVICEBUS_TOPIC"}[c.topic == ""], entity)
	return l
}

// checkStore validates the Cosmos DB settings. It does no I/O.
func (c *config) checkStore() []settingFault {
	var l faultList
	l.add(
		c.store.Endpoint == "",
		"COSMOS_ENDPOINT",
		"not set. Set it to the account endpoint, such as https://shop.documents.azure.com",
	)
	if u, err := url.Parse(c.store.Endpoint); err == nil && u.Host != "" {
		l.add(c.store.Key != "" && !cosmosstore.Loopback(u.Hostname()) && !c.allowKeys, "COSMOS_KEY",
			"account keys are only for local emulators. Use a managed identity, or set "+
				"WORKER_ALLOW_KEYS=true")
		l.add(c.store.Key == "" && u.Scheme == "http", "COSMOS_KEY",
			"not set, and tokens cannot be sent over plain http. Set it to the emulator's key")
	}

	l.add(c.store.InboxRecordTTL > 0 && !c.inboxRecords(), "WORKER_INBOX_RECORD_TTL",
		"applies only to separate inbox records. Set WORKER_INBOX_RECORD=true")
	return addNew(l, faultsByVariable(c.storeOptions(noopTelemetry()).Validate()))
}

// checkWork validates the processing settings.
func (c *config) checkWork() []settingFault {
	a := c.worker.Admission
	var l faultList
	l.add(a.Ignore != nil && a.Only != nil, "WORKER_HASH_IGNORE",
		"cannot be combined with WORKER_HASH_ONLY. Remove one")
	l.add(a.Form == "bytes" && (a.Ignore != nil || a.Only != nil), "WORKER_HASH_FORM",
		"bytes compares every byte, so WORKER_HASH_IGNORE and WORKER_HASH_ONLY cannot be used with it")
	_, _, err := net.SplitHostPort(c.healthAddress)
	l.add(err != nil && c.healthAddress != healthOff, "WORKER_HEALTH_ADDRESS",
		"%q is not an address such as 127.0.0.1:8080 or :8080, nor off",
		c.healthAddress)
	_, _, err = net.SplitHostPort(c.httpAddress)
	l.add(err != nil && c.httpAddress != healthOff, "WORKER_HTTP_ADDRESS",
		"%q is not an address such as 127.0.0.1:8090 or :8090, nor off", c.httpAddress)
	return addNew(l, faultsByVariable(c.worker.Validate()))
}

// variables maps worker, admission and store fields to the variables that set them.
func variables() map[string]string {
	return map[string]string{
		"Concurrency":            "WORKER_CONCURRENCY",
		"LockDuration":           "WORKER_LOCK_DURATION",
		"MaxDeliveryCount":       "WORKER_MAX_DELIVERY_COUNT",
		"SessionIdle":            "WORKER_SESSION_IDLE",
		"StopSessions":           "WORKER_SESSION_ON_FAILURE",
		"HandlerTimeout":         "WORKER_HANDLER_TIMEOUT",
		"StoreTimeout":           "WORKER_STORE_TIMEOUT",
		"DrainTimeout":           "WORKER_DRAIN_TIMEOUT",
		"Retry.Attempts":         "WORKER_RETRY_ATTEMPTS",
		"Retry.Base":             "WORKER_RETRY_BASE",
		"Retry.HoldFor":          "WORKER_RETRY_HOLD",
		"Retry.MaxLocked":        "WORKER_RETRY_MAX_LOCKED",
		"RateLimit":              "WORKER_RATE_LIMIT",
		"SessionMaxCrashes":      "WORKER_SESSION_MAX_CRASHES",
		"Retry.Spread":           "WORKER_RETRY_SPREAD",
		"Breaker.Failures":       "WORKER_BREAKER_FAILURES",
		"Breaker.ProbeBase":      "WORKER_BREAKER_PROBE_BASE",
		"Watchdog.Silence":       "WORKER_WATCHDOG_SILENCE",
		"Watchdog.Stuck":         "WORKER_WATCHDOG_STUCK",
		"Watchdog.NotReceiving":  "WORKER_WATCHDOG_NOT_RECEIVING",
		"Outbox.MaxMessageBytes": "WORKER_MESSAGE_MAX_BYTES",
		"Outbox.SweepEvery":      "WORKER_OUTBOX_EVERY",
		"Outbox.SweepAfter":      "WORKER_OUTBOX_AFTER",
		"Consumer":               "WORKER_CONSUMER",
		"KeySource":              "WORKER_KEY",
		"Partition":              "WORKER_PARTITION",
		"Body":                   "WORKER_BODY_MAX_BYTES",
		"CloudEventData":         "WORKER_CLOUDEVENT_DATA",
		"UnwrapJSONString":       "WORKER_UNWRAP_STRINGS",
		"Envelope":               "WORKER_ENVELOPE",
		"Form":                   "WORKER_HASH_FORM",
		"Ignore":                 "WORKER_HASH_IGNORE",
		"Only":                   "WORKER_HASH_ONLY",
		"Endpoint":               "COSMOS_ENDPOINT",
		"Credential":             "AZURE_TOKEN_CREDENTIALS",
		"Key":                    "COSMOS_KEY",
		"Database":               "COSMOS_DATABASE",
		"Container":              "COSMOS_CONTAINER",
		"InboxRecordTTL":         "WORKER_INBOX_RECORD_TTL",
		"Lifetime":               "WORKER_MESSAGE_TTL",
	}
}

// faultsByVariable splits a validation error and attributes each part to its variable.
func faultsByVariable(err error) []settingFault {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		var faults []settingFault
		for _, e := range joined.Unwrap() {
			faults = append(faults, faultsByVariable(e)...)
		}
		return faults
	}
	if e, ok := errors.AsType[*worker.FieldError](err); ok {
		return []settingFault{{variables()[e.Field], e.Problem}}
	}

	if e, ok := errors.AsType[*cosmosstore.OptionError](err); ok {
		return []settingFault{{variables()[e.Option], e.Problem}}
	}
	if err != nil {
		return []settingFault{{"", err.Error()}}
	}

	return nil
}
