package history

import (
	"cmp"
	"net/http"
	"slices"
)

// A completion is a completed delivery. It needs proof of the commit while it held the lock.
type completion struct {
	message      *message
	from, until  int // positions of the lock and of the completion
	lock, settle Event
	proven       bool
}

func completionsAreProven(v *view, expect Expect) (checked int, violations []Violation) {
	byDocument := map[string][]*completion{}
	var order []string
	for _, m := range v.messages {
		for _, c := range completions(m) {
			checked++
			id := expect.DocumentID(m.key)
			if expect.Ignored != nil && expect.Ignored(m.key) {
				if slices.ContainsFunc(v.documents[id], touches) {
					violations = append(violations, Violation{
						What:   c.message.describe() + " should be ignored, but has document " + id,
						Events: []Event{c.lock, c.settle},
					})
				}
				continue
			}
			if byDocument[id] == nil {
				order = append(order, id)
			}
			byDocument[id] = append(byDocument[id], c)
		}
	}

	for _, id := range order {
		match(byDocument[id], proofs(v.documents[id]), func(*completion, int) bool { return true })
		carrier := expect.Carrier(byDocument[id][0].message.key)
		match(byDocument[id], carried(v, id, carrier),
			func(c *completion, at int) bool { return missed(v.documents[id], c.from, at) })
		for _, c := range byDocument[id] {
			if !c.proven {
				violations = append(violations, Violation{
					What:   c.message.describe() + " was completed without writing or reading document " + id,
					Events: []Event{c.lock, c.settle},
				})
			}
		}
	}

	return checked, violations
}

// touches reports whether an event wrote or found a document. A 404 does not count, because any
// redelivery causes a lookup.
func touches(e Event) bool { return len(written(e)) > 0 || read(e) }

// completions returns a message's completed deliveries. It skips dead letters, which an operator
// may discard.
func completions(m *message) []*completion {
	if m.dead() {
		return nil
	}

	var found []*completion
	for _, e := range m.events {
		if !e.Effect || (e.Op != Complete && e.Op != Take) {
			continue
		}
		c := &completion{message: m, from: e.Seq, until: e.Seq, lock: e, settle: e}
		for _, l := range m.events {
			if l.Seq < e.Seq && l.Effect && l.Lock == e.Lock && (l.Op == Lock || l.Op == ReceiveDeferred) {
				c.from = l.Seq
				c.lock = l
			}
		}
		found = append(found, c)
	}

	return found
}

// proofs returns the positions of a document's successful writes and reads. Each proves the
// commit to one delivery.
func proofs(events []Event) []int {
	var found []int
	for _, e := range events {
		if touches(e) && e.Note != Seeded {
			found = append(found, e.Seq)
		}
	}
	return found
}

// carried returns the positions of reads of carrier, if it was created together with id.
func carried(v *view, id, carrier string) (found []int) {
	together := false
	for _, e := range v.documents[carrier] {
		together = together || slices.Contains(created(e), id)
		if together && read(e) {
			found = append(found, e.Seq)
		}
	}
	return found
}

// missed reports whether a read between two positions failed to return the document. A read that
// must reach the primary is a batch, which fails with a status of 207.
func missed(events []Event, from, until int) bool {
	return slices.ContainsFunc(events, func(e Event) bool {
		failed := e.Op == ReadDocument && !read(e) || e.Op == ExecuteBatch && e.Status == http.StatusMultiStatus
		return failed && from <= e.Seq && e.Seq < until
	})
}

// read reports whether an event returned a document, by a point read or as the first operation of a
// read-only batch. A note marks a response that a fault injected.
func read(e Event) bool {
	return e.Status == http.StatusOK && e.Note == "" && (e.Op == ReadDocument || e.Op == ExecuteBatch && !e.Effect)
}

// match assigns each proof to the earliest completion that held its lock then and that fits.
func match(completions []*completion, proofs []int, fits func(c *completion, at int) bool) {
	slices.SortStableFunc(completions, func(a, b *completion) int { return cmp.Compare(a.until, b.until) })
	for _, at := range proofs {
		for _, c := range completions {
			if !c.proven && c.from <= at && at <= c.until && fits(c, at) {
				c.proven = true
				break
			}
		}
	}
}
