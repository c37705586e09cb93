package pgstore

import (
	"bytes"
	"fmt"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
)

// sessionLocks makes the rollback of a run free the session advisory locks that the run has taken.
// A handler cannot do that itself: after a failed statement its deferred unlock fails too, and the
// connection would take the lock into the pool. [queuePartitionLock] can fail in the same way.
//
// Locks from before the run must stay, such as one that the program takes when it connects. Listing
// them reads the server's whole lock table, so a connection's list is reused until the program has
// had that connection from the pool, or a handler's statement has named a locking function.
type sessionLocks struct {
	// mayHaveChanged is true if the list must not be reused for the next transaction.
	mayHaveChanged atomic.Bool

	listed bool
	kept   string // the listed locks, as quoted values of lockName with commas between them
}

const (
	// heldLocks uses the function behind pg_locks, because a hardened server may hide that view.
	heldLocks = `FROM pg_catalog.pg_lock_status() WHERE locktype = 'advisory' AND pid = pg_catalog.pg_backend_pid()`
	lockName  = `concat_ws(' ', classid, objid, objsubid, mode)`

	selectHeldLocks = `SELECT coalesce(string_agg(quote_literal(` + lockName + `), ','), '') ` + heldLocks

	// unlockOthers repeats, because a lock must be freed as often as it was taken. objsubid is 1 for a
	// lock with one bigint key, and 2 for one with two integers.
	unlockOthers = `DO $$ BEGIN LOOP
		PERFORM CASE
			WHEN objsubid = 1 AND mode = 'ShareLock' THEN pg_advisory_unlock_shared(classid::int8 << 32 | objid::int8)
			WHEN objsubid = 1 THEN pg_advisory_unlock(classid::int8 << 32 | objid::int8)
			WHEN mode = 'ShareLock' THEN pg_advisory_unlock_shared(classid::int4, objid::int4)
			ELSE pg_advisory_unlock(classid::int4, objid::int4)
		END ` + heldLocks + ` AND ` + lockName + ` NOT IN (%s);
		EXIT WHEN NOT FOUND;
	END LOOP; END $$`
)

// noteSent is called with the bytes that a handler sends. Its run may commit and keep a lock.
func (l *sessionLocks) noteSent(p []byte) {
	if bytes.Contains(p, []byte("advisory_lock")) {
		l.mayHaveChanged.Store(true)
	}
}

// acquired is called when the store takes the connection from the pool.
func (l *sessionLocks) acquired() {
	if l.mayHaveChanged.Swap(false) {
		l.listed = false
	}
}

// queueListing adds the statement that lists the locks, if that is due, to a batch that has only
// begun its transaction.
func (l *sessionLocks) queueListing(b *pgx.Batch) {
	if l.listed {
		return
	}

	b.Queue(selectHeldLocks).QueryRow(func(row pgx.Row) error {
		err := row.Scan(&l.kept)
		l.listed = err == nil
		return err
	})
}

// rollback returns the statements that end a failed transaction. They unlock in a chained
// transaction, so that PgBouncer never sees an idle session with a lock.
func (l *sessionLocks) rollback() string {
	switch {
	case !l.listed: // no run has begun
		return `ROLLBACK`
	case l.kept == "":
		return `ROLLBACK AND CHAIN; SELECT pg_advisory_unlock_all(); ROLLBACK`
	}
	return `ROLLBACK AND CHAIN; ` + fmt.Sprintf(unlockOthers, l.kept) + `; ROLLBACK`
}
