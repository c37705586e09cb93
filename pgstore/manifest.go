package pgstore

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
)

// ReadManifest implements [worker.ManifestStore].
func (s *Store) ReadManifest(ctx context.Context, n int) (entry []byte, err error) {
	err = s.call(ctx, func(c conn) error {
		return c.QueryRow(ctx, s.qualify(`SELECT entry FROM {schema}.manifest WHERE number = $1`), n).Scan(&entry)
	})
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, nil
	}
	return entry, err
}

// CreateManifest implements [worker.ManifestStore].
func (s *Store) CreateManifest(ctx context.Context, n int, entry []byte) error {
	_, err := s.exec(ctx, `INSERT INTO {schema}.manifest (number, entry) VALUES ($1, $2::json) ON CONFLICT DO NOTHING`,
		n, string(entry))
	return err
}

// Location implements [worker.ManifestStore]. It returns host/database/schema.
func (s *Store) Location() string { return s.location }

// InboxRecords implements [worker.ManifestStore]. It returns true.
func (s *Store) InboxRecords() bool { return true }
