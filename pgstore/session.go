package pgstore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/orderworker/orderworker/internal/inboxwrite"
	"github.com/orderworker/orderworker/worker"
)

// A session is the connection of an open transaction. It passes from the handler to the commit and
// back to the pool, and makes sure that only one of them has it: a handler may leave rows open,
// start goroutines, or ignore its timeout.
type session struct {
	store *Store
	conn  conn
	tx    pgx.Tx
	// writable is true if the transaction could write when it began.
	writable bool
	// escapes is true if standard_conforming_strings was off when it began.
	escapes bool
	// closed is called once the connection is given up.
	closed func()

	mu    sync.Mutex
	owner owner
	// busy counts the calls in progress and the results that are not closed.
	busy int
	// exposed is true if the handler has taken a handle whose use cannot be tracked.
	exposed bool
	// largeObjects is true if that handle is the one for large objects.
	largeObjects bool
	// returned is true if the handler has returned and left the connection idle.
	returned bool
	// misuse is why the handler's own call has closed the connection, or nil.
	misuse error
	sql    sqlUse
}

// An owner is who may use the connection of a session.
type owner int

const (
	ownerHandler owner = iota
	ownerStore
	ownerNone
)

// retireQuery stands in for the COMMIT of a [pgx.Tx] that the store has already ended. Sending it
// is the only way to close that value, and with it the large objects that a handler has kept.
const retireQuery = ";"

// borrow lets the handler use the connection until it calls done, which may be called repeatedly.
func (s *session) borrow() (done func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	switch {
	case s.owner != ownerHandler:
		return nil, errFinished
	case s.busy > 0:
		return nil, errors.New("pgstore: the transaction is busy: close the rows or batch of the previous statement first")
	}

	s.busy++
	return sync.OnceFunc(func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.busy--
	}), nil
}

// expose reports whether the handler may take an untracked handle, and records that it has.
func (s *session) expose(largeObjects bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.owner != ownerHandler {
		return false
	}

	s.exposed = true
	s.largeObjects = s.largeObjects || largeObjects
	s.conn.guard.exposed.Store(true)
	return true
}

// noteMisuse records that the handler's own call has closed the connection, which is no outage.
func (s *session) noteMisuse(cause error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.misuse = cause
}

// undoneFailure returns the latest error of the server if the handler has rolled it back with a
// savepoint, and else nil.
func (s *session) undoneFailure() *pgconn.PgError {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.owner != ownerHandler || s.busy > 0 || s.conn.pg().TxStatus() != statusOpen {
		return nil
	}
	return s.conn.events.failure.Load()
}

// A connState is the condition in which a handler has left its connection.
type connState struct {
	busy, closed bool
	writable     bool // when the transaction began
	triedToEnd   bool // the guard has blocked a statement that ends the transaction
	status       byte
	failure      *pgconn.PgError
	misuse       error
	sql          sqlUse
}

// end takes the connection from the handler.
func (s *session) end() connState {
	s.mu.Lock()
	defer s.mu.Unlock()

	state := connState{
		busy:       s.busy > 0,
		closed:     s.owner == ownerNone,
		writable:   s.writable,
		triedToEnd: s.conn.guard.triedToEnd.Load(),
		failure:    s.conn.events.failure.Load(),
		misuse:     s.misuse,
		sql:        s.sql,
	}
	if state.closed {
		return state
	}

	s.owner = ownerStore
	if !state.busy {
		pg := s.conn.pg()
		state.busy = pg.IsBusy()
		state.closed = pg.IsClosed()
		state.status = pg.TxStatus()
	}
	s.returned = !state.busy
	return state
}

// commit calls send with the connection. It then closes the session, unless the commit can be
// repeated after [inboxwrite.ErrKeyTaken].
func (s *session) commit(send func(conn) error) (err error) {
	s.mu.Lock()
	usable := s.owner == ownerStore && s.busy == 0
	if usable {
		s.busy++
	}
	s.mu.Unlock()

	if !usable {
		return &worker.StateMovedError{Cause: errFinished}
	}

	defer func() {
		s.mu.Lock()
		s.busy--
		s.mu.Unlock()

		if !errors.Is(err, inboxwrite.ErrKeyTaken) {
			s.close()
		}
	}()

	s.conn.guard.armed.Store(false)
	return send(s.conn)
}

