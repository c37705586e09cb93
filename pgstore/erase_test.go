package pgstore_test

import (
	"cmp"
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/erasable"
	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/identity"
)

func TestErase_KeepsExpiriesAndUnknownMembers(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	s := pgtest.Store(t, "SELECT", func(o *pgstore.Options) { o.InboxRecordTTL = time.Hour })

	_, err := s.Commit(ctx, worker.Commit{
		Key: identity.Text("a"), DocumentID: "a", Partition: "p", Attempt: "1", Outcome: []byte(`"ERASED"`),
		Route:    map[string]string{"subject": "\x00"},
		Messages: []worker.Sending{{Name: "reply", To: "q", Line: []byte("ERASED")}}, Replay: 2 * time.Hour,
	})
	require.NoError(t, err)
	require.ErrorIs(t, s.Erasable().Erase(ctx, "", "a"), erasable.ErrBlocked)
	require.NoError(t, s.Sent(ctx, worker.Unsent{DocumentID: "a", Replay: 2 * time.Hour}))

	_, err = s.Pool().Exec(ctx, `UPDATE orderworker.inbox SET record = ('{"later":1,' || substr(record::text, 2))::json`)
	require.NoError(t, err)

	read := func(expression string) (text string) {
		const rows = ` FROM orderworker.inbox i JOIN orderworker.outbox o USING (id)`
		require.NoError(t, s.Pool().QueryRow(ctx, "SELECT "+expression+rows).Scan(&text))
		return text
	}
	const times = "(i.written_at, i.expires_at, o.expires_at)::text"
	before := read(times)

	var found []erasable.Holding
	_, err = s.Erasable().Partition(ctx, "p", func(h erasable.Holding) { found = append(found, h) })
	require.NoError(t, err)
	require.Equal(t, []erasable.Holding{
		{DocumentID: "a", Partition: "p", Key: "a", Outcome: true, Replies: true, Unmarked: true},
	}, found)

	record := read("i.record::text")
	require.NoError(t, s.Erasable().Erase(ctx, "another", "a"))
	require.Equal(t, record, read("i.record::text"))

	require.NoError(t, s.Erasable().Erase(ctx, "p", "a"))
	require.Equal(t, before, read(times))
	require.Contains(t, read("i.record::text"), `"later":1`)
	require.Equal(t, "[]", read("o.messages::text"))

	r, err := s.Find(ctx, "", "a")
	require.NoError(t, err)
	require.True(t, r.Erased)
	require.Nil(t, r.Outcome)
	require.NoError(t, s.Erasable().Erase(ctx, "", "expired"))
}

func TestErase_StopsAtItsBudget(t *testing.T) {
	t.Parallel()
	s := pgtest.Store(t, "SELECT")
	_, err := s.Pool().Exec(t.Context(), `INSERT INTO orderworker.archive (id, data, expires_at)
		SELECT n::text, repeat('x', 1 << 20)::bytea, now() + '1 hour' FROM generate_series(1, 5) n`)
	require.NoError(t, err)

	read := func(requests int) (visited int, err error) {
		ctx, cancel := erasable.WithBudget(t.Context(), requests)
		defer cancel()

		_, err = s.Erasable().Archive(ctx, func(string, []byte) { visited++ })
		return visited, cmp.Or(context.Cause(ctx), err)
	}

	visited, err := read(2)
	require.ErrorIs(t, err, erasable.ErrBudget)
	require.Equal(t, 2, visited)

	visited, err = read(5)
	require.NoError(t, err)
	require.Equal(t, 5, visited)
}
