package pgstore_test

import (
	"crypto/rand"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/indoubt"
	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/identity"
)

func (b *bank) commitSteps(key string, steps ...worker.Step) worker.Record {
	b.Helper()
	_, err := b.store.Commit(b.Context(), worker.Commit{
		Key: identity.Text(key), DocumentID: key, Attempt: rand.Text(), Outcome: []byte(`{}`), Steps: steps,
		Route: map[string]string{"name": "a\x00"},
	})
	require.NoError(b, err)

	r, err := b.store.Find(b.Context(), "", key)
	require.NoError(b, err)
	return r
}

func (b *bank) inDoubt() (ids []string, err error) {
	for r, err := range b.store.CommitsInDoubt().Scan(b.Context()) {
		if err != nil {
			return ids, err
		}
		ids = append(ids, r.DocumentID)
	}
	return ids, nil
}

func TestCommitsInDoubt_OnlyALargeInboxNeedsTheIndex(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	b.exec(`DROP INDEX orderworker.inbox_in_doubt; DELETE FROM orderworker.migration WHERE version > 3`)

	paid, mail := worker.Step{Name: "charge", Result: []byte("1")}, worker.Step{Name: "mail\x00"}
	b.commitSteps("done", paid)
	b.commitSteps("unnamed", paid, worker.Step{})
	b.commitSteps("first", mail, paid)
	b.commitSteps("second", paid, mail)

	requireListed := func() {
		ids, err := b.inDoubt()
		require.NoError(t, err)
		require.Equal(t, []string{"first", "second"}, ids)
	}
	requireListed()

	b.exec(`INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, released, record)
		SELECT n, '', n, now(), false, '{"format":1}' FROM generate_series(1, 10000) AS n`)
	_, err := b.inDoubt()
	require.ErrorIs(t, err, indoubt.ErrUnindexed)
	require.ErrorContains(t, err, "migrate")

	_, _, err = b.store.Migrate(t.Context())
	require.NoError(t, err)
	requireListed()

	var plan string
	explain := "EXPLAIN (FORMAT JSON) " + strings.ReplaceAll(pgstore.SelectInDoubt, "{schema}", "orderworker")
	b.exec(`ANALYZE orderworker.inbox`)
	require.NoError(t, b.store.Pool().QueryRow(t.Context(), explain, 10_000).Scan(&plan))
	require.Contains(t, plan, "inbox_in_doubt")
}

func TestCommitsInDoubt_RecordIsPrunedOnlyAfterTheLastFinding(t *testing.T) {
	t.Parallel()
	b := newBank(t, func(o *pgstore.Options) { o.InboxRecordTTL = time.Hour })
	seen := b.commitSteps("k", worker.Step{Name: "charge"}, worker.Step{Name: "mail"})
	b.exec(`UPDATE orderworker.inbox SET expires_at = now() - interval '1 day'`)

	for _, step := range []string{"mail", "charge"} {
		deleted, err := b.store.Prune(t.Context())
		require.NoError(t, err)
		require.Zero(t, deleted)
		require.NoError(t, b.store.CommitsInDoubt().Resolve(t.Context(), seen, indoubt.Finding{Step: step}))
	}

	_, err := b.store.Prune(t.Context())
	require.NoError(t, err)
	require.Zero(t, b.number(`SELECT count(*) FROM orderworker.inbox`))

	finding := indoubt.Finding{Step: "mail"}
	require.ErrorIs(t, b.store.CommitsInDoubt().Resolve(t.Context(), seen, finding), indoubt.ErrChanged)

	b.commitSteps("k", worker.Step{Name: "mail"})
	require.ErrorIs(t, b.store.CommitsInDoubt().Resolve(t.Context(), seen, finding), indoubt.ErrChanged,
		"the key's new call is another one")
}

func TestCommitsInDoubt_EachStepTakesOneOfConcurrentFindings(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	seen := b.commitSteps("k", worker.Step{Name: "a"}, worker.Step{Name: "b"})

	var stored atomic.Int64
	var all sync.WaitGroup
	for _, step := range []string{"a", "a", "b", "b"} {
		all.Go(func() {
			err := b.store.CommitsInDoubt().Resolve(t.Context(), seen, indoubt.Finding{Step: step, Result: []byte("1")})
			if err == nil {
				stored.Add(1)
			} else {
				assert.ErrorIs(t, err, indoubt.ErrChanged)
			}
		})
	}
	all.Wait()
	require.EqualValues(t, 2, stored.Load())

	want := seen
	want.Steps = []worker.Step{
		{Name: "a", Result: []byte("1"), Supplied: true},
		{Name: "b", Result: []byte("1"), Supplied: true},
	}
	got, err := b.store.Find(t.Context(), "", "k")
	require.NoError(t, err)
	require.Equal(t, want, got, "only the steps change")
}
