package worker

import (
	"context"
	"log/slog"
	"reflect"
	"sync"

	"github.com/orderworker/orderworker/worker/internal/jsonmerge"
)

// mistakeWarnings reports, once each, handlers that commit but probably not what was intended. They
// are not refused, because each case also has a correct use.
type mistakeWarnings struct {
	split    sync.Once
	types    sync.Map // the set of reflect.Type that have been checked
	unmarked sync.Map // the set of jsonmerge.Unmarked that have been reported, without their paths
}

// checkChanges warns of a change in a partition that no other message can reach. A program that
// declares its changes has been warned at startup.
func (w *mistakeWarnings) checkChanges(ctx context.Context, c *Config, changes []Change) {
	if len(changes) == 0 || c.Manifest.Changes || !c.Admission.Partition.IsKey() {
		return
	}

	w.split.Do(func() {
		c.Logger.LogAttrs(ctx, slog.LevelWarn,
			"the handler changes a document, but each message has a separate partition, and so its own copy",
			slog.String("fix", "If messages share documents, set Program.Partition (WORKER_PARTITION, or "+
				"Config.Admission.Partition in a library) to their partition key, such as body:/orderId."))
	})
}

// checkSlices warns of the slices in a saved document in which a new element could get the
// undeclared members of a removed one. An edit can give the same Go value, and is saved correctly.
func (w *mistakeWarnings) checkSlices(c *Config, document *jsonmerge.Source) {
	for _, found := range document.Unmarked() {
		// A recursive type has any number of paths, and one fix.
		key := jsonmerge.Unmarked{Type: found.Type, Opaque: found.Opaque}
		if _, reported := w.unmarked.LoadOrStore(key, true); reported {
			continue
		}

		fix := "Embed worker.Undeclared in this type, or declare all its members."
		if found.Opaque {
			fix = "Declare all members of the slice's elements. Or remove this type's own JSON methods, " +
				"which hide the slice, and embed worker.Undeclared in the elements' type."
		}

		c.Logger.LogAttrs(context.Background(), slog.LevelWarn,
			"a saved slice has members that its Go type does not declare, and Save may give them to the wrong element",
			slog.String("type", found.Type.String()), slog.String("path", found.Path), slog.String("fix", fix))
	}
}

// checkFields warns if JSON cannot reach the fields of T, or of a struct within it.
func checkFields[T any](ctx context.Context, m Message) {
	u := runOf(ctx, m)
	if u == nil {
		return
	}

	t, checked := reflect.TypeFor[T](), &u.pipeline.mistakes.types
	if _, known := checked.Load(t); known {
		return
	}
	checked.Store(t, true)

	if found := jsonmerge.Unexported(t); found != nil {
		u.pipeline.config.Logger.LogAttrs(ctx, slog.LevelWarn,
			"a struct has no exported field, so it is neither read from JSON nor saved",
			slog.String("type", found.String()),
			slog.String("fix", "Begin its field names with a capital letter, and name their members in json tags."))
	}
}
