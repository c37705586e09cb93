package timeline

import (
	"cmp"
	"slices"
	"time"
)

// causesFirst sorts entries by time, except that none precedes its cause or the commit that has taken
// its key. The times come from three clocks, and that of a claim may be in whole seconds.
func causesFirst(entries []Entry) []Entry {
	commits := map[string]int{}
	for i, e := range entries {
		if e.record != nil && e.record.Claim == nil {
			commits[e.DocumentID] = i
		}
	}

	type position struct {
		index, depth int
		at           time.Time
	}
	positions := make([]*position, len(entries))

	var place func(i int) *position
	place = func(i int) *position {
		if positions[i] != nil { // which also ends a cycle of causes
			return positions[i]
		}

		e := entries[i]
		p := &position{index: i, at: e.At}
		positions[i] = p

		earlier := []string{e.cause}
		if e.State != StageDiscarded && e.State != StageReplaced { // the key may have been committed since
			earlier = append(earlier, e.DocumentID)
		}
		for _, id := range earlier {
			if j, ok := commits[id]; ok && j != i {
				before := place(j)
				p.at = latest(p.at, before.at)
				p.depth = max(p.depth, before.depth+1)
			}
		}
		return p
	}

	for i := range entries {
		place(i)
	}
	slices.SortStableFunc(positions, func(a, b *position) int {
		return cmp.Or(a.at.Compare(b.at), cmp.Compare(a.depth, b.depth))
	})

	sorted := make([]Entry, len(entries))
	for i, p := range positions {
		sorted[i] = entries[p.index]
	}
	return sorted
}
