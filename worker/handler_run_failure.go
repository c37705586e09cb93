package worker

import (
	"context"
	"errors"
	"fmt"
)

// A storeCall identifies a store request made for a handler. Exactly one field is set.
type storeCall struct {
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
func (u *run) noteCall(ctx context.Context, call storeCall, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()

	if err == nil || errors.Is(err, ErrNotFound) {
		delete(u.failures, call)
		return
	}

	if u.failures == nil {
		u.failures = map[storeCall]storeFailure{}
	}
	u.failures[call] = storeFailure{err: err, cancelled: ctx.Err() != nil}
}

// storeError returns the error from a store call that neither succeeded nor was cancelled, or nil.
func (u *run) storeError() error {
	u.mu.Lock()
	defer u.mu.Unlock()

	for _, f := range u.failures {
		if !f.cancelled {
			return f.err
		}
	}
	return nil
}

// checkUnread returns an error if the run changes a document that it tried and failed to read.
func (u *run) checkUnread() error {
	u.mu.Lock()
	defer u.mu.Unlock()

	for _, c := range u.effects.Changes {
		_, failed := u.failures[storeCall{document: c.ID}]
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
		u.lease.markActed(false)
	}
}
