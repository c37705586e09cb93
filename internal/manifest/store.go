package manifest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"
)

// IDPrefix begins the id of every manifest document. No key produces such an id.
const IDPrefix = "~manifest."

// version is the format version of a generation.
const version = 1

// ErrUnreadable means that an entry is damaged or has an unknown format version.
var ErrUnreadable = errors.New("unreadable consumer manifest")

// PropertyStore takes the place of worker.PropertyContainer on the dead letters of a store without
// documents. For PostgreSQL it is host/database/schema.
const PropertyStore = "orderworker-store"

// Store is the part of worker.ManifestStore that holds the log.
type Store interface {
	ReadManifest(ctx context.Context, n int) ([]byte, error)
	CreateManifest(ctx context.Context, n int, entry []byte) error
}

// Read returns known followed by the entries appended since. On error it returns the entries read,
// so that a retry can resume there.
func Read(ctx context.Context, s Store, known Log) (Log, error) {
	log := slices.Clip(known)
	for {
		n := len(log) + 1
		entry, err := s.ReadManifest(ctx, n)
		if err != nil || entry == nil {
			return log, err
		}

		var g Generation
		err = json.Unmarshal(entry, &g)
		if err != nil || g.Version != version || g.Source == "" {
			return log, fmt.Errorf("%w: entry %s%d was edited or written by a newer release. "+
				"Restore it or use that release", ErrUnreadable, IDPrefix, n)
		}

		log = append(log, g)
	}
}

// Update appends what next returns until it returns nil, and returns the resulting log. Next sees
// the log again after every write, because another process may have taken the entry.
func Update(ctx context.Context, s Store, known Log, next func(Log) (*Generation, error)) (Log, error) {
	log := known
	for {
		var err error
		log, err = Read(ctx, s, log)
		if err != nil {
			return log, err
		}

		g, err := next(log)
		if err != nil || g == nil {
			return log, err
		}

		g.Version = version
		g.At = time.Now().UTC()
		entry, err := json.Marshal(g)
		if err != nil {
			return log, err
		}
		if err := s.CreateManifest(ctx, len(log)+1, entry); err != nil {
			return log, err
		}
	}
}
