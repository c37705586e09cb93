package deadletter

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/orderworker/orderworker/internal/deadletter/placement"
)

// splits holds the lines of an import by sequence number, because an operator can split one dead
// letter into several messages. Each part then has a key of its own, and all of them are wanted.
// The lines are examined only when one of them meets another's placement.
type splits map[int64]func() []Item

func (r *Reviewer) splitsOf(ctx context.Context, file []*DeadLetter) splits {
	lines := map[int64][]*DeadLetter{}
	for _, l := range file {
		lines[l.Sequence] = append(lines[l.Sequence], l)
	}

	s := splits{}
	for sequence, parts := range lines {
		if sequence == 0 || len(parts) == 1 {
			continue
		}

		s[sequence] = sync.OnceValue(func() (items []Item) {
			for _, l := range parts {
				items = append(items, r.examineWithRetry(ctx, l))
			}
			return items
		})
	}

	return s
}

// withoutParts removes the placements of the other parts of line, from this run or an earlier one.
func (r *run) withoutParts(live []placement.Placement, line Item) []placement.Placement {
	others := r.splits[line.DeadLetter.Sequence]
	if others == nil {
		return live
	}

	return slices.DeleteFunc(live, func(p placement.Placement) bool {
		return len(p.Links) > 0 && slices.ContainsFunc(others(), func(other Item) bool {
			// A conflict shows that the correction at this place was not that line.
			return r.settings.placeOf(other) == p.Place && other.Verdict.Kind != Conflict && areParts(other, line)
		})
	})
}

// areParts reports whether two lines of one dead letter differ in more than their keys and
// partitions. Those can be part of the content, so different hashes are not enough.
func areParts(other, line Item) bool {
	a, b := other.DeadLetter, line.DeadLetter
	if !a.EnqueuedAt.Equal(b.EnqueuedAt) || other.Verdict.ArrivedHash == line.Verdict.ArrivedHash {
		return false
	}

	place := strings.ToLower(line.Key + " " + line.partition)
	return slices.ContainsFunc(editChanges(a, b), func(c Change) bool {
		value := strings.ToLower(strings.Trim(c.Arrived, `"`))
		return c.Path != messageIDPath && (value == "" || !strings.Contains(place, value))
	})
}
