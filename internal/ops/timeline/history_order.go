package timeline

import (
	"cmp"
	"slices"
	"time"
)

// An arrival is a message's place in its queue. The sequence is zero for an entry without one, such
// as a request or an operator's action.
type arrival struct {
	session  string
	at       time.Time
	sequence int64
}

// sameSession reports whether both are messages of one session, or messages without a session.
func (a arrival) sameSession(b arrival) bool {
	return a.sequence != 0 && b.sequence != 0 && a.session == b.session
}

// compare orders arrivals by the broker's clock. Sequence numbers only break ties, because those of
// another source, of a queue's other partition and of a recreated queue are unrelated.
func (a arrival) compare(b arrival) int {
	return cmp.Or(a.at.Compare(b.at), cmp.Compare(a.sequence, b.sequence))
}

func (e Entry) isCommit() bool { return e.record != nil && e.record.Claim == nil }

// prerequisites returns the document IDs of the commits that e cannot precede: its cause, and the
// commit that has taken its key.
func (e Entry) prerequisites() []string {
	if e.State == StageDiscarded || e.State == StageReplaced { // the key may have been committed since
		return []string{e.cause}
	}
	return []string{e.cause, e.DocumentID}
}

// ordered returns the commits in the order in which they were applied, and each uncommitted message
// in its turn among those of its session.
//
// Time alone would mislead, because such a message has only the time of its arrival. Suppose that
// Paid and Packed wait together, and a worker then commits Paid and rejects Packed. Packed would
// come first, and an operator would discard the newest update as outdated.
func ordered(entries []Entry) []Entry {
	sorted := causesFirst(entries)

	uncommitted := slices.DeleteFunc(slices.Clone(sorted), func(e *Entry) bool {
		return e.isCommit() || e.arrival.sequence == 0
	})
	slices.SortStableFunc(uncommitted, func(a, b *Entry) int { return a.arrival.compare(b.arrival) })

	for _, e := range uncommitted {
		i := slices.Index(sorted, e)
		others := slices.Delete(sorted, i, i+1)
		sorted = slices.Insert(others, turnOf(e, others, i), e)
	}

	result := make([]Entry, len(sorted))
	for i, e := range sorted {
		result[i] = *e
	}
	return result
}

// turnOf returns the index among others that is nearest to byTime, after the earlier messages of
// e's session, and before its later commits. If commits are out of order, as after reprocessing, the
// latter prevails, so an overtaken message does not look like the newest.
func turnOf(e *Entry, others []*Entry, byTime int) int {
	prerequisites := e.prerequisites()
	afterPrerequisites, afterEarlier, firstLater := 0, 0, len(others)

	for i, other := range others {
		if other.isCommit() && slices.Contains(prerequisites, other.DocumentID) {
			afterPrerequisites = i + 1
		}
		if !other.arrival.sameSession(e.arrival) {
			continue
		}

		if other.arrival.compare(e.arrival) <= 0 {
			afterEarlier = i + 1
		} else if other.isCommit() {
			firstLater = min(firstLater, i)
		}
	}

	turn := min(max(byTime, afterEarlier), firstLater)
	return max(turn, afterPrerequisites)
}

// causesFirst sorts entries by time, except that none precedes its prerequisites. The times come
// from three clocks, and that of a claim may be in whole seconds.
func causesFirst(entries []Entry) []*Entry {
	commits := map[string]int{}
	for i, e := range entries {
		if e.isCommit() {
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

		for _, id := range e.prerequisites() {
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
		return cmp.Or(a.at.Compare(b.at), cmp.Compare(a.depth, b.depth),
			entries[a.index].arrival.compare(entries[b.index].arrival))
	})

	sorted := make([]*Entry, len(entries))
	for i, p := range positions {
		sorted[i] = &entries[p.index]
	}
	return sorted
}
