package pgstore

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/internal/simtime"
)

const (
	pruneEvery   = time.Minute
	pruneTimeout = 30 * time.Second
	// pruneBatch keeps each transaction, and the time for which it holds locks, short.
	pruneBatch = 1000
)

// pruneStatements each delete a batch of expired rows. Replicas skip each other's rows. An inbox
// record stays while it has an outbox, whose messages a repeat would otherwise commit again, and
// while a step is in doubt, so that it is listed until an operator resolves it.
var pruneStatements = []string{
	`DELETE FROM {schema}.outbox WHERE id = ANY (ARRAY(
		SELECT id FROM {schema}.outbox WHERE expires_at < now() ORDER BY expires_at LIMIT $1 FOR UPDATE SKIP LOCKED))`,
	`DELETE FROM {schema}.inbox WHERE id = ANY (ARRAY(
		SELECT id FROM {schema}.inbox
		WHERE expires_at < now() AND NOT EXISTS (SELECT FROM {schema}.outbox WHERE outbox.id = inbox.id)
			AND NOT ` + rowInDoubt + `
		ORDER BY expires_at LIMIT $1 FOR UPDATE SKIP LOCKED))`,
	`DELETE FROM {schema}.archive WHERE id = ANY (ARRAY(
		SELECT id FROM {schema}.archive WHERE expires_at < now() ORDER BY expires_at LIMIT $1 FOR UPDATE SKIP LOCKED))`,
}

// Prune deletes the expired inbox records, replies and archived dead letters, in small batches, and
// returns their number. It keeps claims, and records with unsent messages or a step in doubt. An
// open store calls it about once a minute.
func (s *Store) Prune(ctx context.Context) (deleted int64, err error) {
	batch := func(statement string) (int64, error) {
		ctx, cancel := context.WithTimeout(ctx, pruneTimeout)
		defer cancel()
		return s.exec(ctx, statement, pruneBatch)
	}

	for _, statement := range pruneStatements {
		for rows := int64(pruneBatch); rows == pruneBatch; deleted += rows {
			if rows, err = batch(statement); err != nil {
				return deleted, err
			}
		}
	}
	return deleted, nil
}

// keepPruning prunes until ctx ends. It warns when pruning begins to fail.
func (s *Store) keepPruning(ctx context.Context) {
	if simtime.In(ctx) {
		return // rows expire by the server's clock, and a simulated month would cost 130,000 statements
	}

	for failing := false; backoff.Sleep(ctx, pruneEvery/2+rand.N(pruneEvery)); {
		_, err := s.Prune(ctx)
		if err != nil && !failing && ctx.Err() == nil {
			s.opts.Logger.LogAttrs(ctx, slog.LevelWarn, "expired rows could not be deleted",
				slog.String("error", err.Error()))
		}
		failing = err != nil
	}
}
