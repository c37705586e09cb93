package cosmosstore

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/tracing"

	"github.com/orderworker/orderworker/internal/loopback"
	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
)

// Options configure a [Store]. A zero field selects its default.
type Options struct {
	// Endpoint is the account URL, such as https://name.documents.azure.com:443/. Plain http is
	// accepted for loopback addresses only, unless AllowHTTP is set.
	Endpoint string
	// AllowHTTP also accepts plain http to an emulator in a private network, such as
	// http://cosmos:8081 in Compose. It requires Key, and never applies to a public name or address.
	AllowHTTP bool
	// Credential authenticates with Microsoft Entra ID. Set either Credential or Key.
	Credential azcore.TokenCredential
	// Key is the account key.
	Key Key
	// Database and Container name the container that holds the documents.
	Database  string
	Container string

	// Partition is the worker's [admission.Config.Partition], which [Open] checks against the
	// container. It is required for a hierarchical or version 1 partition key.
	Partition admission.PartitionSource
	// ManifestOnly opens a store to read the consumer manifest before Partition and InboxRecords
	// are known. The container is not checked against them, so do not commit with such a store.
	ManifestOnly bool

	// Types lists the document types the handler returns, if known, starting with the first
	// document's. An incompatible container is then reported at startup instead of at the first
	// affected message. Multiple types count as documents of one message, which rules out a
	// container partitioned by /id. Without InboxRecords, a handler that returns both documents and
	// WithoutRecord changes must list them. Otherwise a key can commit twice, once as a create and
	// once as a change.
	Types []string
	// Outbox declares that the handler sends messages, which are kept in an extra document until
	// sent. Its only effect is to report an incompatible container at startup.
	Outbox bool
	// Claims declares that the worker uses claims. Its only effect is that [Store.Check] reports a
	// missing index for listing them.
	Claims bool
	// InboxRecords stores the inbox record as a separate small document in the same logical
	// partition, instead of inside the first document. Use it if other writers replace the first
	// document, or if keys should expire while the documents remain. Changes with a record, and
	// claims, require it.
	InboxRecords bool
	// InboxRecordTTL removes an inbox record after this time, in whole seconds. Defaults to never.
	// For a record with a step in doubt, the time begins when an operator resolves the last one.
	InboxRecordTTL time.Duration
	// KeepBodies stores each message's body in its separate inbox record, so that a conflict can be
	// shown as a difference. A body is left out if it exceeds 256 KiB, or if the commit would not fit
	// with it. Bodies may hold personal data.
	KeepBodies bool
	// ReadMarkers also honours the separate inbox records of release 2d238b6, at the cost of one
	// request per commit. Set it if that release ever wrote markers to the container.
	ReadMarkers bool
	// Lifetime describes how long a message can be redelivered. [Open] and [Store.Check] compare
	// InboxRecordTTL with it.
	Lifetime Lifetime

	// ApplicationID identifies the program in the account's diagnostic logs. azcore truncates it to
	// 24 characters. Defaults to orderworker.
	ApplicationID string
	// RequestTimeout bounds one HTTP request, and is at most 15s. Defaults to 6s, a little more
	// than the 5s that the service gives an operation.
	RequestTimeout time.Duration

	// RootCAs are used to verify the account's certificate. Defaults to the system roots.
	RootCAs *x509.CertPool
	// Transport replaces the HTTP client. Defaults to a dedicated client.
	Transport policy.Transporter
	// Tracing records a child span for every request. Expected responses, such as a duplicate's
	// conflict, do not mark the span as failed. Defaults to no tracing.
	Tracing tracing.Provider
	// Logger receives operational logs. If nil, they are discarded.
	Logger *slog.Logger

	// Deprecated: Use InboxRecords and ReadMarkers.
	Markers bool
	// Deprecated: Use InboxRecordTTL.
	MarkerTTL time.Duration
}

// A Key is a base64 account key. It is redacted when formatted or logged.
type Key string

// String returns a placeholder.
func (k Key) String() string {
	if k == "" {
		return ""
	}
	return "<redacted>"
}

// GoString returns a placeholder.
func (k Key) GoString() string { return fmt.Sprintf("%q", k.String()) }

// LogValue returns a placeholder.
func (k Key) LogValue() slog.Value { return slog.StringValue(k.String()) }

func (o Options) withDefaults() Options {
	o.InboxRecords = o.InboxRecords || o.Markers
	o.ReadMarkers = o.ReadMarkers || o.Markers
	o.InboxRecordTTL = cmp.Or(o.InboxRecordTTL, o.MarkerTTL)

	o.ApplicationID = cmp.Or(o.ApplicationID, "orderworker")
	o.RequestTimeout = cmp.Or(o.RequestTimeout, 6*time.Second)
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}

	return o
}

// An OptionError reports an invalid field of [Options].
type OptionError struct {
	// Option is the name of the field, such as "Endpoint".
	Option string
	// Problem describes the error for a user.
	Problem string
}

func (e *OptionError) Error() string { return "cosmosstore: " + e.Problem }

// Validate returns an [OptionError] for each problem, joined by [errors.Join]. [Open] does the same
// before it sends any request.
func (o Options) Validate() error { return o.withDefaults().validate() }

