package history

import (
	"net/http"
	"slices"
)

// WithoutClaims rewrites a history as if claims were off: claim writes are dropped, reads of a
// claim return 404, and the write that completes a claim creates the record. It also returns the
// claims that were never completed. inProgress reports whether a document is a claim.
func WithoutClaims(events []Event, inProgress func(id string, body []byte) bool) (rest []Event, open map[string]bool) {
	open = map[string]bool{}
	rest = make([]Event, len(events))
	for i, e := range events {
		switch {
		case e.Effect && len(e.Writes) > 0:
			e = withoutClaim(e, open, inProgress)
		case open[e.Key] && e.Status == http.StatusOK:
			e.Status = http.StatusNotFound
		}
		rest[i] = e
	}
	return rest, open
}

// withoutClaim rewrites one write event and updates open.
func withoutClaim(e Event, open map[string]bool, inProgress func(id string, body []byte) bool) Event {
	writes := e.Writes
	e.Writes = nil
	e.Documents = slices.Clone(e.Documents)

	for _, w := range writes {
		if inProgress(w.ID, w.Body) {
			open[w.ID] = true
			e.Documents = slices.DeleteFunc(e.Documents, func(id string) bool { return id == w.ID })
			continue
		}
		if open[w.ID] {
			delete(open, w.ID)
			w.Created = true
			if e.Op != ExecuteBatch {
				e.Op = CreateDocument
			} else {
				e.Documents = append(e.Documents, w.ID)
			}
		}

		e.Writes = append(e.Writes, w)
	}

	if len(e.Writes) == 0 {
		e.Effect = false
		e.Status = 0
	}

	return e
}
