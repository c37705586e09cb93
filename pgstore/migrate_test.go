package pgstore_test

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/worker"
)

// emptyBank returns a bank whose database has no tables.
func emptyBank(t *testing.T, adjust ...func(*pgstore.Options)) *bank {
	t.Helper()
	b := &bank{T: t, url: pgtest.URL(t)}
	b.store = b.open(b.url, adjust...)
	return b
}

func TestMigrate_ConcurrentCallsApplyEachVersionOnce(t *testing.T) {
	t.Parallel()
	b := emptyBank(t)
	require.ErrorContains(t, b.store.Ready(t.Context()), "migrate")
	require.Equal(t, worker.CauseMisconfigured, b.process("m", booking(nil)).Cause)

	var fromScratch atomic.Int64
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			from, to, err := b.store.Migrate(t.Context())
			assert.NoError(t, err)
			assert.Positive(t, to)
			if from == 0 {
				fromScratch.Add(1)
			}
		})
	}
	all.Wait()

	require.EqualValues(t, 1, fromScratch.Load())
	require.NoError(t, b.store.Ready(t.Context()))
}

func TestMigrationSQL_EqualsMigrate(t *testing.T) {
	t.Parallel()
	b := emptyBank(t, func(o *pgstore.Options) { o.Schema = "user" })

	sql, err := pgstore.MigrationSQL("user", 0)
	require.NoError(t, err)
	b.exec(sql)
	require.NoError(t, b.store.Ready(t.Context()))

	from, to, err := b.store.Migrate(t.Context())
	require.NoError(t, err)
	require.Equal(t, to, from)

	sql, err = pgstore.MigrationSQL("user", to)
	require.NoError(t, err)
	require.Empty(t, sql)

	_, err = pgstore.MigrationSQL("user", to+1)
	require.ErrorContains(t, err, "no schema version")
	_, err = pgstore.MigrationSQL(`x"; DROP`, 0)
	require.ErrorContains(t, err, "lower-case letters")
}

func TestMigrate_LeavesForeignTablesAlone(t *testing.T) {
	t.Parallel()
	b := emptyBank(t, func(o *pgstore.Options) { o.Schema = "public" })
	b.exec(`CREATE TABLE outbox (id integer)`)

	_, _, err := b.store.Migrate(t.Context())
	require.ErrorContains(t, err, "a schema of its own")
	require.Equal(t, 1, b.number(`SELECT count(*) FROM pg_tables WHERE schemaname = 'public'`))
}

func TestStore_AcceptsNewerSchemaButNotNewerRecord(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	require.Equal(t, worker.Created, b.process("m", booking(nil)).Judgement)

	b.exec(`INSERT INTO orderworker.migration (version) VALUES (1000);
		ALTER TABLE orderworker.inbox ADD extra text; ALTER TABLE orderworker.manifest ADD extra text;
		UPDATE orderworker.inbox SET record = '{"format":2}'`)

	require.NoError(t, b.store.Ready(t.Context()))
	require.NoError(t, b.store.CreateManifest(t.Context(), 1, []byte(`{}`)))
	require.Equal(t, worker.Created, b.process("new", booking(nil)).Judgement)
	require.Equal(t, worker.UnknownRecord, b.process("m", booking(nil)).Judgement)
}
