package cosmosstore

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/worker/reason"
)

// rereadDelay separates the two replica reads of a credential that cannot read the primary.
const rereadDelay = 50 * time.Millisecond

// unconfirmedError wraps the error from a lookup whose replica returned 404 and whose primary read
// was inconclusive. A commit may ignore it and write again, because the write detects a conflict.
type unconfirmedError struct{ error }

func (e unconfirmedError) Unwrap() error { return e.error }

func isUnconfirmed(err error) bool {
	_, ok := errors.AsType[unconfirmedError](err)
	return ok
}

// current reads the latest version of a document from the primary. The document is nil if absent.
func (l lookup) current(ctx context.Context, id string) (readResult, error) {
	found := l.readPrimary(ctx, id)
	switch {
	case found.class == done:
		return found, nil
	case found.class == absent:
		return readResult{}, nil
	case l.batchesDenied(ctx, found):
		return l.get(ctx, id)
	case found.class == clientError:
		return readResult{}, l.primaryError(ctx, id, found)
	}

	return readResult{}, l.store.failed(ctx, l.conn, found.result)
}

// get reads a document from a replica, and confirms its absence at the primary. The document is nil
// if absent. It may be outdated, so use [lookup.current] for anything that changes.
func (l lookup) get(ctx context.Context, id string) (readResult, error) {
	found := l.read(ctx, id)
	if found.class == clientError && found.response.status == http.StatusBadRequest && l.sessionToken != "" {
		l.sessionToken = "" // the gateway may not understand the token
		found = l.read(ctx, id)
	}

	switch found.class {
	case done:
		return found, nil
	case absent, lagging, unexpected, clientError:
		return l.atPrimary(ctx, id, found)
	}

	return readResult{}, l.store.failed(ctx, l.conn, found.result)
}

// atPrimary reads a document that a replica did not return.
func (l lookup) atPrimary(ctx context.Context, id string, replica readResult) (readResult, error) {
	primary := l.readPrimary(ctx, id)
	switch {
	case primary.class == done:
		return primary, nil
	case primary.class == absent:
		return readResult{}, nil
	case primary.class == unavailable, replica.class == unexpected && primary.class == misconfigured:
		return readResult{}, l.store.failed(ctx, l.conn, primary.result)
	case replica.class == lagging:
		return readResult{}, l.store.failed(ctx, l.conn, replica.result)
	case replica.class == absent && l.batchesDenied(ctx, primary):
		return l.rereadReplica(ctx, id)
	case replica.class == absent:
		return readResult{}, unconfirmedError{l.primaryError(ctx, id, primary)}
	}

	if err := l.store.probe(ctx, l.conn); err != nil {
		return readResult{}, err
	}
	return readResult{}, l.unreadableError(ctx, id, replica)
}

func (l lookup) readPrimary(ctx context.Context, id string) readResult {
	l.sessionToken = ""
	found := l.readBatch(ctx, []string{id})[0]
	if found.class == done || found.class == absent {
		l.store.primaryReadable.Store(true)
	}
	return found
}

func (l lookup) probePrimary(ctx context.Context) readResult {
	l.partition = probeID
	return l.readPrimary(ctx, probeID)
}

// batchesDenied reports whether a primary read failed because the credential cannot send batches
// at all, as with a read-only key. Replicas are then the only source. Once a primary read has
// succeeded, a denial is a failure and must not silently weaken reads.
func (l lookup) batchesDenied(ctx context.Context, primary readResult) bool {
	denied := func(r readResult) bool { return r.class == misconfigured || r.class == clientError }
	return denied(primary) && !l.store.primaryReadable.Load() && denied(l.probePrimary(ctx))
}

// rereadReplica gives a replica time to catch up before accepting its 404.
func (l lookup) rereadReplica(ctx context.Context, id string) (readResult, error) {
	if !backoff.Sleep(ctx, rereadDelay) {
		return readResult{}, timeoutError(ctx, opRead, "request timed out")
	}

	found := l.read(ctx, id)
	if found.class != done && found.class != absent {
		return readResult{}, l.store.failed(ctx, l.conn, found.result)
	}
	return found, nil
}

// primaryError returns the error for a failed primary read. It concerns only this message if other
// primary reads work, and the whole store otherwise.
func (l lookup) primaryError(ctx context.Context, id string, primary readResult) error {
	if primary.class == misconfigured || l.probePrimary(ctx).class != absent {
		return l.store.failed(ctx, l.conn, primary.result)
	}
	return l.unreadableError(ctx, id, primary)
}

func (l lookup) unreadableError(ctx context.Context, id string, r readResult) error {
	l.store.logUnexpected(ctx, r.result, l.documentID)
	return uncertain(reason.ConflictUnread, &resultError{result: r.result},
		"Document %q cannot be read (%v), although others can. Inspect it, and try again.",
		id, r.response)
}
