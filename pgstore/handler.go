package pgstore

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/orderworker/orderworker/worker"
)

// Handler returns a handler that decodes the body as [worker.Typed] does, and calls handle in the
// message's transaction. A duplicate never reaches handle.
//
// If handle returns no error, its statements are committed with the inbox record and the outgoing
// messages and outcome of its effects, which may be empty. An error, [worker.Reject] and
// [worker.Ignore] roll them back.
func Handler[T any](
	handle func(ctx context.Context, tx pgx.Tx, m worker.Message, body T) (worker.Effects, error),
) worker.Handler {
	return worker.Typed(func(ctx context.Context, m worker.Message, body T) (worker.Effects, error) {
		t, err := transactionOf(ctx, m)
		if err != nil {
			return worker.Effects{}, err
		}

		tx, err := t.open(ctx)
		if err != nil {
			return worker.Effects{}, err
		}

		effects, err := handle(ctx, tx, m, body)
		return effects, explain(t.session, err)
	})
}

// Tx returns the transaction of the handler run for m, and opens it on the first call. From then on
// the run holds a connection, its key and its partition, so make slow calls first. Return the error,
// which may also mean that the message is a duplicate.
//
// Do not use it inside a [worker.Once] step, which a rerun skips. The worker ends the
// transaction: its Commit and Rollback methods only return an error, and a COMMIT or ROLLBACK
// statement is not sent and fails the run. Savepoints work, through Begin. Like any [pgx.Tx], it
// is not safe for concurrent use.
//
// Do not keep the result of its Conn method after the run. The connection goes back to the pool,
// where a call on it fails, or runs in another message's transaction if that has taken it.
func Tx(ctx context.Context, m worker.Message) (pgx.Tx, error) {
	t, err := transactionOf(ctx, m)
	if err != nil {
		return nil, err
	}
	return t.open(ctx)
}

// Queue adds a statement to the commit of the handler run for m. Queued statements run in order,
// after those of [Tx], and their results are discarded. Do not change args afterwards.
//
// A run that only queues takes one round trip instead of three. It also runs for a duplicate, whose
// statements are then not executed.
func Queue(ctx context.Context, m worker.Message, sql string, args ...any) error {
	t, err := transactionOf(ctx, m)
	if err != nil {
		return err
	}
	return t.queue(sql, args)
}

func transactionOf(ctx context.Context, m worker.Message) (*transaction, error) {
	t, ok := worker.TxOf(ctx, m).(*transaction)
	if !ok {
		return nil, errors.New("pgstore: the handler is not running in a worker whose store is a pgstore.Store")
	}

	t.noteStep(ctx)
	return t, nil
}
