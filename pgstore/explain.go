package pgstore

import (
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// This file adds the cause to errors of a handler that show only a consequence. It goes by their
// text, which repositories keep even if they do not wrap an error.

// explain returns the error of a handler that has run on s. [Store.judgeRun] explains a transaction
// that is still aborted. It must not replace the error of any other, or a claim would be in doubt.
func explain(s *session, err error) error {
	if !followsAbort(err) {
		return explainClosed(err)
	}

	if first := s.undoneFailure(); first != nil {
		return explainAbort(err, first)
	}
	return err
}

// explainClosed adds the fix to the error of a closed *sql.DB or pgx pool. A test closes the
// service's pool to find the repositories that still use it.
func explainClosed(err error) error {
	const ownPool = "A repository may still use the service's own pool, outside the message's transaction"

	switch {
	case mentions(err, "sql: database is closed"):
		return fmt.Errorf("%w. %s. Build it on the handler's db, which lasts for one run: do not close it, or keep "+
			"it for another", err, ownPool)
	case mentions(err, "closed pool"):
		return fmt.Errorf("%w. %s. Build it on the handler's tx", err, ownPool)
	}
	return err
}

// followsAbort reports whether err says only that an earlier statement has failed.
func followsAbort(err error) bool {
	return hasCode(err, codeInFailedTransaction) ||
		mentions(err, "SQLSTATE "+codeInFailedTransaction) ||
		mentions(err, pgx.ErrTxCommitRollback.Error())
}

// explainAbort adds the error that has aborted the transaction. It does not wrap that error, which
// the handler has tolerated, and which therefore must not decide how the message is retried.
func explainAbort(err error, first *pgconn.PgError) error {
	return fmt.Errorf("%w. An earlier statement had failed: %s", err, describe(first))
}

func mentions(err error, text string) bool { return err != nil && strings.Contains(err.Error(), text) }
