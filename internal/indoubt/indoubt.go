// Package indoubt is the interface between the claims commands and a store's commits in doubt. Such
// a commit has a step without a result, because its handler went on after the call had timed out.
// The package is internal, so it can change with the commands.
package indoubt

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"slices"

	"github.com/orderworker/orderworker/internal/erasable"
	"github.com/orderworker/orderworker/worker"
)

// ErrUnindexed ends a scan of a store that is too large to search without an index. Adding the
// index is optional, so this is no failure.
var ErrUnindexed = errors.New("committed keys with a call in doubt may be missing")

// ErrChanged means that the step is no longer in doubt, or that its record is gone.
var ErrChanged = errors.New("the record has changed since it was read")

// A Store finds and resolves commits in doubt.
type Store interface {
	// Scan yields the records for which [Is] is true, with their Partition. Its cost is bounded.
	Scan(ctx context.Context) iter.Seq2[worker.Record, error]
	// Resolve replaces the steps of a stored record with those of [Finding.Apply]. r needs its
	// Partition. With [ErrChanged], nothing was stored.
	Resolve(ctx context.Context, r worker.Record, f Finding) error
}

// Is reports whether r is a commit in doubt.
func Is(r worker.Record) bool { return r.Claim == nil && r.Unknown == "" && Any(r.Steps) }

// Any reports whether a commit with these steps is in doubt. A step without a name does not count:
// it stands for the handler's own error, which the commit has settled.
func Any(steps []worker.Step) bool { return slices.ContainsFunc(steps, pending) }

func pending(s worker.Step) bool { return s.Name != "" && s.Result == nil }

// A Finding is what an operator has learned about a step.
type Finding struct {
	Step string
	// Result is the JSON result of the call, or nil if the call had no effect.
	Result []byte
}

// Apply returns the steps member of the current record after the finding, or [ErrChanged]. seen is
// the record that the operator has checked. Both stores have the same form of steps, whose unknown
// members are kept.
func (f Finding) Apply(seen, current worker.Record, stored json.RawMessage) (json.RawMessage, error) {
	i := slices.IndexFunc(current.Steps, func(s worker.Step) bool { return pending(s) && s.Name == f.Step })
	if i < 0 || !Is(current) || current.Attempt != seen.Attempt {
		return nil, ErrChanged
	}

	var steps []map[string]any
	if err := json.Unmarshal(stored, &steps); err != nil {
		return nil, err
	}

	if f.Result == nil { // a call without effect leaves no step, as in a claim
		steps = slices.Delete(steps, i, i+1)
	} else {
		steps[i]["result"] = string(f.Result)
		steps[i]["supplied"] = true
	}

	resolved, err := json.Marshal(steps)
	if current.Erased { // the result may be personal data
		resolved, _ = erasable.Steps(resolved)
	}
	return resolved, err
}
