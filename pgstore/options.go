package pgstore

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/orderworker/orderworker/worker"
)

// Options configure a [Store]. Only URL is required.
type Options struct {
	// URL is a connection URL or a keyword/value string, as libpq accepts them. If it has several
	// hosts and no target_session_attrs, a connection goes to the first that accepts writes, and
	// fails if none does, unless AllowReadOnly is set.
	URL URL
	// Credential, if set, supplies Microsoft Entra ID tokens in place of a password. The server's
	// certificate and name are then always verified, unless it is on the loopback interface.
	Credential azcore.TokenCredential

	// Schema holds the store's tables. Defaults to "orderworker".
	Schema string
	// MaxConns limits the connections of this process. Handlers' open transactions leave two to
	// four of them free. Half of those are kept from [Store.Pool] too, for claims, outboxes and
	// probes, if the limit is at least 3. With claims behind PgBouncer there is one more
	// connection. Defaults to 20, which suits the default concurrency.
	MaxConns int
	// Isolation is the level of handlers' transactions. Above the default, [pgx.ReadCommitted], a
	// handler runs again after a serialization failure, and claims are not available.
	Isolation pgx.TxIsoLevel

	// InboxRecordTTL is how long a key is deduplicated, at least. It applies to the records that are
	// written from then on. Zero means forever. The workers delete expired records themselves.
	InboxRecordTTL time.Duration
	// KeepBodies stores each message's body in its inbox record, so that a conflict can be shown as a
	// difference. Bodies may hold personal data.
	KeepBodies bool
	// AllowReadOnly is for the operator commands. It lets the store read a record without a lock if
	// its session is read-only, as on a standby. If none of several hosts accepts writes, the store
	// then connects to a read-only one. A worker must not set it, because such a read may show a
	// commit that a failover then loses.
	AllowReadOnly bool

	// Configure, if set, can change the pool's configuration, for example to register types or add a
	// tracer. A hook that it replaces must call the one that it finds.
	Configure func(*pgxpool.Config)
	// Logger receives warnings. If nil, they are discarded.
	Logger *slog.Logger
}

// A URL is a connection string. It may hold a password, so it prints as a placeholder.
type URL string

// String returns a placeholder.
func (URL) String() string { return "<redacted>" }

// GoString returns a placeholder.
func (u URL) GoString() string { return fmt.Sprintf("%q", u.String()) }

// LogValue returns a placeholder.
func (u URL) LogValue() slog.Value { return slog.StringValue(u.String()) }

const (
	defaultSchema   = "orderworker"
	defaultMaxConns = 20
	maxMaxConns     = 5000
)

var validSchema = regexp.MustCompile(`^[a-z_][a-z0-9_]{0,62}$`)

func (o Options) withDefaults() Options {
	o.Schema = cmp.Or(o.Schema, defaultSchema)
	o.MaxConns = cmp.Or(o.MaxConns, defaultMaxConns)
	o.Isolation = cmp.Or(o.Isolation, pgx.ReadCommitted)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	return o
}

// Validate returns all errors together, each as a [worker.FieldError]. It does not connect.
func (o Options) Validate() error {
	o = o.withDefaults()
	_, err := o.poolConfig()
	errs := []error{err, checkSchema(o.Schema)}

	check := func(ok bool, field, format string, args ...any) {
		if !ok {
			errs = append(errs, &worker.FieldError{Field: field, Problem: fmt.Sprintf(format, args...)})
		}
	}

	check(2 <= o.MaxConns && o.MaxConns <= maxMaxConns, "MaxConns",
		"the connection limit is %d: use 2 to %d, usually the concurrency plus %d", o.MaxConns, maxMaxConns, maxReserved)
	check(slices.Contains([]pgx.TxIsoLevel{pgx.ReadCommitted, pgx.RepeatableRead, pgx.Serializable}, o.Isolation),
		"Isolation", "the isolation level is %q: use read committed, repeatable read or serializable", o.Isolation)
	check(o.InboxRecordTTL == 0 || o.InboxRecordTTL >= time.Second, "InboxRecordTTL",
		"the time to live of inbox records is %v: use at least 1s, or zero to keep them", o.InboxRecordTTL)

	return errors.Join(errs...)
}

func checkSchema(name string) error {
	if validSchema.MatchString(name) && !strings.HasPrefix(name, "pg_") {
		return nil
	}
	return &worker.FieldError{Field: "Schema", Problem: fmt.Sprintf(
		"the schema is %+q: use at most 63 lower-case letters, digits and underscores, starting with neither a "+
			"digit nor pg_", name)}
}
