package pgstore_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
)

func TestReport_NamesTheErrorThatAbortedTheTransaction(t *testing.T) {
	t.Parallel()
	const tolerated = `SELECT FROM missing`
	b := newBank(t)

	for name, h := range map[string]worker.Handler{
		"pgx": booking(func(ctx context.Context, tx pgx.Tx) error {
			_ = running(tolerated)(ctx, tx)
			return running(credit)(ctx, tx)
		}),
		"as text": sqlBooking(func(_ context.Context, db *sql.DB) error {
			db.Exec(tolerated)
			return errors.New(transact(db, credit).Error())
		}),
		"rolled back": sqlBooking(func(ctx context.Context, db *sql.DB) error {
			tx := begin(ctx, db, tolerated)
			defer tx.Rollback()

			_, err := tx.Exec(credit)
			return err
		}),
		"committed": sqlBooking(func(ctx context.Context, db *sql.DB) error {
			return begin(ctx, db, tolerated).Commit()
		}),
	} {
		r := b.process("m", h)
		require.Equal(t, worker.CauseHandlerError, r.Cause, name)
		require.Contains(t, r.Detail, `relation "missing" does not exist`, name)
	}
}

func TestReport_NamesTheServicesClosedPool(t *testing.T) {
	t.Parallel()
	b := newBank(t)

	db, err := sql.Open("pgx", b.url)
	require.NoError(t, err)
	db.Close()

	pool, err := pgxpool.New(t.Context(), b.url)
	require.NoError(t, err)
	pool.Close()

	for name, h := range map[string]worker.Handler{
		"database/sql": sqlBooking(func(context.Context, *sql.DB) error { return transact(db, credit) }),
		"pgx":          booking(func(ctx context.Context, _ pgx.Tx) error { return pool.Ping(ctx) }),
	} {
		r := b.process("m", h)
		require.Equal(t, worker.CauseHandlerError, r.Cause, name)
		require.Contains(t, r.Detail, "the service's own pool", name)
	}
}
