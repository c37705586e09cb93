// Package pgstore keeps the inbox in PostgreSQL, in the same transaction as a handler's own SQL.
//
// A handler gets a [pgx.Tx] and uses its own tables, directly or through sqlc:
//
//	func invoice(ctx context.Context, tx pgx.Tx, m worker.Message, o order) (worker.Effects, error) {
//		_, err := tx.Exec(ctx, "INSERT INTO invoices (order_id, cents) VALUES ($1, $2)", o.ID, o.Cents)
//		return worker.Effects{}, err
//	}
//
// [Handler] turns that function into a [worker.Handler]. Its statements, its outgoing messages and
// the inbox record are committed together, and a duplicate never reaches it. [Tx] opens the same
// transaction from an ordinary handler, after any slow calls. [Queue] sends statements together
// with the commit, which saves two round trips. [SQLHandler] passes the transaction as a *sql.DB,
// for code that uses database/sql, sqlx or GORM.
//
// # Isolation
//
// Transactions are READ COMMITTED, where a handler that reads a row and then writes it can lose
// another's update. Use a relative update such as SET cents = cents + $1, read with
// SELECT ... FOR UPDATE, or set [Options.Isolation].
//
// If the worker has a partition source, each transaction first locks its partition, so the handlers
// of one partition run one at a time on all replicas, at every level. That does not replace the
// row's lock: other services do not take it, and partitions are compared as text, so two spellings
// of one UUID do not wait for each other.
//
// The store sets the isolation level and the durability of each transaction itself, whatever the
// role's defaults. A handler may use SET LOCAL ROLE, which applies only to its own statements.
//
// A run that is rolled back frees the session advisory locks that it took. A lock that the program
// has taken on connecting, or through [Store.Pool], stays. In PgBouncer's transaction mode, clients
// share their sessions, so no such lock can be relied on outside a transaction.
//
// # Failed statements
//
// A handler may swallow an error, so the store decides from the state of the transaction. An error
// inside a savepoint that was rolled back counts only if the handler returns it. An invalid value
// (SQLSTATE class 22) dead-letters the message at once, and most other errors are retried;
// docs/guides/sql.md lists them. These failures are treated differently:
//
//   - An argument that pgx cannot encode never reaches the server, so it is an ordinary error of
//     the handler. In a queued statement, it dead-letters the message as InvalidEffects.
//   - If a bigint does not fit an integer or smallint column, the message is retried, because a
//     sequence may have outgrown the column. An HTTP request fails at once.
//   - If an enum label does not exist, the message is retried, because the label may be added soon.
//     The handler may reject or ignore the message instead.
//   - If a queued statement meets an exhausted sequence, that counts as a store outage until
//     another message is committed. The message is then retried, and finally dead-lettered.
//   - The END of a function body that starts with BEGIN ATOMIC is refused like COMMIT, ROLLBACK,
//     ABORT and PREPARE TRANSACTION, and the message is dead-lettered as InvalidEffects. Create
//     such functions in a schema migration.
//
// A handler may answer a violated constraint with [worker.Reject] or [worker.Ignore]. It should
// test the error's ConstraintName, and not only its SQLSTATE: a row that fits no table partition
// has the code of a violated check, 23514, and names no constraint. Unless the handler rejects or
// ignores the message, that error counts as an outage until another message of its route commits.
//
// # Setting up
//
// [Open] returns the store for [worker.New]. [Store.Migrate] creates and upgrades its tables.
package pgstore
