package settings

import (
	"cmp"
	"errors"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/internal/loopback"
	"github.com/orderworker/orderworker/worker/app/internal/flagvalue"
)

// Cosmos is the default [Store]. Once completed, its options lack only telemetry and the
// application ID.
type Cosmos struct{ cosmosstore.Options }

// Table implements [Store].
func (c *Cosmos) Table() StoreTable {
	return StoreTable{Name: "Cosmos DB", Connection: c.accountSettings(), Inbox: c.inboxSettings()}
}

// Clone implements [Store].
func (c *Cosmos) Clone() Store { return &Cosmos{c.Options} }

func (c *Cosmos) accountSettings() []Setting {
	return []Setting{
		{
			Variable: "COSMOS_ENDPOINT",
			Flag:     "cosmos-endpoint",
			Value:    flagvalue.New("string", &c.Endpoint, parseTrimmed),
			Help:     "Cosmos DB account endpoint, such as https://shop.documents.azure.com",
		},
		{
			Variable: "COSMOS_KEY",
			Value:    flagvalue.New("string", &c.Key, parseAccountKey),
			Help:     "account key, instead of an identity; local emulators only unless WORKER_ALLOW_KEYS is true",
		},
		{
			Variable: "COSMOS_DATABASE",
			Flag:     "database",
			Default:  "orders",
			Value:    flagvalue.String(&c.Database),
			Help:     "Cosmos DB database",
		},
		{
			Variable: "COSMOS_CONTAINER",
			Flag:     "container",
			Default:  "orders",
			Value:    flagvalue.String(&c.Container),
			Help:     "Cosmos DB container",
		},
	}
}

func (c *Cosmos) inboxSettings() []Setting {
	return []Setting{
		{
			Variable: "WORKER_INBOX_RECORD",
			Flag:     "inbox-record",
			Default:  "false",
			Value:    c.inboxRecordValue(),
			Help:     "store the inbox record as a separate small document in the message's logical partition",
		},
		{
			Variable: "WORKER_INBOX_RECORD_TTL",
			Flag:     "inbox-record-ttl",
			Value:    flagvalue.Duration(&c.InboxRecordTTL, time.Minute, flagvalue.MaxDuration),
			Help: "time to live of separate inbox records, which is the deduplication window; at least 1m, " +
				"and empty means forever",
		},
		{
			Variable:  "WORKER_KEEP_BODIES",
			Flag:      "keep-bodies",
			Default:   "false",
			Inherited: true,
			Value:     flagvalue.Bool(&c.KeepBodies),
			Help: "store each body of up to 256 KiB in a separate inbox record, so that a conflict shows its " +
				"differences; bodies may hold personal data",
		},
		{
			Variable: "WORKER_READ_MARKERS",
			Flag:     "read-markers",
			Value:    flagvalue.Bool(&c.ReadMarkers),
			Help: "also look for the markers that the upgrade steps describe, at one request per commit; empty " +
				"follows WORKER_INBOX_RECORD",
		},
	}
}

// inboxRecordValue parses WORKER_INBOX_RECORD. A deployment that sets it may have written markers,
// so it is also the default of WORKER_READ_MARKERS, which comes later in the settings table.
func (c *Cosmos) inboxRecordValue() pflag.Value {
	return flagvalue.New("bool", &c.InboxRecords, func(v string) (bool, error) {
		err := flagvalue.Bool(&c.ReadMarkers).Set(v)
		return c.ReadMarkers, err
	})
}

const fixCosmosConnectionString = "Put its AccountEndpoint in COSMOS_ENDPOINT, and use an identity or put its " +
	"AccountKey in COSMOS_KEY"

func parseAccountKey(v string) (cosmosstore.Key, error) {
	return cosmosstore.Key(strings.TrimSpace(v)), nil
}

// NeedsCredential implements [Store].
func (c *Cosmos) NeedsCredential() bool { return c.Key == "" }

