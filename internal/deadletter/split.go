package deadletter

import (
	"slices"
	"strings"
	"sync"

	"github.com/orderworker/orderworker/internal/deadletter/placement"
)

// splits holds the edited lines of an import, because an operator can split one dead letter into
// several messages. Each part then has a key of its own, and all of them are wanted.
type splits struct {
	// lines holds each line's [Item] by the ID of its action.
	lines sync.Map
}

// withoutParts removes the placements of the lines that were split from the same dead letter as
// line, and remembers line for those that follow.
func (s *splits) withoutParts(live []placement.Placement, action string, line Item) []placement.Placement {
	s.lines.Store(action, Item{DeadLetter: line.DeadLetter, Verdict: Verdict{ArrivedHash: line.Verdict.ArrivedHash}})

	return slices.DeleteFunc(live, func(p placement.Placement) bool {
		found, _ := s.lines.Load(p.Action)
		earlier, ok := found.(Item)
		return ok && areParts(earlier, line)
	})
}

// areParts reports whether two lines come from one dead letter, and differ in more than their keys
// and partitions. Those can be part of the content, so different hashes are not enough.
func areParts(earlier, line Item) bool {
	a, b := earlier.DeadLetter, line.DeadLetter
	if a.Sequence != b.Sequence || !a.EnqueuedAt.Equal(b.EnqueuedAt) ||
		earlier.Verdict.ArrivedHash == line.Verdict.ArrivedHash {
		return false
	}

	place := strings.ToLower(line.Key + " " + line.partition)
	return slices.ContainsFunc(editChanges(a, b), func(c Change) bool {
		value := strings.ToLower(strings.Trim(c.Arrived, `"`))
		return c.Path != messageIDPath && (value == "" || !strings.Contains(place, value))
	})
}
