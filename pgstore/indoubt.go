package pgstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"

	"github.com/jackc/pgx/v5"

	"github.com/orderworker/orderworker/internal/indoubt"
	"github.com/orderworker/orderworker/worker"
)

const (
	// inDoubtVersion is the schema version that adds the index inbox_in_doubt.
	inDoubtVersion = 4
	// maxUnindexedRows is the size up to which an inbox is searched without it.
	maxUnindexedRows = 10_000

	// rowInDoubt is the condition of that index. With LIKE, most rows need no parsing.
	rowInDoubt = `(version IS NULL AND record::text LIKE '%"steps"%'
		AND jsonb_path_exists(replace(record::text, E'\\u0000', E'\\u0001')::jsonb,
			'$.steps[*] ? (@.name != "" && !exists(@.result))'))`

	selectInDoubt = `SELECT ` + listColumns + ` FROM {schema}.inbox WHERE ` + rowInDoubt + `
		ORDER BY written_at LIMIT $1`

	// selectTooLarge reports whether a scan without the index would read too much.
	selectTooLarge = `SELECT (` + selectVersion + `) < $1 AND EXISTS (SELECT FROM {schema}.inbox OFFSET $2)`
)

// CommitsInDoubt is for the operator commands. It supports claims list and claims resolve, and its
// result is not for other callers.
func (s *Store) CommitsInDoubt() indoubt.Store { return commitsInDoubt{s} }

// commitsInDoubt implements [indoubt.Store].
type commitsInDoubt struct{ store *Store }

func (d commitsInDoubt) Scan(ctx context.Context) iter.Seq2[worker.Record, error] {
	return yieldRecords(func() (found []worker.Record, err error) {
		s, tooLarge := d.store, false
		err = s.call(ctx, func(c conn) error {
			err := c.QueryRow(ctx, s.qualify(selectTooLarge), inDoubtVersion, maxUnindexedRows).Scan(&tooLarge)
			if err == nil && !tooLarge {
				found, err = s.readOldest(ctx, c, selectInDoubt)
			}
			return err
		})

		switch {
		case err != nil:
		case tooLarge:
			err = fmt.Errorf("%w: schema %s needs version %d to find them in a large inbox. %s",
				indoubt.ErrUnindexed, s.opts.Schema, inDoubtVersion, fixMigrate)
		case len(found) == maxClaims:
			err = fmt.Errorf("pgstore: only the oldest %d commits with a call in doubt were read", maxClaims)
		}
		return found, err
	}, indoubt.Is)
}

// Resolve locks the row before it reads it, so it waits for another finding or an erasure.
func (d commitsInDoubt) Resolve(ctx context.Context, r worker.Record, f indoubt.Finding) error {
	s := d.store

	var applyErr error
	err := s.call(ctx, func(c conn) error {
		var current *worker.Record
		var members map[string]json.RawMessage // a map keeps the members that a later release has added

		var read commitBatch
		read.begin(ctx)
		read.Queue(s.qualify(`SELECT record FROM {schema}.inbox WHERE id = $1 FOR NO KEY UPDATE`), r.DocumentID).
			QueryRow(func(row pgx.Row) error { return row.Scan(&members) })
		read.Queue(s.qualify(selectRecord), r.DocumentID).QueryRow(func(row pgx.Row) (err error) {
			current, err = scanRecord(r.DocumentID, row)
			return err
		})
		if err := c.SendBatch(ctx, &read.Batch).Close(); err != nil {
			return err
		}

		members["steps"], applyErr = f.Apply(r, *current, members["steps"])

		var write pgx.Batch
		if applyErr == nil {
			write.Queue(s.qualify(`UPDATE {schema}.inbox SET record = $2::json WHERE id = $1`),
				r.DocumentID, encode(members))
			write.Queue(selectDurably)
		}
		write.Queue("COMMIT")
		return c.SendBatch(ctx, &write).Close()
	})

	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return indoubt.ErrChanged
	case err != nil:
		return err
	}
	return applyErr
}
