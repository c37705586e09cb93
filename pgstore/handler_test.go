package pgstore_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
	"github.com/orderworker/orderworker/worker/storetest"
)

// A copy sends the outgoing message again if the first send takes two seconds, as it can on a busy
// machine. TestOutbox_DuplicatesLeaveYoungOutboxToOwner counts the sends, in simulated time.
func TestHandler_CopiesCommitOnceAndSendOneMessageID(t *testing.T) {
	t.Parallel()

	allForms(t, func(t *testing.T, h worker.Handler) {
		b := newBank(t)
		for _, r := range b.concurrently(20, func(int) string { return "m" }, h) {
			require.True(t, r.Committed(), r.Detail)
		}

		conflict := b.pipelineOn(b.store, h).Process(t.Context(), message("m", `{"cents":11}`))
		require.Equal(t, reason.ContentConflict, conflict.Reason)

		b.requireStored(1)
		require.Equal(t, 1, b.sent.distinct())
		require.Zero(t, b.number(`SELECT count(*) FROM orderworker.outbox`))
	})
}

func TestHandler_IsNotReachedByDuplicates(t *testing.T) {
	t.Parallel()
	b := newBank(t)

	var runs atomic.Int64
	b.concurrently(20, func(int) string { return "m" }, booking(func(context.Context, pgx.Tx) error {
		runs.Add(1)
		return nil
	}))
	require.EqualValues(t, 1, runs.Load())
}

func TestHandler_KeyFromAnotherPartitionIsConflict(t *testing.T) {
	t.Parallel()

	allForms(t, func(t *testing.T, h worker.Handler) {
		b := newBank(t)
		b.partitionByAccount()
		require.Equal(t, worker.Created, b.process("m", h).Judgement)

		other := message("m", `{"cents":10}`)
		other.ApplicationProperties["account"] = "b"
		r := b.pipelineOn(b.store, h).Process(t.Context(), other)
		require.Equal(t, reason.ContentConflict, r.Reason)
		require.Contains(t, r.Detail, "unique across partitions")
	})
}

// increment reads a balance and writes it back, which loses updates without a lock.
func increment(ctx context.Context, tx pgx.Tx) error {
	var cents int
	if err := tx.QueryRow(ctx, `SELECT cents FROM accounts WHERE id = 'a'`).Scan(&cents); err != nil {
		return err
	}

	_, err := tx.Exec(ctx, `UPDATE accounts SET cents = $1 WHERE id = 'a'`, cents+1)
	return err
}

func TestPartition_SerializesHandlersAcrossReplicas(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	b.partitionByAccount()

	for _, r := range b.concurrently(60, strconv.Itoa, booking(increment)) {
		require.Equal(t, worker.Created, r.Judgement, r.Detail)
		require.Equal(t, 1, r.HandlerRuns)
	}
	require.Equal(t, 60, b.number(`SELECT cents FROM accounts WHERE id = 'a'`))
}

func TestIsolation_RerunsAfterSerializationFailure(t *testing.T) {
	t.Parallel()
	b := newBank(t, func(o *pgstore.Options) { o.Isolation = pgx.RepeatableRead })

	raced := false
	r := b.process("m", booking(func(ctx context.Context, tx pgx.Tx) error {
		if !raced {
			raced = true
			b.exec(`UPDATE accounts SET cents = 100`)
		}
		return worker.Reject("Swallowed", increment(ctx, tx))
	}))

	require.Equal(t, worker.Created, r.Judgement, r.Detail)
	require.Equal(t, 2, r.HandlerRuns)
	require.Equal(t, 101, b.number(`SELECT cents FROM accounts WHERE id = 'a'`))
}