// Complete implements [Store].
func (c *Cosmos) Complete(with Context) Place {
	p, w := with.Program, with.Worker

	// Inbox records must be separate documents whenever a message's first document might be
	// missing, changed, or in a shared partition, and for claims and kept bodies.
	c.InboxRecords = c.InboxRecords || with.NeedsInboxRecords || p.Changes || p.Claim.Lease > 0 ||
		len(p.Types) == 0 || !w.Admission.Partition.IsKey() || c.KeepBodies

	c.AllowHTTP = with.AllowKeys
	c.Types = p.Types
	c.Partition = w.Admission.Partition
	c.Outbox = len(w.Outbox.Destinations) > 0
	c.Claims = p.Claim.Lease > 0
	c.Lifetime = cosmosstore.Lifetime{
		Lock:       w.LockDuration,
		Deliveries: w.MaxDeliveryCount,
		TimeToLive: with.MessageTTL,
		Review:     with.ReviewWindow,
	}
	if c.NeedsCredential() {
		c.Credential = with.Credential
	}

	name := c.Database + "/" + c.Container
	return Place{
		Noun:      "container",
		Variable:  "COSMOS_CONTAINER",
		Variables: "COSMOS_ENDPOINT, COSMOS_DATABASE or COSMOS_CONTAINER",
		Item:      "document",
		Name:      name,
		Address:   c.Endpoint,
		ID:        accountHost(c.Endpoint) + "/" + name,
	}
}

// Check implements [Store].
func (c *Cosmos) Check(with Context) (problems []Problem) {
	var l errorList
	l.add(c.Endpoint == "", "COSMOS_ENDPOINT",
		"not set. Set it to the account endpoint, such as https://shop.documents.azure.com")
	if u, err := url.Parse(c.Endpoint); err == nil && u.Host != "" {
		refused := !loopback.Is(u.Hostname()) && !with.AllowKeys
		emulator := u.Scheme == "http" && loopback.IsPrivate(u.Hostname())
		l.add(refused && emulator, "COSMOS_ENDPOINT", fixEmulatorElsewhere)
		l.add(refused && !emulator && c.Key != "", "COSMOS_KEY",
			"account keys are only for local emulators. Use a managed identity, or set "+
				"WORKER_ALLOW_KEYS=true")
		l.add(emulator && c.Key == "", "COSMOS_KEY",
			"not set, and tokens cannot be sent over plain http. Set it to the emulator's key")
	}

	l.add(c.InboxRecordTTL > 0 && !c.InboxRecords, "WORKER_INBOX_RECORD_TTL",
		"applies only to separate inbox records. Set WORKER_INBOX_RECORD=true, which WORKER_KEEP_BODIES and "+
			"WORKER_PARTITION also imply")
	for _, e := range append(l, errorsByVariable(c.Validate())...) {
		problems = append(problems, Problem{e.env, e.text})
	}
	return problems
}

// cosmosVariables maps the options of the store to the variables that set them.
var cosmosVariables = map[string]string{
	"Endpoint":       "COSMOS_ENDPOINT",
	"Credential":     "AZURE_TOKEN_CREDENTIALS",
	"Key":            "COSMOS_KEY",
	"Database":       "COSMOS_DATABASE",
	"Container":      "COSMOS_CONTAINER",
	"InboxRecordTTL": "WORKER_INBOX_RECORD_TTL",
	"Lifetime":       "WORKER_MESSAGE_TTL",
}

// asCosmosError attributes an invalid option to its variable.
func asCosmosError(err error) (settingError, bool) {
	e, ok := errors.AsType[*cosmosstore.OptionError](err)
	if !ok {
		return settingError{}, false
	}
	return settingError{cosmosVariables[e.Option], e.Problem}, true
}

// accountHost identifies an account, whose default port is optional.
func accountHost(endpoint string) string {
	u, err := url.Parse(endpoint)
	if err != nil {
		return endpoint
	}
	return strings.ToLower(u.Hostname()) + ":" + cmp.Or(u.Port(), "443")
}

// containerIsChanged reports whether any source changes documents in p's container. It could then
// replace a document that carries one of p's inbox records, so p must keep them separate.
func (in Input) containerIsChanged(p Declaration, values map[string]string) bool {
	container := func(p Declaration) (location [3]string) {
		for i, s := range withPrefix(List(), "COSMOS_ENDPOINT", "COSMOS_DATABASE", "COSMOS_CONTAINER") {
			name := s.Variable
			location[i] = cmp.Or(values[VariablePrefix(p.Name)+name], values[name], p.Defaults[name], s.Default)
		}
		return location
	}

	return slices.ContainsFunc(in.Program.Sources, func(other Declaration) bool {
		return other.Changes && container(other) == container(p)
	})
}
