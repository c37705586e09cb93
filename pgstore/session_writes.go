package pgstore

import "context"

// selectWrites looks for the lock that every INSERT, UPDATE, DELETE, MERGE and COPY FROM takes on its
// table, also within a function. SELECT FOR UPDATE takes a weaker one.
const selectWrites = `SELECT EXISTS (
	SELECT FROM pg_catalog.pg_locks WHERE pid = pg_catalog.pg_backend_pid() AND mode = 'RowExclusiveLock')`

// mayHaveWritten reports whether a rollback could undo a write of the handler, which has returned.
// Under a claim, the store's own statements write nothing before the commit.
func (s *session) mayHaveWritten() bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.owner != ownerStore || !s.returned {
		return true
	}

	ctx, cancel := context.WithTimeout(context.Background(), rollbackTimeout)
	defer cancel()

	results, err := s.conn.pg().Exec(ctx, selectWrites).ReadAll()
	return err != nil || string(results[0].Rows[0][0]) != "f"
}