func TestHandler_ResultFollowsStateOfTransaction(t *testing.T) {
	t.Parallel()

	const (
		violation = `INSERT INTO entries VALUES ('x', -1)`
		terminate = `SELECT pg_terminate_backend(pg_backend_pid())`
	)
	type answer func(error) (worker.Effects, error)
	var (
		passOn  answer = func(err error) (worker.Effects, error) { return worker.Effects{}, err }
		swallow answer = func(error) (worker.Effects, error) { return announce(), nil }
		reject  answer = func(error) (worker.Effects, error) { return worker.Effects{}, worker.Reject("No", errors.New("no")) }
		ignore  answer = func(error) (worker.Effects, error) { return worker.Ignore("Known"), nil }
	)

	b := newBank(t)
	for i, tt := range []struct {
		sql    string
		answer answer
		want   worker.Cause
	}{
		{`SELECT 1`, reject, worker.CauseRejected},
		{`SELECT 1`, ignore, worker.CauseIgnored},
		{violation, passOn, worker.CauseHandlerError},
		{violation, swallow, worker.CauseHandlerError},
		{violation, reject, worker.CauseRejected},
		{violation, ignore, worker.CauseIgnored},
		{`SELECT FROM missing`, reject, worker.CauseHandlerError},
		{`SELECT FROM missing`, ignore, worker.CauseHandlerError},
		{terminate, swallow, worker.CauseUnavailable},
		{terminate, reject, worker.CauseUnavailable},
		{terminate, ignore, worker.CauseUnavailable},
		{`DO $$ BEGIN RAISE disk_full; END $$`, ignore, worker.CauseUnavailable},
		{`DO $$ BEGIN RAISE deadlock_detected; END $$`, reject, worker.CauseStateMoved},
		{`SELECT 1 / 0`, passOn, worker.CauseUnstorable},
		{`INSERT INTO owners VALUES ('missing')`, passOn, worker.CauseUncertain},
		{`COMMIT`, swallow, worker.CauseInvalidEffects},
		{`COMMIT AND CHAIN`, swallow, worker.CauseInvalidEffects},
		{`ROLLBACK`, swallow, worker.CauseInvalidEffects},
		{`ROLLBACK AND CHAIN`, swallow, worker.CauseInvalidEffects},
	} {
		r := b.process(strconv.Itoa(i), pgstore.Handler(
			func(ctx context.Context, tx pgx.Tx, m worker.Message, d deposit) (worker.Effects, error) {
				_, _ = tx.Exec(ctx, insertEntry, m.MessageID, d.Cents)
				_, err := tx.Exec(ctx, tt.sql)
				_, _ = tx.Exec(ctx, insertEntry, m.MessageID, d.Cents)
				return tt.answer(err)
			}))

		require.Equal(t, tt.want, r.Cause, "case %d, %s: %s %v", i, tt.sql, r.Detail, r.Err)
		b.requireStored(0)
	}

	require.Zero(t, b.sent.count.Load())
	require.Eventually(t, func() bool { return b.store.Pool().Stat().AcquiredConns() == 0 }, patience, poll)
}

func TestQueue_FailureStoresNothing(t *testing.T) {
	t.Parallel()
	b := newBank(t)

	for sql, want := range map[string]worker.Cause{
		`INSERT INTO accounts VALUES ('a', 0)`:  worker.CauseUncertain,
		`INSERT INTO owners VALUES ('missing')`: worker.CauseUncertain,
		`SELECT FROM missing`:                   worker.CauseUncertain,
		`SELECT 1 / 0`:                          worker.CauseUnstorable,
		`SELECT $1::integer`:                    worker.CauseInvalidEffects,
		`COMMIT`:                                worker.CauseInvalidEffects,
		`ROLLBACK`:                              worker.CauseInvalidEffects,
	} {
		r := b.process("m", queueing(sql, `INSERT INTO entries VALUES ('x', 1)`))
		require.Equal(t, want, r.Cause, "%s: %s %v", sql, r.Detail, r.Err)
		b.requireStored(0)
	}
}

func TestTx_SupportsSavepointsRowsAndBatches(t *testing.T) {
	t.Parallel()
	b := newBank(t)

	r := b.process("m", booking(func(ctx context.Context, tx pgx.Tx) error {
		defer tx.Rollback(ctx)
		require.Error(t, tx.Commit(ctx))

		require.Error(t, pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error {
			_, err := tx.Exec(ctx, `INSERT INTO accounts VALUES ('a', 0)`)
			return err
		}))

		rows, _ := tx.Query(ctx, `SELECT id FROM accounts ORDER BY id`)
		ids, err := pgx.CollectRows(rows, pgx.RowTo[string])
		require.NoError(t, err)
		require.Equal(t, []string{"a", "b"}, ids)

		var batch pgx.Batch
		batch.Queue(`UPDATE accounts SET cents = 1`)
		require.NoError(t, tx.SendBatch(ctx, &batch).Close())

		_, err = tx.CopyFrom(ctx, pgx.Identifier{"accounts"}, []string{"id", "cents"}, pgx.CopyFromRows([][]any{{"c", 5}}))
		return err
	}))

	require.Equal(t, worker.Created, r.Judgement, r.Detail)
	require.Equal(t, 7, b.number(`SELECT sum(cents) FROM accounts`))
}

