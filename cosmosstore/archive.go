package cosmosstore

import (
	"context"
	"fmt"
	"time"

	"github.com/orderworker/orderworker/worker"
)

const (
	archiveType = "deadLetterArchive"
	// archivePartSize keeps a part below the 2 MB item limit after base64 encoding.
	archivePartSize = 1 << 20
)

// An archivePart is one document of an archived message.
type archivePart struct {
	Parts int    `json:"parts"`
	Data  []byte `json:"data"`
}

func archivePartID(id string, n int) string {
	return fmt.Sprintf("%s%s.archive-%d", actionIDPrefix, id, n)
}

// Archive stores data of any size under id. If id is taken, the stored data is kept; only data of up
// to 1 MiB may reuse an id. Cosmos DB deletes it after retention, provided that time to live is
// enabled on the container.
func (l *Journal) Archive(ctx context.Context, id string, data []byte, retention time.Duration) error {
	parts := max(1, (len(data)+archivePartSize-1)/archivePartSize)

	for n := range parts {
		part := archivePart{Parts: parts, Data: data[n*archivePartSize : min((n+1)*archivePartSize, len(data))]}
		d := worker.Document{Type: archiveType, Content: encoded(part), TTL: retention}

		// Each part is its own logical partition, so a bulk action creates no hot partition.
		partID := archivePartID(id, n)
		if err := l.create(ctx, partID, partID, d, time.Now()); err != nil {
			return err
		}
	}

	return nil
}

// Archived returns the data that [Journal.Archive] stored under id. It returns
// [worker.ErrNotFound] if the data is incomplete or has expired.
func (l *Journal) Archived(ctx context.Context, id string) ([]byte, error) {
	var data []byte

	for n, parts := 0, 1; n < parts; n++ {
		partID := archivePartID(id, n)
		reader, err := l.store.lookup(ctx, partID, partID)
		if err != nil {
			return nil, err
		}

		found, err := reader.get(ctx, partID)
		if err != nil {
			return nil, err
		}

		part := valueOf[archivePart](found.document[archiveType])
		if part.Parts == 0 {
			return nil, fmt.Errorf("%w: %q", worker.ErrNotFound, partID)
		}
		parts = part.Parts
		data = append(data, part.Data...)
	}

	return data, nil
}
