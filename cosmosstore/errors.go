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

// resultError describes a failed operation. It replaces the azcosmos error, which quotes the URL
// and body.
type resultError struct {
	result
	note   string // optional detail
	ctxErr error  // the context's error, if any, for errors.Is
}

func (e *resultError) Error() string {
	text := fmt.Sprintf("cosmosstore: %s: %v", e.op, e.response)
	if e.note != "" {
		text += "; " + e.note
	}
	return text
}

func (e *resultError) Unwrap() error { return e.ctxErr }

// storeError converts a final result to an error of package worker. Retryable classes become an
// UnavailableError.
func storeError(ctx context.Context, r result) error {
	cause := &resultError{result: r}
	switch r.class {
	case tooLarge:
		return &worker.UnstorableError{
			Reason: reason.TooLarge,
			Cause:  cause,
			Detail: fmt.Sprintf("The documents exceed the Cosmos DB size limit (%v). Send smaller messages, for "+
				"example by passing attachments by reference.", r.response),
		}
	case partitionFull:
		return &worker.UnstorableError{
			Reason: reason.PartitionFull,
			Cause:  cause,
			Detail: fmt.Sprintf("The message's logical partition is full (%v). Delete documents from it or spread "+
				"messages over more partitions, then try again.", r.response),
		}
	case misconfigured:
		return &worker.MisconfiguredError{Fix: fixFor(r.op, r.response), Cause: cause}
	}

	cause.ctxErr = ctx.Err()
	return &worker.UnavailableError{RetryAfter: r.response.retryAfter, Ambiguous: r.class == ambiguous, Cause: cause}
}

// failed returns the error for a final result. After a misconfiguration, the store reconnects.
func (s *Store) failed(ctx context.Context, conn *connection, r result) error {
	if r.class == misconfigured {
		s.disconnect(conn)
	}
	return storeError(ctx, r)
}

// probeError returns the error from a probe or metadata read, or nil if the store is healthy.
func probeError(ctx context.Context, r result) error {
	switch {
	case r.class == done, r.class == absent, r.class == lagging:
		return nil
	case r.response.status == http.StatusUnauthorized:
		r.class = misconfigured
	}
	return storeError(ctx, r)
}

// timeoutError returns the error for a call whose context has ended.
func timeoutError(ctx context.Context, op operation, text string) error {
	return storeError(ctx, result{op, unavailable, response{failure: timedOut, text: text}})
}

// probeAfterFailure returns the error for a final write whose failure may be due to the message or
// to the whole store. It probes writes, and also reads unless the failure shows that the account is
// reachable. If the probes pass, the worker decides from the outcomes of other messages.
func (cc *commitCall) probeAfterFailure(ctx context.Context, code, format string, args ...any) error {
	var err error
	if c := cc.last.class; c != exists && c != tooLarge {
		err = cc.store.probe(ctx, cc.conn)
	}
	if err == nil {
		err = cc.store.probeWrite(ctx, cc.conn, cc.last.op.request())
	}
	if err != nil {
		return err
	}

	cause := &resultError{result: cc.last.result}
	return &worker.UncertainError{Reason: code, Refused: true, Cause: cause, Detail: fmt.Sprintf(format, args...)}
}

// uncertain returns the error for a message-specific, possibly transient failure to commit or
// judge.
func uncertain(code string, cause error, format string, args ...any) error {
	return &worker.UncertainError{Reason: code, Cause: cause, Detail: fmt.Sprintf(format, args...)}
}

// permanentError returns the error for a write that is not worth retrying.
func (cc *commitCall) permanentError(ctx context.Context) error {
	w, caveat := cc.last, ""
	if cc.stats.unconfirmedWrites > 0 {
		caveat = " An earlier write got no response and was not found afterwards, so check again whether it was stored."
	}
	if w.op == opBatchChange && w.class == clientError {
		// The response names the failed operation, so the failure is specific to this document.
		cc.store.pendingProbe.Store(nil)
		failed := cc.failedOperation()
		if err := conditionError(failed.Change, w.result, caveat); err != nil {
			return err
		}

		return uncertain(reason.InvalidEffects, &resultError{result: w.result},
			"The store rejected the %s of document %q%s (%v). Usually a path, value or condition does not match the "+
				"stored document. Fix the handler or the document, and try again.%s",
			failed.Kind, failed.ID, describeOperations(failed.Operations), w.response, caveat)
	}

	// A 413 for a small plan comes from a proxy.
	proxyLimit := w.class == tooLarge && !cc.plan.large()
	inconclusive := w.class == clientError || proxyLimit
	if !inconclusive {
		err := cc.store.failed(ctx, cc.conn, w.result)
		if u, ok := errors.AsType[*worker.UnstorableError](err); ok {
			u.Detail += caveat
		}
		return err
	}
	if w.class == tooLarge {
		return cc.probeAfterFailure(ctx, reason.TooLarge,
			"The store rejected this message's %s as too large (%v), although its %d bytes are within the limit of "+
				"%d. Raise the request size limit of any proxy or gateway, and try again.%s",
			w.op, w.response, cc.plan.size(), storable.MaxBytes, caveat)
	}

	return cc.probeAfterFailure(ctx, reason.NeverStorable,
		"The store rejected this message's %s (%v) but accepts other requests. Look up the status code in the "+
			"Cosmos DB documentation, fix the cause, and try again.%s",
		w.op, w.response, caveat)
}

// exhaustedError returns the error for a commit that has run out of retries or time.
func (cc *commitCall) exhaustedError(ctx context.Context) error {
	w := cc.last
	switch {
	case ctx.Err() != nil:
	case w.failedOnChange():
		return cc.movedError()
	case w.class == exists:
		return cc.unreadConflictError(ctx)
	case w.class == unexpected:
		return cc.probeAfterFailure(ctx, reason.NeverStorable,
			"The store returned an unexpected response to the %s of %d documents (%v) %d times, and they were not "+
				"found. Check for a proxy that intercepts requests, and try again.",
			w.op, len(cc.plan.operations), w.response, maxTries)
	}

	// A timeout would hide the status that azcosmos kept retrying, such as 403/3 during a failover.
	if last := cc.stats.last; w.response.failure == timedOut && last.status != 0 {
		w.response.text = fmt.Sprintf("timed out; the last response was %v", last)
		w.response.retryAfter = last.retryAfter
	}

	return storeError(ctx, w.result)
}

// unreadConflictError returns the error for a 409 whose conflicting document cannot be found.
func (cc *commitCall) unreadConflictError(ctx context.Context) error {
	id, unique := cc.failedOperation().ID, cc.conn.layout.uniqueKeys
	err := cc.probeAfterFailure(ctx, reason.ConflictUnread,
		"Creating document %q returned a conflict, but the document was not found. It may have just expired, or a "+
			"replica is lagging. Nothing was stored. Wait, check whether it exists, and try again.", id)
	if u, ok := errors.AsType[*worker.UncertainError](err); ok && len(unique) > 0 {
		return uncertain(u.Reason, u.Cause,
			"Document %q violates a unique key of the container (%s): another document, possibly from the same "+
				"message, has the same values. Nothing was stored. Delete that document or use a container "+
				"without unique keys, and try again.",
			id, cc.conn.layout.describeUniqueKeys())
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
