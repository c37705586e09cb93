package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orderworker/orderworker/worker/internal/drain"
	"github.com/orderworker/orderworker/worker/internal/steps"
)

// A run is one call of a handler or reconciler, and the transaction that it prepares. It is the
// message's Reader.
type run struct {
	pipeline  *Pipeline
	partition string
	lease     *lease // nil unless the run holds the claim
	turn      *turn  // nil unless the run has its partition's turn
	// exemption is nil unless the message lacks its key or partition.
	exemption *exemption
	// callsNothing is true if the run began for an [Unclaimed] handler, and insideUnclaimed counts
	// the calls of such handlers that have not returned.
	callsNothing    bool
	insideUnclaimed atomic.Int32
	// reconciled holds the steps as far as they are known, while a reconciler is asked.
	reconciled atomic.Pointer[steps.Ledger]
	// freedStep is true if the finished run has failed for want of a call that the next may make.
	freedStep bool
	// stopped is true once drain, which may be nil, has kept a step from beginning.
	drain   *drain.Drain
	stopped atomic.Bool
	// inherited holds documents as the previous run in this partition committed them.
	inherited []Read
	// pending holds documents as the group that invited this run would commit them.
	pending []Read
	// tx is nil unless the store is a [TxStore]. txState is set when the call has returned.
	tx      Tx
	txState TxState
	// validated is true once that group's commit, or a reread after its own, has validated the
	// reads.
	validated bool

	// running and committing are how long the call and the latest commit took.
	running    time.Duration
	committing time.Duration

	// effects and err are the call's return values.
	effects Effects
	err     error

	// A handler may read from several goroutines, and may outlive its timeout.
	mu       sync.Mutex
	seen     observations
	failures map[handlerCall]storeFailure
}

// observations are what a run has learned from the store and from routers.
type observations struct {
	reads   []Read // the first protected read of each document
	queried []Read // the results of queries
	// changed is the id of a document that the run saw in two versions.
	changed string
	// unconfirmed is true if an inherited document was read. Another replica may have changed it.
	unconfirmed bool
	// stateful is true after any read, protected or not.
	stateful bool
	// usedPending is true after a read of a pending document, and usedQuery after a query.
	usedPending bool
	usedQuery   bool
	route       route
	cost        cost
}

type runKey struct{}

// runOf returns the current run, or nil outside a pipeline. Middleware may replace the context or
// the Reader, so either one identifies it.
func runOf(ctx context.Context, m Message) *run {
	if u, ok := m.Reader.(*run); ok {
		return u
	}
	u, _ := ctx.Value(runKey{}).(*run)
	return u
}

// observed returns the observations so far.
func (u *run) observed() observations {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.seen
}

// routed records the route that a router chose.
func (u *run) routed(choice routeChoice) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !slices.Contains(u.seen.route, choice) { // middleware may call a router repeatedly
		u.seen.route = append(u.seen.route, choice)
	}
}

// change returns the run's change of a document, or the zero Change.
func (u *run) change(id string) Change {
	for _, c := range u.effects.Changes {
		if c.ID == id {
			return c
		}
	}
	return Change{}
}

// replayable reports whether another run would repeat no claimed call.
func (u *run) replayable() bool { return u.lease == nil || u.lease.ledger.State().Replayable }

// lostImplicitly reports whether err is the failure of a condition that the engine derived from
// the read set, or a conflict between transactions, as opposed to an ETag that the handler passed.
func (u *run) lostImplicitly(err error) bool {
	moved, ok := errors.AsType[*StateMovedError](err)
	return ok && (u.tx != nil || hasRead(u.observed().reads, moved.Document) && u.change(moved.Document).ETag == "")
}

func findRead(reads []Read, id string) (Read, bool) {
	for _, read := range reads {
		if read.ID == id {
			return read, true
		}
	}
	return Read{}, false
}

func hasRead(reads []Read, id string) bool {
	_, ok := findRead(reads, id)
	return ok
}

// A handlerCall identifies a store request made for a handler. Exactly one field is set.
type handlerCall struct {
	document string // a protected read
	query    string // a predicate with its arguments
	step     string // the intent of a Once step
}

// A storeFailure is the error from a store call that the run has not retried successfully.
type storeFailure struct {
	err error
	// cancelled is true if the handler's context had ended, so it may not need the result.
	cancelled bool
}

// noteCall records the latest result of a store call. A handler may mistake the error for "not
// found" or "declined", so the run's result cannot be trusted while one remains.
func (u *run) noteCall(ctx context.Context, call handlerCall, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()

	if err == nil || errors.Is(err, ErrNotFound) {
		delete(u.failures, call)
		return
	}

	if u.failures == nil {
		u.failures = map[handlerCall]storeFailure{}
	}
	u.failures[call] = storeFailure{err: err, cancelled: ctx.Err() != nil}
}

// storeError returns the error from a store call that neither succeeded nor was cancelled, or nil.
func (u *run) storeError() error {
	u.mu.Lock()
	defer u.mu.Unlock()

	for call, f := range u.failures {
		if !f.cancelled && !call.blamesHandler(f.err) {
			return f.err
		}
	}
	return nil
}

// storeFailed reports whether the finished run met a store outage.
func (u *run) storeFailed() bool { return isStoreError(u.err) || u.storeError() != nil }

// decided reports whether the finished run returned effects or a rejection that no failed store
// call explains.
func (u *run) decided() bool {
	_, rejected := errors.AsType[*RejectError](u.err)
	return (u.err == nil || rejected) && u.storeError() == nil
}

// checkUnread returns an error if the run changes a document that it tried and failed to read.
func (u *run) checkUnread() error {
	u.mu.Lock()
	defer u.mu.Unlock()

	for _, c := range u.effects.Changes {
		_, failed := u.failures[handlerCall{document: c.ID}]
		if failed && !hasRead(u.seen.reads, c.ID) {
			return fmt.Errorf("it changed document %q although reading it timed out or was cancelled. "+
				"Return the read's error, or allow the read more time", c.ID)
		}
	}
	return nil
}

// readFailed leaves the claim in doubt unless the run uses Once. The read may have followed the
// external call, so passing its error on does not mean that nothing happened. u may be nil.
func (u *run) readFailed() {
	if u != nil && u.lease != nil {
		u.lease.ledger.Suspect()
	}
}
