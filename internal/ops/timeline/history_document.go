package timeline

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/identity"
)

// maxDocumentCharacters limits the content of a document above a history.
const maxDocumentCharacters = 2000

// A Document is a handler's own document. A record does not name the documents that its commit has
// changed, so only the content says where this one stands.
type Document struct {
	ID string `json:"id"`
	// Content is nil if it could not be read, or is a worker's bookkeeping.
	Content json.RawMessage `json:"content,omitempty"`
}

// Text returns the content as one line that is safe for a terminal.
func (d Document) Text() string { return clipLine(d.Content, maxDocumentCharacters) }

// DocumentHistory returns the document that a trace has found, with the history of its partition.
// It returns false unless there is exactly one.
func (f *Follower) DocumentHistory(
	ctx context.Context, sourceName string, t Trace, q worker.RecordQuery,
) (History, bool) {
	s := f.source(sourceName)
	if s == nil || len(t.DocumentIn) != 1 || !s.Settings.Partitioned() {
		return History{}, false
	}

	q.Partition = s.PartitionValue(t.DocumentIn[0])
	h, err := f.History(ctx, sourceName, q)
	if err != nil {
		return History{}, false
	}

	h.ViaDocument = true
	h.Document = &Document{ID: t.documentID}
	h.Document.Content, err = s.readDocument(ctx, t.DocumentIn[0], t.documentID)
	if err != nil && h.Outage == nil {
		h.Gaps = append(h.Gaps, fmt.Sprintf("The document could not be read: %v", err))
	}
	return h, true
}

// addDocument adds the document that is named after the partition, from the first store that has one.
func (g *gathering) addDocument(ctx context.Context) {
	for _, s := range g.listed {
		l, listed := g.history.Listings[s.Name]
		if !listed || s.Settings.Unpartitioned || slices.Contains(g.down, s) { // PostgreSQL has no documents
			continue
		}

		for _, id := range s.namesOf(l.Partition) {
			content, err := s.readDocument(ctx, l.Partition, id)
			if err != nil && !errors.Is(err, worker.ErrNotFound) {
				g.gap(s, "The document %s could not be read: %v", id, err)
			}
			if content != nil {
				g.history.Document = &Document{ID: id, Content: content}
				return
			}
		}
	}
}

// namesOf returns the IDs that name a document after a partition: [worker.Message.Partition], and the
// value of its last level, as it was sent or escaped.
func (t Tracer) namesOf(partition string) []string {
	names := []string{partition}
	if levels := t.levelsOf(partition); len(levels) > 0 {
		value := levels[len(levels)-1]
		names = append(names, value, identity.Text(value).DocumentID())
	}
	return slices.DeleteFunc(distinct(names), func(id string) bool { return storable.IDProblem(id) != "" })
}

// readDocument returns nil for a document that is, or carries, a worker's bookkeeping. An inbox
// record, an outbox or an archive may hold the body of another consumer's message.
func (t Tracer) readDocument(ctx context.Context, partition, id string) (json.RawMessage, error) {
	key, _ := identity.ParseDocumentID(id) // a handler's own ID need not be that of a key
	if identity.Reserved(id) || key.Consumer != "" {
		return nil, nil
	}

	ctx, cancel := context.WithTimeout(ctx, traceTimeout)
	defer cancel()

	state, err := t.Store.Read(ctx, partition, id)
	if err != nil || carriesRecord(state.Content) {
		return nil, err
	}
	return state.Content, nil
}

func carriesRecord(content []byte) bool {
	var carried struct {
		Request struct{ Attempt, Key, Hash string }
	}
	_ = json.Unmarshal(content, &carried) // a handler's own member of that name can be any value

	r := carried.Request
	return r.Attempt != "" || r.Key != "" || r.Hash != ""
}