func TestTx_ErrorReturnedFromSavepointKeepsItsMeaning(t *testing.T) {
	t.Parallel()
	b := newBank(t)

	for condition, want := range map[string]worker.Cause{
		"deadlock_detected": worker.CauseStateMoved,
		"disk_full":         worker.CauseUnavailable,
		"unique_violation":  worker.CauseRejected,
	} {
		r := b.process("m", booking(func(ctx context.Context, tx pgx.Tx) error {
			return worker.Reject("No", pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error {
				_, err := tx.Exec(ctx, `DO $$ BEGIN RAISE `+condition+`; END $$`)
				return err
			}))
		}))
		require.Equal(t, want, r.Cause, condition)
	}
}

func TestTx_UnsendableBatchIsNotOutage(t *testing.T) {
	t.Parallel()

	r := newBank(t).process("m", booking(func(ctx context.Context, tx pgx.Tx) error {
		var batch pgx.Batch
		batch.Queue(insertEntry, "m", int64(1)<<40)
		return tx.SendBatch(ctx, &batch).Close()
	}))
	require.Equal(t, worker.CauseHandlerError, r.Cause, r.Err)
}

func TestTx_RowsLeftOpenAreInvalid(t *testing.T) {
	t.Parallel()
	b := newBank(t)

	r := b.process("m", booking(func(ctx context.Context, tx pgx.Tx) error {
		tx.QueryRow(ctx, `UPDATE accounts SET cents = 1 RETURNING id`)
		return nil
	}))

	require.Equal(t, worker.CauseInvalidEffects, r.Cause)
	require.Equal(t, worker.Created, b.process("m", booking(nil)).Judgement)
	b.requireStored(1)
}

func TestTx_IsUnusableAfterRun(t *testing.T) {
	t.Parallel()
	b := newBank(t)

	var kept pgx.Tx
	var conn *pgx.Conn
	r := b.process("m", booking(func(_ context.Context, tx pgx.Tx) error {
		kept = tx
		conn = tx.Conn()
		return nil
	}))
	require.Equal(t, worker.Created, r.Judgement, r.Detail)

	ctx := t.Context()
	_, execErr := kept.Exec(ctx, insertEntry, "late", 1)
	_, beginErr := kept.Begin(ctx)
	rows, queryErr := kept.Query(ctx, `SELECT 1`)
	rows.Close()

	for _, err := range []error{
		execErr, beginErr, queryErr, rows.Err(), kept.QueryRow(ctx, `SELECT 1`).Scan(new(int)),
		kept.SendBatch(ctx, &pgx.Batch{}).Close(),
	} {
		require.ErrorIs(t, err, pgx.ErrTxClosed)
	}

	require.Nil(t, kept.Conn())
	require.Error(t, conn.Ping(ctx))
	b.requireStored(1)
}

func TestTx_StuckHandlerLosesItsKeyAndConnection(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	b.config.HandlerTimeout = time.Second

	resume, failure := make(chan struct{}), make(chan error, 1)
	r := b.process("m", booking(func(ctx context.Context, tx pgx.Tx) error {
		<-resume
		_, err := tx.Exec(context.WithoutCancel(ctx), insertEntry, "late", 1)
		failure <- err
		return nil
	}))
	require.Equal(t, worker.CauseHandlerTimeout, r.Cause)

	b.config.HandlerTimeout = 0
	require.Equal(t, worker.Created, b.process("m", booking(nil)).Judgement)

	close(resume)
	require.ErrorIs(t, <-failure, pgx.ErrTxClosed)
	b.requireStored(1)
}

func TestTx_StatementDeadlineIsNotOutage(t *testing.T) {
	t.Parallel()
	b := newBank(t)

	r := b.process("m", booking(func(ctx context.Context, tx pgx.Tx) error {
		ctx, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		defer cancel()

		_, err := tx.Exec(ctx, `SELECT pg_sleep(60)`)
		return err
	}))
	require.Equal(t, worker.CauseHandlerError, r.Cause, r.Err)
}

