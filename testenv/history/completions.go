package history

import (
	"net/http"
	"slices"
)

// A completion is a completed delivery. It needs proof of the commit while it held the lock.
type completion struct {
	message      *message
	from, until  int // positions of the lock and of the completion
	lock, settle Event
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
		evidence := evidenceOf(v, id, expect.Carrier(byDocument[id][0].message.key))
		for _, c := range evidence.unproven(byDocument[id]) {
			violations = append(violations, Violation{
				What:   c.message.describe() + " was completed without writing or reading document " + id,
				Events: []Event{c.lock, c.settle},
			})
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

// read reports whether an event returned a document, by a point read or as the first operation of a
// read-only batch. A note marks a response that a fault injected.
func read(e Event) bool {
	return e.Status == http.StatusOK && e.Note == "" && (e.Op == ReadDocument || e.Op == ExecuteBatch && !e.Effect)
}
