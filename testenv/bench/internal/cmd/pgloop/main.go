// Command pgloop runs the benchmark's baseline on PostgreSQL. It is a separate program so that the
// driver does not count towards the memory of the baseline on Cosmos DB.
package main

import (
	"context"
	"encoding/json"
	"os"
	"strconv"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/orderworker/orderworker/testenv/bench/internal/loop"
)

const (
	insertRecord = `INSERT INTO inbox (consumer, message_id, hash) VALUES ($1, $2, $3)`
	insertOrder  = `INSERT INTO orders VALUES ($1, $2)`
)

func main() { loop.Main(open) }

func open(l *loop.Loop) (loop.Handler, error) {
	config, err := pgxpool.ParseConfig(os.Getenv("POSTGRES_URL"))
	if err != nil {
		return nil, err
	}
	connections, err := strconv.ParseInt(os.Getenv("POSTGRES_MAX_CONNECTIONS"), 10, 32)
	if err != nil {
		return nil, err
	}
	config.MaxConns = int32(connections)

	pool, err := pgxpool.NewWithConfig(context.Background(), config)
	if err != nil {
		return nil, err
	}

	return func(ctx context.Context, m *azservicebus.ReceivedMessage) (func() error, error) {
		var order struct{ Note string }
		if err := json.Unmarshal(m.Body, &order); err != nil {
			return nil, err
		}

		// A batch is one transaction and one round trip. A duplicate would fail its first insert.
		if l.Handler == "pg-queue" {
			var b pgx.Batch
			b.Queue(insertRecord, l.Source, m.MessageID, loop.Hash(m))
			b.Queue(insertOrder, m.MessageID, order.Note)
			return nil, pool.SendBatch(ctx, &b).Close()
		}

		return nil, pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
			tag, err := tx.Exec(ctx, insertRecord+` ON CONFLICT DO NOTHING`, l.Source, m.MessageID, loop.Hash(m))
			if err == nil && tag.RowsAffected() > 0 {
				_, err = tx.Exec(ctx, insertOrder, m.MessageID, order.Note)
			}
			return err
		})
	}, nil
}
