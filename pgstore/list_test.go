package pgstore_test

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/identity"
)

// commitIn commits a key whose routed type has a NUL, on which the JSON operators fail.
func (b *bank) commitIn(partition string, key identity.Key) {
	b.Helper()
	o, err := b.store.Commit(b.Context(), worker.Commit{
		Key: key, DocumentID: key.DocumentID(), Partition: partition, Attempt: rand.Text(), Outcome: []byte(`{}`),
		Route: map[string]string{"subject": "a\x00"},
	})
	require.NoError(b, err)
	require.True(b, o.Created)
}

// listed returns the IDs on all pages of a query.
func (b *bank) listed(q worker.RecordQuery) (ids []string) {
	b.Helper()
	for {
		page, err := b.store.ListRecords(b.Context(), q)
		require.NoError(b, err)
		require.LessOrEqual(b, len(page.Records), q.PageSize())

		for _, r := range page.Records {
			require.Equal(b, q.Partition, r.Partition)
			ids = append(ids, r.DocumentID)
		}
		if page.Next == "" {
			return ids
		}
		q.After = page.Next
	}
}

func TestListRecords_PagesOnePartitionInOrder(t *testing.T) {
	t.Parallel()
	b := newBank(t)

	want := []string{"z", "p", "m", "b", "a"} // the key p is in the partition of its own name
	for _, key := range want {
		b.commitIn("p", identity.Text(key))
		b.commitIn("other", identity.Text(key+"-other"))
	}

	for _, limit := range []int{0, 1, 2, 5} {
		require.Equal(t, want, b.listed(worker.RecordQuery{Partition: "p", Limit: limit}))

		newest := b.listed(worker.RecordQuery{Partition: "p", Limit: limit, NewestFirst: true})
		slices.Reverse(newest)
		require.Equal(t, want, newest)
	}

	b.exec(`UPDATE orderworker.inbox SET written_at = now()`)
	require.ElementsMatch(t, want, b.listed(worker.RecordQuery{Partition: "p", Limit: 2}), "with equal times")
	require.Empty(t, b.listed(worker.RecordQuery{Partition: "z"}), "a key is not a partition")

	for _, after := range []string{"x", "1.", "-1.a", "1.\x00", "9223372036854775807.a"} {
		_, err := b.store.ListRecords(t.Context(), worker.RecordQuery{Partition: "p", After: after})
		require.ErrorContains(t, err, "not one that a listing returned")
	}
}

func TestListRecords_KeepsOddPartitionsApart(t *testing.T) {
	t.Parallel()
	b := newBank(t)

	partitions := []string{`["contoso",42]`, `\u0000`, `\u0001`, `'<é>"`, strings.Repeat("é", 1024)}
	for i, partition := range partitions {
		b.commitIn(partition, identity.Text(fmt.Sprint(i)))
	}

	for i, partition := range partitions {
		require.Equal(t, []string{fmt.Sprint(i)}, b.listed(worker.RecordQuery{Partition: partition}))
	}
	require.Empty(t, b.listed(worker.RecordQuery{Partition: "\x00\xff"}))
}

func TestEventSources_SkipsFromSourceToSource(t *testing.T) {
	t.Parallel()
	b := newBank(t)

	want := []string{"request:web", "request:web-2", "request:web.eu", "https://shop/é"}
	for _, source := range want {
		for _, id := range []string{"1", "2.3"} {
			b.commitIn("", identity.Key{Kind: identity.CloudEvent, Source: source, Value: id})
		}
	}
	b.commitIn("", identity.Key{Consumer: "billing", Kind: identity.CloudEvent, Source: "own", Value: "1"})

	sources, err := b.store.EventSources(t.Context(), "", 10)
	require.NoError(t, err)
	require.ElementsMatch(t, want, sources)

	sources, err = b.store.EventSources(t.Context(), "", 2)
	require.NoError(t, err)
	require.Len(t, sources, 2)

	sources, err = b.store.EventSources(t.Context(), "billing", 10)
	require.NoError(t, err)
	require.Equal(t, []string{"own"}, sources)
}

// bankAtFirstVersion returns a bank with a large inbox and without the index on partitions.
func bankAtFirstVersion(t *testing.T) *bank {
	t.Helper()
	b := newBank(t)
	b.exec(`DROP INDEX orderworker.inbox_partition; DELETE FROM orderworker.migration WHERE version > 1;
		INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, released, record)
		SELECT n, '', n, now(), false, format('{"format":1,"partition":"%s"}', n % 2)::json
		FROM generate_series(1, 10001) AS n`)
	b.commitIn("p", identity.Text("early"))
	return b
}

func TestMigrate_IndexesALargeInboxWithoutBlockingCommits(t *testing.T) {
	t.Parallel()
	b := bankAtFirstVersion(t)

	require.NoError(t, b.store.Ready(t.Context()), "a worker does not need the index")
	_, err := b.store.ListRecords(t.Context(), worker.RecordQuery{Partition: "p"})
	require.ErrorContains(t, err, "migrate")

	sql, err := pgstore.MigrationSQL("", 1)
	require.NoError(t, err)
	_, err = b.store.Pool().Exec(t.Context(), sql)
	require.ErrorContains(t, err, "would block commits")

	// A handler's open transaction holds the build up.
	tx, err := b.store.Pool().Begin(t.Context())
	require.NoError(t, err)
	defer tx.Rollback(t.Context())
	_, err = tx.Exec(t.Context(), `UPDATE orderworker.inbox SET released = false WHERE id = '1'`)
	require.NoError(t, err)

	var all sync.WaitGroup
	for range 3 {
		store := b.open(b.url, func(o *pgstore.Options) { o.MaxConns = 2 })
		all.Go(func() {
			_, _, err := store.Migrate(t.Context())
			assert.NoError(t, err)
		})
	}

	require.Eventually(t, func() bool {
		return b.number(`SELECT count(*) FROM pg_class WHERE relname = 'inbox_partition'`) == 1
	}, patience, poll)
	b.commitIn("p", identity.Text("during"))
	require.NoError(t, tx.Commit(t.Context()))
	all.Wait()

	require.Equal(t, []string{"early", "during"}, b.listed(worker.RecordQuery{Partition: "p"}))
}

func TestMigrate_ReplacesTheIndexOfAnInterruptedBuild(t *testing.T) {
	t.Parallel()
	b := bankAtFirstVersion(t)

	_, err := b.store.Pool().Exec(t.Context(),
		`CREATE UNIQUE INDEX CONCURRENTLY inbox_partition ON orderworker.inbox (consumer)`)
	require.Error(t, err)

	from, _, err := b.store.Migrate(t.Context())
	require.NoError(t, err)
	require.Equal(t, 1, from)

	b.exec(`ANALYZE orderworker.inbox`)
	for _, statement := range pgstore.ListStatements {
		var plan string
		err := b.store.Pool().QueryRow(t.Context(),
			"EXPLAIN (FORMAT JSON) "+strings.ReplaceAll(statement, "{schema}", "orderworker"),
			"p", "p", "2000-01-01", "", 50).Scan(&plan)
		require.NoError(t, err)
		require.Contains(t, plan, "inbox_partition")
		require.NotContains(t, plan, "Seq Scan")
	}
}
