package cosmosstore

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

// resultError is a result as an error. Its text is the store's own: that of azcosmos quotes the URL
// and the body.
type resultError struct {
	result
	note   string // what else is to be said, or ""
	ctxErr error  // the end of the context if that had ended, for those who ask with errors.Is
}

func (e *resultError) Error() string {
	text := fmt.Sprintf("cosmosstore: %s: %v", e.op, e.response)
	if e.note != "" {
		text += "; " + e.note
	}
	return text
}

func (e *resultError) Unwrap() error { return e.ctxErr }

// storeError turns a result that ends a call into the error that the engine knows. Classes that a
// call can go on from are unavailable here.
func storeError(ctx context.Context, r result) error {
	cause := &resultError{result: r}
	switch r.class {
	case tooLarge:
		return &worker.UnstorableError{
			Reason: reason.TooLarge,
			Cause:  cause,
			Detail: fmt.Sprintf(
				"The store takes no documents of this size (%v). Send less in one message, such as large "+
					"attachments by reference.",
				r.response),
		}
	case partitionFull:
		return &worker.UnstorableError{
			Reason: reason.PartitionFull,
			Cause:  cause,
			Detail: fmt.Sprintf(
				"The logical partition of this key is full and takes no more documents (%v). Remove documents from it, or use "+
					"keys that share no partition, and reprocess this message.",
				r.response,
			),
		}
	case misconfigured:
		return &worker.MisconfiguredError{Fix: fixFor(r.op, r.response), Cause: cause}
	}

	cause.ctxErr = ctx.Err()
	return &worker.UnavailableError{RetryAfter: r.response.retryAfter, Ambiguous: r.class == ambiguous, Cause: cause}
}

// failed returns the error for a result that ends a call. A misconfigured session is reopened.
func (s *Store) failed(ctx context.Context, conn *connection, r result) error {
	if r.class == misconfigured {
		s.disconnect(conn)
	}
	return storeError(ctx, r)
}

// probeError turns the result of a read that concerns no message into an error, or nil when the
// store is fine.
func probeError(ctx context.Context, r result) error {
	switch {
	case r.class == done, r.class == absent, r.class == lagging:
		return nil
	case r.response.status == http.StatusUnauthorized:
		r.class = misconfigured
	}
	return storeError(ctx, r)
}

// timeoutError is the error of a call whose time was up.
func timeoutError(ctx context.Context, op operation, text string) error {
	return storeError(ctx, result{op, unavailable, response{failure: timedOut, text: text}})
}

// rejectionError returns the error for a rejected final write. It first probes writes, and reads unless
// one just succeeded. If both pass, the worker decides whether the message or the store is at
// fault.
func (k *committer) rejectionError(ctx context.Context, code, format string, args ...any) error {
	var err error
	if c := k.last.class; c != exists && c != tooLarge {
		err = k.store.probe(ctx, k.conn)
	}
	if err == nil {
		err = k.store.probeWrite(ctx, k.conn, k.last.op.request())
	}
	if err != nil {
		return err
	}
	cause := &resultError{result: k.last.result}
	return &worker.UncertainError{Reason: code, Refused: true, Cause: cause, Detail: fmt.Sprintf(format, args...)}
}

// uncertain returns the error for a message-specific, possibly transient failure to commit or
// judge.
func uncertain(code string, cause error, format string, args ...any) error {
	return &worker.UncertainError{Reason: code, Cause: cause, Detail: fmt.Sprintf(format, args...)}
}

