package pgstore_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/testenv/postgres"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/storetest"
)

const (
	contractTable = `CREATE TABLE counters (name text PRIMARY KEY, n integer NOT NULL)`
	contractRead  = `SELECT coalesce(max(n), 0) FROM counters WHERE name = $1`
)

var contractWork = storetest.TxOptions{
	Increment: func(ctx context.Context, m worker.Message, counter string) error {
		tx, err := pgstore.Tx(ctx, m)
		if err != nil {
			return err
		}

		var n int
		if err := tx.QueryRow(ctx, contractRead, counter).Scan(&n); err != nil {
			return err
		}
		_, err = tx.Exec(ctx, `INSERT INTO counters VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET n = $2`, counter, n+1)
		return err
	},
	Queue: func(ctx context.Context, m worker.Message, counter string) error {
		return pgstore.Queue(ctx, m,
			`INSERT INTO counters VALUES ($1, 1) ON CONFLICT (name) DO UPDATE SET n = counters.n + 1`, counter)
	},
	Count: func(ctx context.Context, s worker.Store, counter string) (n int, err error) {
		err = s.(*pgstore.Store).Pool().QueryRow(ctx, contractRead, counter).Scan(&n)
		return n, err
	},
}

// runContract runs every test on one store, since their keys differ.
func runContract(t *testing.T, store *pgstore.Store) {
	storetest.Run(t, func(*testing.T) worker.Store { return store }, storetest.Options{
		WithoutDocuments: true,
		TTL:              true,
		ClaimFlags:       true,
		NestedSteps:      true,
		Manifest:         true,
		Tx:               &contractWork,
		RealTime:         !testing.Short(),
		Concurrent:       true,
	})
}

func TestStore_Contract(t *testing.T) {
	t.Parallel()
	runContract(t, pgtest.Store(t, contractTable, func(o *pgstore.Options) { o.KeepBodies = true }))
}

func TestStore_ContractThroughPgBouncer(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a server and PgBouncer")
	}
	t.Parallel()

	server := postgres.StartForTest(t, postgres.Options{})
	url := postgres.Via(server.URL(), server.PgBouncerForTest(t).Addr())
	store, err := pgstore.Open(t.Context(), pgstore.Options{URL: pgstore.URL(url)})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })

	_, _, err = store.Migrate(t.Context())
	require.NoError(t, err)
	_, err = store.Pool().Exec(t.Context(), contractTable)
	require.NoError(t, err)

	runContract(t, store)
}