// validate expects the defaults to be filled in.
func (o Options) validate() error {
	var errs []error
	bad := func(option, format string, args ...any) {
		errs = append(errs, &OptionError{option, fmt.Sprintf(format, args...)})
	}
	o.validateEndpoint(bad)

	switch {
	case o.Key == "" && o.Credential == nil:
		bad("Credential", "no authentication configured: set a credential or a key")
	case o.Key != "" && o.Credential != nil:
		bad("Credential", "both a key and a credential are set: use only one")
	}

	if _, err := base64.StdEncoding.DecodeString(string(o.Key)); err != nil {
		bad("Key", "the account key is not base64: check that it was copied completely")
	}

	o.validateNames(bad)
	if o.RequestTimeout < 0 || o.RequestTimeout > operationTimeout {
		bad("RequestTimeout", "request timeout %v must be between 0s and %v", o.RequestTimeout, operationTimeout)
	}
	if o.InboxRecordTTL != 0 && !o.InboxRecords {
		bad("InboxRecordTTL", "inbox record TTL %v is set, but inbox records are off", o.InboxRecordTTL)
	}
	if problem := storable.TTLProblem(o.InboxRecordTTL); problem != "" {
		bad("InboxRecordTTL", "inbox record TTL %s", problem)
	}

	if l := o.Lifetime; l.Lock < 0 || l.Deliveries < 0 || l.TimeToLive < 0 || l.Review < 0 {
		bad("Lifetime", "lifetime %+v has a negative field", l)
	}

	return errors.Join(errs...)
}

func (o Options) validateNames(bad func(option, format string, args ...any)) {
	for _, n := range []struct{ option, label, value string }{
		{"Database", "database", o.Database},
		{"Container", "container", o.Container},
	} {
		if n.value == "" {
			bad(n.option, "%s is missing", n.label)
		} else if strings.ContainsAny(n.value, `/\?#"%`) || strings.TrimSpace(n.value) != n.value {
			bad(n.option, `%s %q must not contain / \ ? # " %% or surrounding whitespace`, n.label, n.value)
		}
	}

	for _, name := range o.Types {
		if problem := storable.TypeProblem(name); problem != "" {
			bad("Types", "type %q %s", name, problem)
		}
	}
}

func (o Options) validateEndpoint(bad func(option, format string, args ...any)) {
	u, err := url.Parse(o.Endpoint)
	switch {
	case o.Endpoint == "":
		bad("Endpoint", "endpoint is missing")
	case err != nil || u.Host == "" || u.Hostname() == "":
		bad("Endpoint", "endpoint must be a URL such as https://name.documents.azure.com:443/")
	case u.User != nil || u.RawQuery != "" || u.Fragment != "" || strings.Trim(u.Path, "/") != "":
		bad("Endpoint", "endpoint must have only a scheme, host and port")
	case u.Scheme == "https", u.Scheme == "http" && Loopback(u.Hostname()):
	case u.Scheme != "http":
		bad("Endpoint", "endpoint scheme %q is not https", u.Scheme)
	case !loopback.IsPrivate(u.Hostname()):
		bad("Endpoint", "endpoint %s would send credentials unencrypted: use https, http is for an emulator at %s",
			u.Host, loopback.PrivateHosts)
	case !o.AllowHTTP:
		bad("Endpoint", "endpoint %s would send credentials unencrypted: use https, or set AllowHTTP for an emulator",
			u.Host)
	case o.Key == "":
		bad("Key", "endpoint %s would send a token unencrypted: use https, or the emulator's key", u.Host)
	}
}

// Loopback reports whether host is a loopback name or address, without a DNS lookup. It determines
// where keys and unencrypted connections are allowed.
func Loopback(host string) bool { return loopback.Is(host) }

// A Lifetime describes how long a message can be redelivered. A zero field means unknown.
type Lifetime struct {
	// Lock is the lock duration of the queue, and Deliveries its maximum delivery count.
	Lock       time.Duration
	Deliveries int
	// TimeToLive is the longest time to live of a message in the queue.
	TimeToLive time.Duration
	// Review is how long a dead letter may wait before an operator resubmits it.
	Review time.Duration
}

// total returns the time after which a message can no longer be redelivered.
func (l Lifetime) total() time.Duration {
	return time.Duration(l.Deliveries)*l.Lock + l.TimeToLive + l.Review
}

// retentionWarnings warns of data that expires while its message can still be redelivered. A zero
// TTL never expires. It is a pure function.
func (l Lifetime) retentionWarnings(subject string, ttl time.Duration) []Finding {
	if ttl <= 0 || l == (Lifetime{}) || ttl > l.total() {
		return nil
	}
	return []Finding{warning("Use a longer TTL, or none.",
		"%s expire after %v, but a message can be redelivered for %v (locks %v x %d, time to live %v, review %v)",
		subject, ttl, l.total(), l.Lock, l.Deliveries, l.TimeToLive, l.Review)}
}

// inboxRecordWarnings returns the retention warnings for separate inbox records.
func (o Options) inboxRecordWarnings() []Finding {
	return o.Lifetime.retentionWarnings("inbox records", o.InboxRecordTTL)
}

// shortRetention is the log message for inbox records that expire too early.
const shortRetention = "inbox records expire too early"

// checkLifetime warns, once per store, if the document carrying the inbox record expires too early.
func (s *Store) checkLifetime(ctx context.Context, first worker.Document) {
	subject := fmt.Sprintf("documents of type %q, which carry the inbox record,", first.Type)
	if found := s.opts.Lifetime.retentionWarnings(subject, first.TTL); found != nil {
		s.retentionWarning.Do(func() { s.warn(ctx, shortRetention, found...) })
	}
}

// checkTypes warns of a type that Options.Types lacks. The container was not checked for it, and
// one of the two names is probably misspelt.
func (s *Store) checkTypes(ctx context.Context, documents []worker.Document) {
	for _, d := range documents {
		if len(s.opts.Types) == 0 || slices.Contains(s.opts.Types, d.Type) {
			continue
		}

		s.typeWarning.Do(func() {
			s.opts.Logger.LogAttrs(ctx, slog.LevelWarn, "the handler creates a document of an undeclared type",
				slog.String("type", d.Type),
				slog.String("fix", "Correct the name, or add it to Program.Types (Options.Types in a library)."))
		})
	}
}
