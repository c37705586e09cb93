package history

import (
	"cmp"
	"net/http"
	"slices"
)

// evidence holds the positions of the events that bear on one document's commit, in ascending order.
type evidence struct {
	direct  []int // successful writes and reads of the document
	carried []int // reads of a carrier that was created together with it
	misses  []int // reads that did not return it
}

func evidenceOf(v *view, id, carrier string) (found evidence) {
	for _, e := range v.documents[id] {
		switch {
		case touches(e) && e.Note != Seeded:
			found.direct = append(found.direct, e.Seq)
		case missed(e):
			found.misses = append(found.misses, e.Seq)
		}
	}

	together := false
	for _, e := range v.documents[carrier] {
		together = together || slices.Contains(created(e), id)
		if together && read(e) {
			found.carried = append(found.carried, e.Seq)
		}
	}

	return found
}

// missed reports whether an event is a read that did not return its document. A read that must
// reach the primary is a batch, which fails with the same status as a batch of writes.
func missed(e Event) bool {
	if e.Op == ExecuteBatch {
		return e.Status == http.StatusMultiStatus && !e.Effect && !e.RolledBack
	}
	return e.Op == ReadDocument && !read(e)
}

// proofs returns the positions of the events that can prove a completion. They happened while it
// held its lock, and a read of the carrier counts only after a miss in that time.
func (ev evidence) proofs(c *completion) []int {
	var carried []int
	if misses := between(ev.misses, c.from, c.until); len(misses) > 0 {
		carried = between(ev.carried, misses[0], c.until)
	}

	return slices.Concat(between(ev.direct, c.from, c.until), carried)
}

// between returns the part of ascending positions from first to last, inclusive.
func between(positions []int, first, last int) []int {
	i, _ := slices.BinarySearch(positions, first)
	j, _ := slices.BinarySearch(positions, last+1)
	return positions[i:j]
}

// unproven returns the completions that are left when as many as possible have a proof of their own.
func (ev evidence) unproven(completions []*completion) (left []*completion) {
	// Any order leaves equally many, but in this one few proofs have to change their owner.
	slices.SortFunc(completions, func(a, b *completion) int { return cmp.Compare(a.until, b.until) })

	m := matching{evidence: ev, owner: map[int]*completion{}, stuck: map[*completion]bool{}}
	for _, c := range completions {
		if !m.assign(c) {
			left = append(left, c)
		}
	}

	return left
}

// A matching gives each proof to at most one completion. It is a maximum bipartite matching, found
// by augmenting paths.
//
// The history does not say which delivery sent a request, so a first choice can be wrong. Suppose
// that delivery A misses the document, B is locked and creates it, and A reads the carrier. The
// create fits both, but if A keeps it, B has nothing. So A must move to its read.
type matching struct {
	evidence
	owner map[int]*completion // by the position of the proof
	// stuck holds the completions that a failed search has reached. They own all of each other's
	// proofs, so none can ever move. Skipping them keeps a history with many violations fast.
	stuck map[*completion]bool
}

// A move is a proof that a completion takes as soon as its owner has another.
type move struct {
	taker *completion
	proof int
}

// assign gives c a proof, and moves as few owners as possible. It reports whether it found one.
func (m matching) assign(c *completion) bool {
	displaced := map[*completion]move{} // by the owner that would lose its proof
	reached := []*completion{c}

	for i := 0; i < len(reached); i++ {
		taker := reached[i]
		proofs := m.proofs(taker)

		if free := slices.IndexFunc(proofs, m.isFree); free >= 0 {
			for next := (move{taker, proofs[free]}); next.taker != nil; next = displaced[next.taker] {
				m.owner[next.proof] = next.taker
			}
			return true
		}

		for _, proof := range proofs {
			owner := m.owner[proof]
			if _, seen := displaced[owner]; !seen && !m.stuck[owner] {
				displaced[owner] = move{taker, proof}
				reached = append(reached, owner)
			}
		}
	}

	for _, other := range reached {
		m.stuck[other] = true
	}

	return false
}

func (m matching) isFree(proof int) bool { return m.owner[proof] == nil }
