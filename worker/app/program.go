package app

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"

	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/app/internal/settings"
)

// A Program is a message consumer: a handler and its deployment requirements.
type Program struct {
	// Name identifies the program in help, logs, telemetry, inbox records and dead letters. It has
	// at most 40 lower-case letters, digits and hyphens, and starts with a letter. Changing it
	// requires a manifest migration.
	Name string
	// Version has at most 64 bytes. It defaults to the version in the binary's build information.
	Version string
	// Summary is a one-line description for the help.
	Summary string

	// Store is where the program commits: nil for Cosmos DB, or pgapp.Driver{} for PostgreSQL. It
	// determines the program's settings and some of its commands.
	Store Store

	// Handler returns the effects of a message. If building it needs flags or the network, return
	// it from Setup instead.
	Handler worker.Handler
	// Types lists the document types that the handler creates, the first document's type first. A
	// container that cannot hold them is refused at startup. Types and Changes are only for Cosmos
	// DB.
	Types []string
	// Changes must be true if the handler changes existing documents. It enables separate inbox
	// records.
	Changes bool
	// Claim is [worker.AtMostOnce] if the handler makes external calls through [worker.Once]. Each
	// message is then claimed in the store before the handler runs. It enables separate inbox records.
	Claim worker.ClaimConfig

	// Key and Partition, unless zero, fix WORKER_KEY and WORKER_PARTITION. A setting that
	// contradicts them is an error.
	Key       admission.KeySource
	Partition admission.PartitionSource
	// PreviousPartitions holds replaced partition functions during a migration's overlap.
	PreviousPartitions []admission.PartitionSource
	// Destinations lists the queues and topics that the handler sends to. WORKER_DESTINATIONS adds
	// to them.
	Destinations []string
	// Defaults replaces the defaults of settings, by variable name. Variables and flags override
	// it. In an operator command it replaces the defaults that the worker had, so a corrected build
	// reprocesses with its corrections. To undo a default, give it the built-in value: for one that
	// is deleted, a command still takes the worker's.
	Defaults map[string]string

	// Credential replaces DefaultAzureCredential for services that have no key configured.
	Credential azcore.TokenCredential
	// LogHandler replaces the JSON or text log output. WORKER_LOG_LEVEL and WORKER_LOG_DETAIL still
	// apply.
	LogHandler slog.Handler
	// Flags defines additional flags, written --name, for every command.
	Flags func(*flag.FlagSet)
	// Setup opens the handler's dependencies and returns the handler, or nil to use Handler. It
	// runs once, after flags are parsed, for run, check, deadletter, outbox, claims and erase. Its
	// context ends when shutdown begins, before messages have drained; release resources with
	// [Env.OnStop].
	Setup func(context.Context, *Env) (worker.Handler, error)

	// Sources runs several consumers in one process. Each has its own handler, Setup, queue or
	// subscription, concurrency and circuit breakers, and inherits Version, Store, Defaults and
	// Credential. Their Setup functions may run concurrently. A variable prefixed with a source's
	// name, such as SHOP_PAYMENTS_SERVICEBUS_QUEUE for shop-payments, applies only to that source.
	//
	// A source may set its own Store. Each has its own connections, so an outage of one does not
	// block the others, but a manifest conflict in any source stops the process. The HTTP routes of
	// all sources share one server, /readyz succeeds when every source is ready, and each log line
	// names its source.
	//
	// The commands run and check cover all sources unless --source selects one, and migrate covers
	// every source that uses PostgreSQL. The commands send, outbox and manifest, and the actions on
	// dead letters, require --source.
	Sources []Program
}

const (
	maxName    = 40
	maxVersion = 64
)

// validName matches names that are valid in host names, metric attributes and command lines.
var validName = regexp.MustCompile(`^[a-z][a-z0-9]*(-[a-z0-9]+)*$`)

