// Package driver is the interface between package app and a store. It is internal, so it can change
// with the commands.
package driver

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.opentelemetry.io/otel/trace"

	"github.com/orderworker/orderworker/internal/erasable"
	"github.com/orderworker/orderworker/internal/indoubt"
	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app/internal/settings"
)

// A Driver is a kind of store. It holds only what the program has declared.
type Driver interface {
	// Settings returns the store's settings, none of them set.
	Settings() settings.Store
	// Faults describes the fields of a program that the store needs or cannot honour.
	Faults(p settings.Declaration) []string
	// Commands returns the store's own commands. A hidden one gives way to another store's.
	Commands(h Host) []*cobra.Command

	// Open opens the store of a source. It fails only for permanent errors.
	Open(ctx context.Context, v settings.Values, o Options) (Store, error)
	// Review returns the settings of the review that depend on the store, including its part of a
	// plan's scope.
	Review(v settings.Values) source.Settings
	// Explain returns an error of Open or of a [Store] as faults. It returns none for nil.
	Explain(v settings.Values, about string, err error) []Finding
}

// Options are what [Driver.Open] needs besides the settings.
type Options struct {
	// ApplicationID identifies the program in the store's own logs.
	ApplicationID string
	Logger        *slog.Logger
	// Tracers is nil without an exporter.
	Tracers trace.TracerProvider
	// Serving is true for the run command.
	Serving bool
	// Writes is true for an operator's command that changes something.
	Writes bool
	// ManifestOnly is true if only the manifest is read, so the store need not suit the program.
	ManifestOnly bool
	// Transport, if set, replaces the HTTP client of a store that has one.
	Transport policy.Transporter
}

// A Store is an open store. It also has the optional methods that the worker looks for.
type Store interface {
	worker.Store
	worker.ManifestStore
	source.Store
	io.Closer

	// Journal returns the record of operators' actions.
	Journal() journal.Store
	// Erasable returns the store's part of the erase command.
	Erasable() erasable.Store
	// CommitsInDoubt returns the store's part of the claims commands for committed keys.
	CommitsInDoubt() indoubt.Store
	// Inspect returns what is stored for a key. With [worker.ErrNotFound] only the cost is set.
	Inspect(ctx context.Context, partition, documentID string) (Inspection, error)
	// Check reports whether the store can be reached and is set up. It changes nothing.
	Check(ctx context.Context) []Finding
	// CheckFit reports whether a store that has passed Check suits the program and its settings.
	CheckFit(ctx context.Context) []Finding
}

// A Host is the program, as the commands of a [Driver] see it.
type Host struct {
	Program string
	Stdout  io.Writer
	// Bind adds the flags of the driver's settings in a scope.
	Bind func(flags *pflag.FlagSet, scope settings.Scope)
	// Load returns the settings of the selected sources that use the driver. There is at least one.
	Load func(flags *pflag.FlagSet, scope settings.Scope) ([]settings.Values, error)
	// Usage gives an error the exit code of invalid usage.
	Usage func(error) error
}

// An Inspection is what the get command shows.
type Inspection struct {
	Record worker.Record
	// Documents is nil in a store that has none. Body is the message's, if it was kept.
	Documents []Document
	Body      []byte
	// Cost is nil in a store that does not charge for requests.
	Cost *Cost
}

// A Document is a stored document. Its JSON form is output of the get command.
type Document struct {
	ID         string          `json:"id"`
	Name       string          `json:"name,omitempty"`
	Type       string          `json:"type,omitempty"`
	ModifiedAt time.Time       `json:"modifiedAt,omitzero"`
	Content    json.RawMessage `json:"content,omitempty"` // nil for a separate inbox record
	Body       json.RawMessage `json:"body"`              // the whole document
}

// A Cost is the number of requests, and their charge in request units.
type Cost struct {
	Calls  int     `json:"calls"`
	Charge float64 `json:"charge"`
}

// A Finding is a result of the check command.
type Finding struct {
	Severity string `json:"severity"`
	About    string `json:"about"`
	Text     string `json:"text"`
	Fix      string `json:"fix"`
}

// The severities. A note has only a text.
const (
	Fault   = "fault"
	Warning = "warning"
	Note    = "note"
)

// Findings collects findings.
type Findings []Finding

// Add adds a fault or a warning.
func (f *Findings) Add(severity, about, fix, format string, args ...any) {
	*f = append(*f, Finding{severity, about, fmt.Sprintf(format, args...), fix})
}

// Note adds a note.
func (f *Findings) Note(format string, args ...any) { f.Add(Note, "", "", format, args...) }
