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
// with the commit, which saves two round trips.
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
// # Setting up
//
// [Open] returns the store for [worker.New]. [Store.Migrate] creates and upgrades its tables.
package pgstore