func TestTx_CopyOfOpenMessageIsInProgress(t *testing.T) {
	t.Parallel()

	allForms(t, func(t *testing.T, h worker.Handler) {
		b := newBank(t)
		b.config.StoreTimeout = 4 * time.Second

		r := b.process("m", booking(func(ctx context.Context, tx pgx.Tx) error {
			require.Equal(t, worker.CauseInProgress, b.process("m", h).Cause)

			// The server frees the key if this worker freezes, and the handler's locks wait as usual.
			var idle time.Duration
			var lockTimeout string
			err := tx.QueryRow(ctx, `SELECT current_setting('idle_in_transaction_session_timeout')::interval,
				current_setting('lock_timeout')`).Scan(&idle, &lockTimeout)
			require.InDelta(t, 2*time.Minute, idle, float64(time.Minute))
			require.Equal(t, "0", lockTimeout)
			return err
		}))
		require.Equal(t, worker.Created, r.Judgement, r.Detail)
	})
}

func TestErrors_QuoteNoValues(t *testing.T) {
	t.Parallel()
	b := newBank(t)

	const secret = "4111-1111"
	for _, args := range [][]any{
		{`SELECT $1::text::integer`, secret},
		{`SELECT $1::text`, secret + "\x00"},
		{`SELECT $1::integer`, []string{secret}},
		{`INSERT INTO entries VALUES ($1, -1)`, secret},
	} {
		sql := fmt.Sprint(args[0])
		for _, h := range []worker.Handler{
			booking(func(ctx context.Context, tx pgx.Tx) error {
				_, err := tx.Exec(ctx, sql, args[1])
				return worker.Reject("Bad", errors.New(err.Error()))
			}),
			booking(func(ctx context.Context, tx pgx.Tx) error { return tx.QueryRow(ctx, sql, args[1]).Scan(nil) }),
			worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
				return worker.Effects{}, pgstore.Queue(ctx, m, sql, args[1])
			}),
		} {
			r := b.process("m", h)
			require.False(t, r.Committed())
			require.NotEmpty(t, r.Detail)
			require.NotContains(t, fmt.Sprint(r.Detail, r.Err), secret)
		}
	}
}

func TestEffects_OfDocumentStoresAreInvalid(t *testing.T) {
	t.Parallel()
	b := newBank(t)

	for _, e := range []worker.Effects{
		worker.Create(worker.Document{Type: "order", Content: []byte(`{}`)}),
		worker.Apply(worker.Upsert("a", []byte(`{}`))),
		worker.Effects{}.WithoutRecord(),
	} {
		r := b.process("m", pgstore.Handler(func(context.Context, pgx.Tx, worker.Message, deposit) (worker.Effects, error) {
			return e, nil
		}))
		require.Equal(t, worker.CauseInvalidEffects, r.Cause, r.Detail)
	}

	r := b.process("m", worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		_, err := worker.Load[deposit](ctx, m, "a")
		return worker.Effects{}, err
	}))
	require.Contains(t, r.Detail, "pgstore.Tx")
	b.requireStored(0)
}

func TestTx_NeedsPostgreSQL(t *testing.T) {
	t.Parallel()

	p, err := worker.NewPipeline(worker.Config{}, storetest.NewMem(), booking(nil))
	require.NoError(t, err)
	require.Contains(t, p.Process(t.Context(), message("m", `{}`)).Detail, "pgstore.Store")
}

func TestCommitter_ReplaysOutcome(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	committer, err := worker.NewCommitter(b.config, b.store)
	require.NoError(t, err)

	h := pgstore.Handler(func(ctx context.Context, tx pgx.Tx, _ worker.Message, d deposit) (worker.Effects, error) {
		_, err := tx.Exec(ctx, insertEntry, "request", d.Cents)
		return worker.Effects{Outcome: []byte(`{"id": "\u0000"}`)}, err
	})
	request := worker.Request{Caller: "web", Key: "k\x00", Operation: "POST /deposits", Body: []byte(`{"cents":1}`)}

	for _, repeated := range []bool{false, true} {
		response, err := committer.Commit(t.Context(), request, h)
		require.NoError(t, err)
		require.Equal(t, worker.Response{Outcome: []byte(`{"id": "\u0000"}`), Repeated: repeated}, response)
	}

	request.Operation = "POST /refunds"
	_, err = committer.Commit(t.Context(), request, h)
	require.ErrorIs(t, err, worker.ErrKeyReused)
	b.requireStored(1)
}
