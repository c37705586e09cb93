// Package pgcommit holds the rules about PostgreSQL transactions that pgstore shares with its
// commands and the worker.
package pgcommit

import (
	"errors"
	"slices"
)

// ErrNoPartition marks the error for a row that fits no partition of its table. Its SQLSTATE is
// that of a violated check, although the database is usually at fault.
var ErrNoPartition = errors.New("a table partition is missing")

// Durably is a select list that makes the current transaction's commit wait for the disk and for
// any synchronous standby, whatever the role's defaults. It also lets through the warning that is
// the only sign of a cancelled wait.
const Durably = `set_config('synchronous_commit',
		CASE current_setting('synchronous_commit') WHEN 'remote_apply' THEN 'remote_apply' ELSE 'on' END, true),
	set_config('client_min_messages', 'warning', true)`

// Stricter reports whether the isolation level a, as the server names it, is stricter than b.
func Stricter(a, b string) bool {
	aboveReadCommitted := []string{"repeatable read", "serializable"}
	return slices.Index(aboveReadCommitted, a) > slices.Index(aboveReadCommitted, b)
}
