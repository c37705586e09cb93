package pgstore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/orderworker/orderworker/internal/erasable"
)

// Erasable is for the operator commands. It supports erase, and its result is not for other
// callers.
func (s *Store) Erasable() erasable.Store { return eraser{s} }

// eraser implements [erasable.Store]. It reads from the primary, like the rest of the store.
type eraser struct{ store *Store }

// selectHoldings lacks its condition. An outbox always has an inbox row, because pruning keeps
// that. One whose messages are erased has an empty list.
const selectHoldings = `SELECT i.id, i.record, i.version IS NOT NULL, i.released, i.outcome IS NOT NULL,
		substring(i.outcome FOR 64), i.body IS NOT NULL, coalesce(o.messages::text <> '[]', false),
		o.id IS NOT NULL AND o.expires_at IS NULL
	FROM {schema}.inbox i LEFT JOIN {schema}.outbox o ON o.id = i.id WHERE `

// A heldRow is a row of [selectHoldings].
type heldRow struct {
	erasable.Holding

	// erased is the record column after an erasure.
	erased string
}

func scanHeld(row pgx.Row) (heldRow, error) {
	var h heldRow
	var text, outcomeStart []byte
	var claimed, released, hasMessages, unsent bool
	err := row.Scan(&h.DocumentID, &text, &claimed, &released, &h.Outcome, &outcomeStart, &h.Body, &hasMessages, &unsent)
	if err != nil {
		return h, err
	}

	h.Claim = claimed && !released
	h.Released = released
	h.Unsent = hasMessages && unsent
	h.Replies = hasMessages && !unsent

	// A map keeps the members that a later release has added.
	var stored storedRecord
	var members map[string]json.RawMessage
	unreadable := errors.Join(json.Unmarshal(text, &stored), json.Unmarshal(text, &members)) != nil
	h.Key = stored.Key
	h.Partition = cmp.Or(stored.Partition, h.DocumentID)
	if unreadable || stored.Format != recordFormat {
		h.Unknown = fmt.Sprintf("format %d", stored.Format)
		return h, nil
	}

	h.Operation, h.Subject = erasable.Lineage(members)
	if members["steps"] != nil {
		members["steps"], h.StepResults = erasable.Steps(members["steps"])
	}
	if !claimed {
		h.Unmarked = !stored.Erased
		members["erased"] = json.RawMessage("true")
	}
	if !claimed && h.Operation { // only a request has one, and only until its first erasure
		erasable.KeepStatus(members, outcomeStart)
	}

	h.erased = encode(members)
	return h, nil
}

func (e eraser) Key(ctx context.Context, _, documentID string) (found *erasable.Holding, err error) {
	err = e.each(ctx, selectHoldings+`i.id = $1`, []any{documentID}, func(row pgx.Row) error {
		h, err := scanHeld(row)
		found = &h.Holding
		return err
	})
	return found, err
}

// Partition uses the index of [Store.ListRecords] if the schema has it, and also works without.
func (e eraser) Partition(ctx context.Context, partition string, visit func(erasable.Holding)) (bool, error) {
	const condition = `i.id = $1 OR (` + partitionOfRow + ` COLLATE "C" = $2::text AND ` + partitionOfRow + ` IS NOT NULL)`
	args := []any{asText(partition), strings.ReplaceAll(asText(partition), `\u0000`, `\u0001`)}

	return true, e.each(ctx, selectHoldings+condition, args, func(row pgx.Row) error {
		h, err := scanHeld(row)
		if err == nil && h.Partition == partition {
			visit(h.Holding)
		}
		return err
	})
}

// Erase locks the key's rows before it reads them, so neither a claim nor a failed replay can come
// between the check and the change.
func (e eraser) Erase(ctx context.Context, partition, documentID string) error {
	s, blocked := e.store, false

	err := s.call(ctx, func(c conn) error {
		var h heldRow
		var read commitBatch
		read.begin(ctx)
		read.Queue(s.qualify(`SELECT FROM {schema}.inbox WHERE id = $1 FOR NO KEY UPDATE`), documentID)
		read.Queue(s.qualify(`SELECT FROM {schema}.outbox WHERE id = $1 FOR NO KEY UPDATE`), documentID)
		read.Queue(s.qualify(selectHoldings+`i.id = $1 FOR NO KEY UPDATE OF i`), documentID).
			QueryRow(func(row pgx.Row) (err error) {
				h, err = scanHeld(row)
				return err
			})

		err := c.SendBatch(ctx, &read.Batch).Close()

		// A message of another partition can have taken over a released claim.
		foreign := partition != "" && h.Partition != partition && h.Unknown == ""
		blocked = h.Blocked() && !foreign
		if err != nil || blocked || foreign {
			return err
		}

		// The outbox stays until it expires, because its inbox record lasts as long.
		var write pgx.Batch
		write.Queue(s.qualify(`UPDATE {schema}.inbox SET record = $2::json, outcome = NULL, body = NULL WHERE id = $1`),
			documentID, h.erased)
		write.Queue(s.qualify(`UPDATE {schema}.outbox SET messages = '[]', last_error = '' WHERE id = $1`), documentID)
		write.Queue(selectDurably)
		write.Queue("COMMIT")
		return c.SendBatch(ctx, &write).Close()
	})

	switch {
	case errors.Is(err, pgx.ErrNoRows): // it has expired
		return nil
	case err == nil && blocked:
		return erasable.ErrBlocked
	}
	return err
}

func (eraser) Documents(context.Context, string, func(id, documentType string) error) error {
	return erasable.ErrNoDocuments
}

func (e eraser) Journal(ctx context.Context, visit func(json.RawMessage) error) (bool, error) {
	var stopped error
	err := e.each(ctx, `SELECT entry FROM {schema}.journal`, nil, func(row pgx.Row) error {
		var entry []byte
		err := row.Scan(&entry)
		if err == nil && stopped == nil {
			stopped = visit(entry)
		}
		return err
	})
	return true, cmp.Or(err, stopped)
}

func (e eraser) Archive(ctx context.Context, visit func(id string, data []byte)) (bool, error) {
	const statement = `SELECT id, data FROM {schema}.archive WHERE strpos(id, $1) = 0`

	return true, e.each(ctx, statement, []any{erasable.PlacementTag}, func(row pgx.Row) error {
		var id string
		var data []byte
		err := row.Scan(&id, &data)
		if err == nil {
			visit(id, data)
		}
		return err
	})
}

func (e eraser) Remove(ctx context.Context, id string) error {
	_, err := e.store.exec(ctx, `DELETE FROM {schema}.archive WHERE id = $1`, id)
	return err
}

func (eraser) RemovalCharge(int) float64 { return 0 }

// A query streams any number of rows, so a budget counts this many rows or bytes as one request.
const (
	rowsPerRequest  = 100
	bytesPerRequest = 1 << 20
)

// each streams the rows of a query.
func (e eraser) each(ctx context.Context, statement string, args []any, visit func(pgx.Row) error) error {
	if err := erasable.Spend(ctx); err != nil {
		return err
	}

	return e.store.call(ctx, func(c conn) error {
		rows, _ := c.Query(ctx, e.store.qualify(statement), args...) // Err returns the error
		defer rows.Close()

		for read, size := 0, 0; rows.Next(); read++ {
			if read == rowsPerRequest || size >= bytesPerRequest {
				read, size = 0, 0
				if err := erasable.Spend(ctx); err != nil {
					return err
				}
			}
			for _, value := range rows.RawValues() {
				size += len(value)
			}

			if err := visit(rows); err != nil {
				return err
			}
		}
		return rows.Err()
	})
}