// close rolls back and gives up the connection. One that the handler may still be using never
// returns to the pool: its socket is closed, which is safe beside a call in progress.
func (s *session) close() {
	s.mu.Lock()
	open, shared := s.owner != ownerNone, s.busy > 0 || s.exposed && !s.returned
	largeObjects := s.largeObjects
	s.owner = ownerNone
	s.mu.Unlock()

	if !open {
		return
	}
	defer s.closed()

	if shared {
		_ = s.conn.guard.Close() // the server rolls back either way
		s.conn.Hijack()
		s.conn.done()
		return
	}

	s.conn.guard.armed.Store(false)
	if largeObjects {
		s.retireTx()
	}
	s.conn.release()
}

func (s *session) retireTx() {
	rollBack(s.conn.pg(), s.conn.guard.locks.rollback())

	ctx, cancel := context.WithTimeout(context.Background(), rollbackTimeout)
	defer cancel()
	_ = s.tx.Commit(ctx) // see retireQuery
}

// judgeRun returns [worker.TxState.Err] for a handler that has returned e and err. The state of the
// connection decides, because a handler may swallow an error or pass it off as a rejection.
func (s *Store) judgeRun(state connState, e worker.Effects, err error) error {
	pg := state.failure
	wantsCommit := err == nil && e.Ignored() == ""
	sqlFault := state.sql.fault(wantsCommit)

	// A repository rolls its own transaction back after any error, and may then translate the error.
	// That is no recovery from an outage.
	hidesOutage := state.sql.used && (!wantsCommit || sqlFault != nil) && s.isPassing(pg, state.writable)

	switch {
	case state.triedToEnd, state.status == statusIdle:
		return errEndedByHandler
	case state.closed && state.misuse != nil:
		return fmt.Errorf("a batch could not be sent: %w", state.misuse)
	case state.closed && pg != nil && ranTooLong(pg):
		return fmt.Errorf("its transaction exceeded a time limit: %w", pg)
	case state.closed && pg != nil:
		return &worker.UnavailableError{Cause: fmt.Errorf("pgstore: the connection was closed: %w", pg)}
	case state.closed:
		return &worker.UnavailableError{Cause: errors.New("pgstore: the connection was lost during the handler's run")}
	case sqlFault != nil && !hidesOutage:
		return sqlFault
	case state.busy && err == nil:
		return invalidEffects("returned while a statement was in progress. Close rows and batches, and scan each QueryRow")
	case pg == nil:
		return nil
	case state.status != statusFailed && !state.busy && !hasCode(err, pg.Code) && !hidesOutage:
		return nil // the handler has recovered through a savepoint
	}

	if pg.Code == codeReadOnly && state.writable && state.sql.used {
		return errWroteReadOnly
	}
	if pg.Code == codeReadOnly && state.writable {
		return errMadeReadOnly
	}
	if fault := s.serverFault(pg); fault != nil {
		return fault
	}
	if pg.Code == codeSequenceExhausted { // messages that do not use the sequence keep flowing
		return worker.Unavailable("sequence", pg)
	}

	_, later := errors.AsType[*worker.RetryError](err)
	_, declared := errors.AsType[*worker.DependencyError](err)

	// Only an error about the message's own data is a reason to reject or ignore it.
	_, rejected := errors.AsType[*worker.RejectError](err)
	ignored := err == nil && e.Ignored() != ""
	aboutData := classOf(pg) == classIntegrity || classOf(pg) == classDataException || pg.Code == codeRaised
	switch {
	case aboutData && (rejected || ignored):
		return nil
	case lacksPartition(pg) && !later && !declared:
		return noPartition(pg)
	case isInvalidValue(pg):
		return invalidValue(pg)
	case rejected:
		return fmt.Errorf("it rejected the message after a statement had failed: %w", pg)
	case err == nil:
		return fmt.Errorf("it returned no error, but a statement had failed and aborted the transaction. Return that "+
			"error, or use a savepoint: %w", described{pg})
	case classOf(pg) == classIntegrity && (!hasCode(err, pg.Code) || !strings.Contains(err.Error(), pg.ConstraintName)):
		return fmt.Errorf("%w: %w", err, described{pg}) // the worker and the operator need the constraint
	case followsAbort(err):
		return explainAbort(err, pg)
	}
	return err
}
