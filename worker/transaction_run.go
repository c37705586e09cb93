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
	p, u := t.pipeline, t.beginRun(pending)

	message := t.message
	message.Reader = u
	if t.lease != nil {
		message.Claim = t.lease.forHandler()
	}

	ctx = context.WithValue(ctx, logScopeKey{}, logScope{p.config.Logger, message.MessageID})
	ctx = context.WithValue(ctx, runKey{}, u)
	ctx, cancel := context.WithTimeoutCause(ctx, p.config.HandlerTimeout, ErrHandlerTimeout)
	defer cancel()

	// Detour, SQL transactions: if the store is a [TxStore]. finishTx below belongs to it.
	t.beginTx(ctx, u)
	defer func() {
		if res != nil {
			u.closeTx()
		}
	}()

	began := time.Now()
	u.effects, u.err = supervise.Call(ctx, p.handlerPool, supervise.Grace, func(ctx context.Context) (Effects, error) {
		return h.Handle(ctx, message)
	}, nil)
	u.running = time.Since(began)

	u.protectQueried()
	p.escapes.check(ctx, t.message, u) // only warns

	seen := u.observed()
	t.recordCall(seen.cost, u.err)
	t.setRoute(seen.route)
	t.commit.Reads = seen.reads

	if res := t.finishTx(ctx, u); res != nil {
		return res
	}

	// A failure that the run has recorded takes precedence over the return values that may hide it.
	storeErr, queryErr, unreadErr := u.storeError(), u.queryError(), u.checkUnread()
	_, rejected := errors.AsType[*RejectError](u.err)
	switch {
	case u.stopped.Load(): // shutdown has kept a Once step from beginning, whatever the handler returned
		return interrupted(ErrStopping)
	case storeErr != nil && !t.hung():
		return storeFailed(ctx, storeErr, t.runs)
	case queryErr != nil && (u.err == nil || rejected):
		return handlerFailed(ctx, queryErr, t.runs)
	case u.err != nil:
		return handlerFailed(ctx, u.err, t.runs)
	case unreadErr != nil:
		return handlerFailed(ctx, unreadErr, t.runs)
	}
	return t.validateAndPrepare(ctx, u.effects)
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