// permanentError is the error for a last write that no other try will change.
func (k *committer) permanentError(ctx context.Context) error {
	w, caveat := k.last, ""
	if k.stats.unconfirmedWrites > 0 {
		caveat = " The answer to an earlier try of it was lost, and nothing was found afterwards: look once more whether the order is stored."
	}
	if w.op == opBatchChange && w.class == rejected {
		// The response names the failed operation, so the failure is specific to this document.
		k.store.pendingProbe.Store(nil)
		return uncertain(
			reason.InvalidEffects,
			&resultError{result: w.result},
			"The store rejected the %s of document %q%s (%v). Usually a path, value or condition does not fit "+
				"the stored document. Fix the handler or the document, and reprocess this message.%s",
			k.failedOperation().Kind,
			k.failedOperation().ID,
			describeOperations(k.failedOperation().Operations),
			w.response,
			caveat,
		)
	}

	if inconclusive := w.class == rejected || w.class == tooLarge && !k.plan.large(); !inconclusive {
		err := k.store.failed(ctx, k.conn, w.result)
		if u, ok := errors.AsType[*worker.UnstorableError](err); ok {
			u.Detail += caveat
		}
		return err
	}
	if w.class == tooLarge {
		return k.rejectionError(
			ctx,
			reason.TooLarge,
			"The store refuses the %s of this message as too large (%v), although it has %d bytes and the "+
				"store takes %d. Find what limits requests between the worker and the store, and reprocess this message.%s",
			w.op,
			w.response,
			k.plan.size(),
			storable.MaxBytes,
			caveat,
		)
	}

	return k.rejectionError(
		ctx,
		reason.NeverStorable,
		"The store refuses the %s of this message (%v), while it answers others. Look the status "+
			"up in the documentation of Cosmos DB; when its cause is gone, reprocess this message.%s",
		w.op,
		w.response,
		caveat,
	)
}

// exhaustedError is the error of a commit whose tries or whose time are used up.
func (k *committer) exhaustedError(ctx context.Context) error {
	w := k.last
	switch {
	case ctx.Err() != nil:
	case w.failedOnChange():
		return k.movedError()
	case w.class == exists:
		return k.unreadConflictError(ctx)
	case w.class == unexpected:
		return k.rejectionError(
			ctx,
			reason.NeverStorable,
			"The store gave an unexpected response to the %s of %d documents (%v) %d times, and they are not "+
				"stored. Find what answers in its place, such as a proxy, and reprocess this message.",
			w.op,
			len(k.plan.operations),
			w.response,
			maxTries,
		)
	}

	if last := k.stats.last; w.response.failure == timedOut &&
		last.status != 0 { // such as the endless 403/3 of a fail-over
		w.response.text = fmt.Sprintf("not done in time; the last of its requests got %v", last)
		w.response.retryAfter = last.retryAfter
	}

	return storeError(ctx, w.result)
}

// unreadConflictError returns the error for a rejected create whose conflicting document cannot be found.
func (k *committer) unreadConflictError(ctx context.Context) error {
	id, unique := k.failedOperation().ID, k.conn.layout.uniqueKeys
	err := k.rejectionError(
		ctx,
		reason.ConflictUnread,
		"The store refused to create document %q because it exists, and finds no such document: it "+
			"has just expired, or a replica lags behind. Nothing was stored. Wait, look for the document, and reprocess this message.",
		id,
	)
	if u, ok := errors.AsType[*worker.UncertainError](err); ok && len(unique) > 0 {
		return uncertain(
			u.Reason,
			u.Cause,
			"The store refused to create document %q because one like it exists, and finds none with "+
				"this id: another document, perhaps of this very message, has the same values in a unique key of the container (%s). Nothing was stored. "+
				"Remove that document, or use a container without unique keys, and reprocess this message.",
			id,
			k.conn.layout.describeUniqueKeys(),
		)
	}
	return err
}

// describeOperations lists the kinds and paths of a patch. Values may come from the body.
func describeOperations(operations []worker.PatchOperation) string {
	if len(operations) == 0 {
		return ""
	}

	described := make([]string, len(operations))
	for i, o := range operations {
		described[i] = fmt.Sprintf("%s %+.200q", o.Kind, o.Path)
	}
	return " with " + strings.Join(described, ", ")
}
