package pgstore_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/worker"
)

func TestPrune_DeletesOnlyWhatNothingDependsOn(t *testing.T) {
	t.Parallel()
	b := newBank(t, func(o *pgstore.Options) { o.InboxRecordTTL = time.Hour })
	b.claim(worker.Intervene, true)

	b.process("sent", booking(nil))
	b.process("rejected", worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
		return worker.Effects{}, worker.Reject("No", errors.New("no"))
	}))
	b.process("claimed", b.charging(booking(loseConnection)))
	b.sent.down.Store(true)
	b.process("unsent", booking(nil))

	deleted, err := b.store.Prune(t.Context())
	require.NoError(t, err)
	require.Zero(t, deleted)

	b.exec(`UPDATE orderworker.inbox SET expires_at = expires_at - interval '61 minutes';
		INSERT INTO orderworker.archive (id, data, expires_at) SELECT n, '', now() - interval '1 second'
		FROM generate_series(1, 2500) n`)

	deleted, err = b.store.Prune(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, 2502, deleted)
	require.Equal(t, 2, b.number(`SELECT count(*) FROM orderworker.inbox WHERE id IN ('claimed', 'unsent')`))
}

func TestInboxRecordTTL_GivesReusedKeyNewMessageIDs(t *testing.T) {
	t.Parallel()
	b := newBank(t, func(o *pgstore.Options) { o.InboxRecordTTL = time.Hour })

	first := b.process("m", booking(nil))
	b.exec(`DELETE FROM orderworker.inbox`)
	second := b.process("m", booking(nil))

	require.Equal(t, worker.Created, second.Judgement)
	require.NotEqual(t, first.Commit.Messages[0].MessageID, second.Commit.Messages[0].MessageID)
}