// withDefaults returns a copy with defaults applied and passed on to the sources.
func (p Program) withDefaults() Program {
	p.Version = cmp.Or(p.Version, builtVersion())
	p = p.withStores()
	p.Summary = cmp.Or(p.Summary, "Idempotent Azure Service Bus consumer that commits to "+p.storeNames())
	for i := range p.Sources {
		s := &p.Sources[i]
		s.Version = cmp.Or(s.Version, p.Version)
		s.LogHandler = p.LogHandler
		if s.Credential == nil {
			s.Credential = p.Credential
		}

		defaults := map[string]string{}
		maps.Copy(defaults, p.Defaults)
		maps.Copy(defaults, s.Defaults)
		s.Defaults = defaults
	}

	return p
}

// declaration returns the fields that affect the settings.
func (p Program) declaration() settings.Declaration {
	d := settings.Declaration{
		Name:               p.Name,
		Version:            p.Version,
		Types:              p.Types,
		Changes:            p.Changes,
		Claim:              p.Claim,
		Key:                p.Key,
		Partition:          p.Partition,
		PreviousPartitions: p.PreviousPartitions,
		Destinations:       p.Destinations,
		Defaults:           p.Defaults,
		Credential:         p.Credential,
		Store:              p.driver().Settings(),
	}
	for _, s := range p.Sources {
		d.Sources = append(d.Sources, s.declaration())
	}

	return d
}

// validate reports all errors together. The store checks Types against the container later.
func (p Program) validate() error {
	faults := p.withStores().faults()
	if len(faults) == 0 {
		return nil
	}
	return fmt.Errorf("invalid app.Program, %s:\n%w", textfmt.Count(len(faults), "error"), errors.Join(faults...))
}

func (p Program) faults() []error {
	var faults []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			faults = append(faults, fmt.Errorf("  - "+format, args...))
		}
	}

	check(len(p.Version) <= maxVersion && utf8.ValidString(p.Version),
		"Version has more than %d bytes, or is not UTF-8", maxVersion)
	check(!strings.ContainsAny(p.Summary, "\r\n"), "Summary has a line break; it must be one line")
	check(len(p.Name) <= maxName && validName.MatchString(p.Name),
		"Name is %q; use at most %d lower-case letters, digits and single hyphens, starting with a "+
			"letter, such as shop-payments",
		p.Name, maxName)
	for _, fault := range p.declaration().DefaultsFaults() {
		check(false, "%s", fault)
	}

	for _, name := range p.Destinations {
		err := settings.CheckDestination(name)
		check(err == nil, "Destinations: %v", err)
	}

	if len(p.Sources) > 0 {
		found := p.sourceFaults(check)
		return append(faults, found...)
	}

	check(p.Handler != nil || p.Setup != nil,
		"Handler is missing; set it, or return one from Setup")
	for _, fault := range p.driver().Faults(p.declaration()) {
		check(false, "%s", fault)
	}

	return faults
}

// sourceFaults validates a program with several sources.
func (p Program) sourceFaults(check func(bool, string, ...any)) (faults []error) {
	check(p.Handler == nil && len(p.Types) == 0 && !p.Changes && p.Claim == worker.ClaimConfig{},
		"Sources excludes Handler, Types, Changes and Claim: set them on each source")
	defaultKeys := p.Key == admission.KeySource{} && p.Partition.IsKey()
	check(p.Setup == nil && defaultKeys && len(p.PreviousPartitions)+len(p.Destinations) == 0,
		"Sources excludes Setup, Key, Partition and Destinations: set them on each source")

	prefixes := map[string]bool{}
	for _, s := range p.Sources {
		prefix := settings.VariablePrefix(s.Name)
		check(!prefixes[prefix], "Sources has %q twice", s.Name)
		check(len(s.Sources) == 0, "source %q has nested Sources: list them on the program", s.Name)
		check(s.LogHandler == nil, "source %q has a LogHandler: set it on the program", s.Name)
		prefixes[prefix] = true
		for _, fault := range s.faults() {
			faults = append(faults, fmt.Errorf("%w (source %q)", fault, s.Name))
		}
	}

	return faults
}
