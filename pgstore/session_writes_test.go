package pgstore_test

import (
	"context"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/worker"
)

func TestCommitter_RejectionThatRollsBackAWriteLeavesItsCallUncommitted(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	b.claim(worker.Intervene, true)
	committer, err := worker.NewCommitter(b.config, b.store)
	require.NoError(t, err)

	const refund = `INSERT INTO entries VALUES ('refund', 1)`
	for key, c := range map[string]struct {
		executed, queued string
		uncommitted      bool
	}{
		"reads":           {executed: `SELECT FROM entries`},
		"locks":           {executed: `SELECT FROM entries FOR UPDATE`},
		"writes":          {executed: refund, uncommitted: true},
		"writes in query": {executed: `WITH r AS (` + refund + ` RETURNING 1) SELECT FROM r`, uncommitted: true},
		"queues":          {executed: `SELECT`, queued: refund, uncommitted: true},
	} {
		h := pgstore.Handler(func(ctx context.Context, tx pgx.Tx, m worker.Message, _ deposit) (worker.Effects, error) {
			require.NoError(t, b.charge(ctx, m))
			_, _, err := worker.OnceResult[int64](ctx, m, "charge")
			require.NoError(t, err)

			_, err = tx.Exec(ctx, c.executed)
			require.NoError(t, err)
			if c.queued != "" {
				require.NoError(t, pgstore.Queue(ctx, m, c.queued))
			}
			return worker.Effects{}, worker.Reject("Cancelled", errors.New("the order is cancelled"))
		})

		request := worker.Request{Caller: "web", Key: key, Operation: "POST /deposits", Body: []byte(`{"cents":1}`)}
		_, err := committer.Commit(t.Context(), request, h)
		require.ErrorAs(t, err, new(*worker.RejectError), key)
		require.Equal(t, c.uncommitted, errors.Is(err, worker.ErrUncommittedCall), key)
	}
}
