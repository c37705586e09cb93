package cosmosstore

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/identity"
)

// An Inspection holds the documents stored for one key.
type Inspection struct {
	// Record is the inbox record, with the parts that are missing.
	Record worker.Record
	// Documents lists the separate inbox record if there is one, the handler's documents in commit
	// order, and the pending outbox. Missing documents are omitted.
	Documents []StoredDocument
	// Calls is the number of requests sent, and Charge their cost in request units.
	Calls  int
	Charge float64
}

// A StoredDocument is one document as the service returns it.
type StoredDocument struct {
	ID string
	// Name is the handler's name for the document. It is empty for the first document and the inbox
	// record.
	Name string
	Type string
	// Content is the handler's content, with numbers exactly as sent. It is nil for a separate
	// inbox record.
	Content json.RawMessage
	// Body is the whole document, including metadata and system properties.
	Body json.RawMessage
	ETag string
	// ModifiedAt is the time of the last write, in whole seconds.
	ModifiedAt time.Time
}

// Inspect returns the documents stored for a document ID, or [worker.ErrNotFound]. An empty
// partition defaults to the document ID. Other errors are as for [Store.Find].
func (s *Store) Inspect(ctx context.Context, partition, documentID string) (i Inspection, err error) {
	ctx, stats := withRequestStats(ctx)
	defer func() {
		i.Calls = stats.count
		i.Charge = stats.charge
	}()

	l, err := s.lookup(ctx, partition, documentID)
	if err != nil {
		return Inspection{}, err
	}

	ids := l.conn.layout.recordIDs(documentID)
	r, err := l.find(ctx, ids)
	if err != nil {
		return Inspection{}, err
	}

	i.Record = r
	if !slices.Contains(r.Parts, markerName) {
		ids = append(l.markerIDs(), ids...)
	}

	parts := slices.Concat(make([]string, len(ids)), r.Parts[:min(len(r.Parts), storable.MaxOperations)])
	if r.Outbox { // gone once everything was sent
		parts = append(parts, storable.PartOutbox)
	}

	for n, name := range parts {
		id := identity.PartDocumentID(documentID, name)
		if n < len(ids) {
			id = ids[n]
		}
		found, err := l.get(ctx, id)
		if err != nil {
			return i, err
		}
		if found.document != nil {
			i.Documents = append(i.Documents, StoredDocument{
				ID:         id,
				Name:       name,
				Type:       stringOf(found.document[storable.MemberType]),
				Content:    found.content(),
				Body:       found.body,
				ETag:       found.etag(),
				ModifiedAt: found.modifiedAt(),
			})
		}
	}

	return i, nil
}
