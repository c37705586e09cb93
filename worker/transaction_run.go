package worker

import (
	"context"
	"errors"
	"time"

	"github.com/orderworker/orderworker/worker/internal/supervise"
)

// The race: a handler may be interrupted, or fail to reach the store, and hide that in its return
// values. Suppose that the store times out on a read, and the handler takes the error for "not
// found" and opens a second account. So effects are prepared only if no failed store call could
// explain them.

// callHandler calls h in a new run. Without a result, a commit is prepared.
func (t *transaction) callHandler(ctx context.Context, h Handler, pending []Read) (res *result) {
	if t.beforeRun != nil {
		t.beforeRun(ctx)
	}
	p, r := t.pipeline, t.beginRun(pending)

	message := t.message
	message.Reader = r
	if t.lease != nil {
		message.Claim = t.lease.forHandler()
	}

	ctx = context.WithValue(ctx, logScopeKey{}, logScope{p.config.Logger, message.MessageID})
	ctx = context.WithValue(ctx, runKey{}, r)
	ctx, cancel := context.WithTimeoutCause(ctx, p.config.HandlerTimeout, ErrHandlerTimeout)
	defer cancel()

	// Detour, SQL transactions: if the store is a [TxStore]. finishTx below belongs to it.
	t.beginTx(ctx, r)
	defer func() {
		if res != nil {
			r.closeTx()
		}
	}()

	began := time.Now()
	r.effects, r.err = supervise.Call(ctx, p.handlerPool, supervise.Grace, func(ctx context.Context) (Effects, error) {
		return h.Handle(ctx, message)
	}, nil)
	r.running = time.Since(began)

	r.protectQueried()
	p.escapes.check(ctx, t.message, r) // only warns

	seen := r.observed()
	t.recordCall(seen.cost, r.err)
	t.setRoute(seen.route)
	t.commit.Reads = seen.reads

	// Detour, pauses: if one has kept a Once step from beginning, whatever the handler returned.
	if paused := r.stepGate.heldBy(); paused != nil && supervise.Stuck(r.err) == nil {
		r.effects = Effects{}
		r.err = paused
		return &result{cause: CauseHandlerOutage, err: paused}
	}

	if res := t.finishTx(ctx, r); res != nil {
		return res
	}

	// A failure that the run has recorded takes precedence over the return values that may hide it.
	storeErr, queryErr, unreadErr := r.storeError(), r.queryError(), r.checkUnread()
	_, rejected := errors.AsType[*RejectError](r.err)
	switch {
	case r.stopped.Load(): // shutdown has kept a Once step from beginning, whatever the handler returned
		return interrupted(ErrStopping)
	case storeErr != nil && !t.hung():
		return storeFailed(ctx, storeErr, t.runs)
	case queryErr != nil && (r.err == nil || rejected):
		return handlerFailed(ctx, queryErr, t.runs)
	case r.err != nil:
		return handlerFailed(ctx, r.err, t.runs)
	case unreadErr != nil:
		return handlerFailed(ctx, unreadErr, t.runs)
	}
	return t.validateAndPrepare(ctx, r.effects)
}

// validateAndPrepare validates effects. Without a result, their commit is prepared.
func (t *transaction) validateAndPrepare(ctx context.Context, effects Effects) *result {
	var messages []Sending
	err := checkEffects(effects)
	if t.pipeline.txs != nil && errors.Is(err, errNoEffect) {
		err = errNoTxEffect
	}
	if len(effects.Messages) > 0 || effects.replay != 0 {
		var invalid error
		messages, invalid = t.pipeline.outboxes.prepare(ctx, t.message, t.outgoingScope(ctx, effects), effects)
		err = errors.Join(err, invalid)
	}

	switch {
	case err != nil:
		return invalidEffects(ctx, err)
	case effects.ignored != "":
		return &result{cause: CauseIgnored, reason: effects.ignored}
	}

	t.pipeline.mistakes.checkChanges(ctx, t.pipeline.config, effects.Changes)
	t.prepare(effects, messages)
	return nil
}
