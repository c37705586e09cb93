package deadletter

import (
	"context"
	"errors"
	"time"

	"github.com/orderworker/orderworker/internal/deadletter/placement"
	"github.com/orderworker/orderworker/worker"
)

// placementStore keeps placements in the archive.
type placementStore struct{ r *Reviewer }

// placementRetention is as good as forever, like the journal's. A log that lost its first record
// would hide the others.
const placementRetention = 50 * 365 * 24 * time.Hour

func (s placementStore) Create(ctx context.Context, id string, data []byte) error {
	return s.r.journal.Archive(ctx, s.r.archiveKey(placementArchive, id), data, placementRetention)
}

func (s placementStore) Read(ctx context.Context, id string) ([]byte, error) {
	return s.r.journal.Archived(ctx, s.r.archiveKey(placementArchive, id))
}

// dryPlacements lets each message of a dry run see the placements of those before it.
type dryPlacements struct {
	stored  placement.Store
	created map[string][]byte
}

func (s dryPlacements) Create(ctx context.Context, id string, data []byte) error {
	_, err := s.Read(ctx, id)
	if errors.Is(err, worker.ErrNotFound) {
		s.created[id] = data
		return nil
	}
	return err
}

func (s dryPlacements) Read(ctx context.Context, id string) ([]byte, error) {
	if data, ok := s.created[id]; ok {
		return data, nil
	}
	return s.stored.Read(ctx, id)
}
