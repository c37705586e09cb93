package worker

import (
	"context"
	"errors"
)

// ErrLocked is for store implementations. It means that another transaction has held the key or the
// partition for as long as the call could wait. The message is retried, as it is behind a claim.
var ErrLocked = errors.New("worker: another transaction holds a lock")

// A TxStore is for store implementations. It is a [Store] whose handlers work on their own data
// inside the transaction that commits the message, as those of package pgstore do.
//
// Its inbox records are found by document ID alone: see [Record.Partition]. It treats a partition as
// a lock, and needs no documents. Once [Store.Claim] has stored a released claim, no write that was
// sent before may succeed.
type TxStore interface {
	// Begin returns the transaction for one run, without I/O. ctx is the run's, and c has no effects
	// yet. If c.Claim is not nil, a claim holds the key, and the transaction must leave the inbox
	// record alone until it commits.
	Begin(ctx context.Context, c Commit) Tx
	// Validate reports the settings of c that the store cannot work with.
	Validate(c Config) error
}

// A Tx is for store implementations. It is the transaction of one run in a [TxStore]. The store
// decides how a handler uses it, and gets it from [TxOf].
type Tx interface {
	// Finish takes the transaction back from a handler that has returned e and err. It does no I/O,
	// and is not called for a handler that ignores its timeout.
	Finish(e Effects, err error) TxState
	// Commit is [Store.Commit], together with the handler's work. It is repeated after a failure
	// only if the transaction was not [TxState.Open].
	Commit(ctx context.Context, c Commit) (Outcome, error)
	// Close rolls back what is not committed, within a bounded time. It may be called repeatedly,
	// and while the handler is still running.
	Close()
}

// A TxState is for store implementations. It says what a run has done with its [Tx].
type TxState struct {
	// Used is true if there is work to commit, so that empty [Effects] are valid. Otherwise the
	// effects go to [Store.Commit].
	Used bool
	// Open is true if that work has begun in the store and holds locks.
	Open bool
	// Existing is the inbox record that kept the transaction from opening. The message is judged by
	// it, whatever the handler has returned.
	Existing *Record
	// Err is not nil if the transaction has failed. It replaces what the handler has returned, which
	// may hide the failure, and is treated as the handler's unless it is one of the store errors.
	Err error
}

// TxOf is for store implementations. It returns the transaction of the run that is handling m, or
// nil if there is no run or its store is not a [TxStore].
func TxOf(ctx context.Context, m Message) Tx {
	if u := runOf(ctx, m); u != nil {
		return u.tx
	}
	return nil
}
