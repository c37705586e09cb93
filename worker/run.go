package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orderworker/orderworker/worker/internal/drain"
	"github.com/orderworker/orderworker/worker/internal/steps"
	"github.com/orderworker/orderworker/worker/internal/turns"
)

// A run is one call of a handler or reconciler, with the documents that it has read and the effects
// that it has returned. It is the message's Reader.
type run struct {
	pipeline  *Pipeline
	partition string
	lease     *lease // nil unless the run holds the claim
	turn      *turn  // nil unless the run has its partition's turn
	// unkeyedRun is nil unless the message lacks its key or partition.
	unkeyedRun *unkeyedRun
	// callsNothing is true if the run began for an [Unclaimed] handler, and insideUnclaimed counts
	// the calls of such handlers that have not returned.
	callsNothing    bool
	insideUnclaimed atomic.Int32
	// reconciled holds the steps as far as they are known, while a reconciler is asked.
	reconciled atomic.Pointer[steps.Ledger]
	// freedStep is true if the finished run has failed while a [Once] step was withheld, and the
	// next run may make that call: see [transaction.judgeWithheld].
	freedStep bool
	// withheldResult is not nil if the step stays withheld. It is the result if no retry follows.
	withheldResult *result
	// stopped is true once drain, which may be nil, has kept a step from beginning.
	drain   *drain.Drain
	stopped atomic.Bool
	// stepGate may be nil. doubtedStep is true if it has counted a call of the finished run as in doubt.
	stepGate    *stepGate
	doubtedStep bool
	// cached holds documents as the previous run in this partition committed them.
	cached []Read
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

// observations are a run's reads, its route and their cost.
type observations struct {
	reads   []Read // the first protected read of each document
	queried []Read // the results of queries
	// changed is the id of a document that the run saw in two versions.
	changed string
	// usedCache is true if a cached document was read. Another replica may have changed it.
	usedCache bool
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
	if r, ok := m.Reader.(*run); ok {
		return r
	}
	current, _ := ctx.Value(runKey{}).(*run)
	return current
}

// observed returns the observations so far.
func (r *run) observed() observations {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.seen
}

// routed records the route that a router chose.
func (r *run) routed(choice routeChoice) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(r.seen.route, choice) { // middleware may call a router repeatedly
		r.seen.route = append(r.seen.route, choice)
	}
}

// change returns the run's change of a document, or the zero Change.
func (r *run) change(id string) Change {
	for _, c := range r.effects.Changes {
		if c.ID == id {
			return c
		}
	}
	return Change{}
}

// replayable reports whether another run would repeat no claimed call.
func (r *run) replayable() bool { return r.lease == nil || r.lease.ledger.State().Replayable }

// failedReadCheck reports whether err is the failure of a condition that the worker derived from
// the read set, or a conflict between SQL transactions. An ETag that the handler passed is neither.
func (r *run) failedReadCheck(err error) bool {
	moved, ok := errors.AsType[*StateMovedError](err)
	if !ok {
		return false
	}

	wasRead := hasRead(r.observed().reads, moved.Document)
	handlersETag := r.change(moved.Document).ETag != ""
	addedByWorker := wasRead && !handlersETag
	return r.tx != nil || addedByWorker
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
func (r *run) noteCall(ctx context.Context, call handlerCall, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if err == nil || errors.Is(err, ErrNotFound) {
		delete(r.failures, call)
		return
	}

	if r.failures == nil {
		r.failures = map[handlerCall]storeFailure{}
	}
	r.failures[call] = storeFailure{err: err, cancelled: ctx.Err() != nil}
}

// storeError returns the error from a store call that neither succeeded nor was cancelled, or nil.
func (r *run) storeError() error {
	r.mu.Lock()
	defer r.mu.Unlock()

	for call, f := range r.failures {
		if !f.cancelled && !call.isHandlerFault(f.err) {
			return f.err
		}
	}
	return nil
}

// storeFailed reports whether the finished run met a store outage.
func (r *run) storeFailed() bool { return isStoreError(r.err) || r.storeError() != nil }

// decided reports whether the finished run returned effects or a rejection that no failed store
// call explains.
func (r *run) decided() bool {
	_, rejected := errors.AsType[*RejectError](r.err)
	return (r.err == nil || rejected) && r.storeError() == nil
}

// checkUnread returns an error if the run changes a document that it tried and failed to read.
func (r *run) checkUnread() error {
	r.mu.Lock()
	defer r.mu.Unlock()

	for _, c := range r.effects.Changes {
		_, failed := r.failures[handlerCall{document: c.ID}]
		if failed && !hasRead(r.seen.reads, c.ID) {
			return fmt.Errorf("it changed document %q although reading it timed out or was cancelled. "+
				"Return the read's error, or allow the read more time", c.ID)
		}
	}
	return nil
}

// readFailed leaves the claim in doubt unless the run uses Once. The read may have followed the
// external call, so passing its error on does not mean that nothing happened. r may be nil.
func (r *run) readFailed() {
	if r != nil && r.lease != nil {
		r.lease.ledger.MayHaveActed()
	}
}

// keepTurn lifts the time limit on the turn of a claimed run that is reading and has not used
// [Once]. The worker cannot tell whether the read comes before or after the run's external call. If
// the next message changed the document, the run could neither commit nor be repeated, and would be
// in doubt. The run's first Once step restores the limit.
func (r *run) keepTurn() {
	if r.turn != nil && r.lease != nil && !r.lease.ledger.UsesSteps() {
		r.turn.Keep()
	}
}

// serializeTurns makes every partition run one message at a time, because a run that cannot be
// repeated has read state.
func (r *run) serializeTurns(ctx context.Context, messageID string) {
	p := r.pipeline
	if !p.turns.Serialize() || r.turn == nil {
		return
	}

	p.config.Logger.LogAttrs(ctx, slog.LevelWarn, "handling one message per partition at a time from now on",
		slog.String("message_id", messageID),
		slog.String("fix", "A claimed run read a document without using worker.Once, so a slow run now delays its "+
			"whole partition. Make external calls through Once and set Claim: worker.AtMostOnce(); "+
			"see docs/guides/external-calls.md."))
}

// footprint summarises the run that led to res, or returns nil if it says nothing about contention.
// It is written for the next run, which may be claimed even if this one was not. home is the
// message's partition under the current settings. r may be nil.
func (r *run) footprint(res *result, home string) *turns.Footprint[Read] {
	if r == nil {
		return nil
	}

	claims := r.pipeline.claimsOn()
	if claims && res.cause == CauseIgnored {
		return nil
	}

	f := &turns.Footprint[Read]{Lost: res.cause == CauseStateMoved}

	// Readers of one document get in each other's way only while they commit. If their handlers
	// take more than twice as long as their commits, refreshing ETags costs less than taking turns.
	// So their reads are not reported, and they run side by side.
	sideBySide := !claims && res.cause == CauseCommitted && r.running > 2*r.committing
	for _, read := range r.observed().reads {
		if !sideBySide || r.change(read.ID).ID != "" {
			f.Reads = append(f.Reads, read.ID)
		}
	}
	if r.txState.Open { // it has locked the partition, so others would only wait with a connection
		f.Reads = append(f.Reads, home)
	}
	for _, change := range r.effects.Changes {
		f.Changes = append(f.Changes, change.ID)
	}

	switch {
	case claims:
		// A claimed run acts on its reads before the commit validates them, so it gets no cached
		// documents. Its writes count as reads, because the next message may be the first that
		// reads.
		f.Reads = append(f.Reads, f.Changes...)
	case res.outcome.Written != nil:
		f.Written = res.outcome.Written.Documents
	}
	return f
}

// commitFunc returns the call that commits the run's effects.
func (r *run) commitFunc() func(context.Context, Commit) (Outcome, error) {
	if r.txState.Used {
		return r.tx.Commit
	}
	return r.pipeline.store.Commit
}

// closeTx rolls back the run's uncommitted SQL, and keeps it out of any later commit.
func (r *run) closeTx() {
	if r.tx != nil {
		r.tx.Close()
		r.txState.Used = false
	}
}

// writeFailed classifies the error of the run's commit.
func (r *run) writeFailed(ctx context.Context, err error, runs int) *result {
	if moved, ok := errors.AsType[*StateMovedError](err); ok && errors.Is(err, ErrConditionFailed) {
		return conditionFailed(r.change(moved.Document))
	}

	// OrIgnore does not apply: it means that the document exists, and this one would be lost.
	if c := r.change(uniqueKeyViolator(err)); c.otherwise == CauseRejected {
		return result{err: fmt.Errorf("%w: %w", ErrConditionFailed, err)}.as(CauseRejected, c.otherwiseCode,
			fmt.Sprintf("Document %q would violate a unique key. Nothing was stored.", c.ID))
	}

	return storeFailed(ctx, err, runs)
}

// failedAddedCheck reports whether the run has failed a check that the worker added: a document was
// outdated although the handler set no condition on it, or may have been because it was cached. r
// may be nil.
func (r *run) failedAddedCheck(res *result) bool {
	return res.cause == CauseStateMoved && r != nil && (r.failedReadCheck(res.err) || r.observed().usedCache)
}

// forbidsRerun reports whether a claim in doubt needs an operator after its commit has lost a race.
// A rollback for an outage is no race: like a lost connection, it is left to the policy.
func (r *run) forbidsRerun(res *result) bool {
	if r.pipeline.config.Claim.OnExpired.needsFinding() {
		return true
	}

	lostRace := r.failedReadCheck(res.err) && !errors.Is(res.err, errTxAbandoned)
	return r.calledWithoutOnce() && lostRace
}

// calledWithoutOnce reports whether a claimed run without steps has returned effects. Its call is
// then not in doubt but certain, so not even [TakeOver] may repeat it.
func (r *run) calledWithoutOnce() bool { return r.err == nil && !r.lease.ledger.UsesSteps() }

// warnOfStepsInDoubt reports a run that is about to be committed although a step has no result. The
// warning precedes the commit, because the process may not outlive it.
func (r *run) warnOfStepsInDoubt(ctx context.Context, c *Commit) {
	names := r.lease.ledger.Unresolved()
	if len(names) == 0 {
		return
	}

	r.pipeline.config.Logger.LogAttrs(ctx, slog.LevelWarn, "committing although an external call is in doubt",
		slog.String("event", "call_in_doubt"),
		slog.String("message_id", c.MessageID),
		slog.String("document_id", c.DocumentID),
		slog.String("detail", fmt.Sprintf("The steps %q are in doubt, and the handler went on to commit. "+
			"Check the external system and run `claims resolve '%s' --as done|not-done --reason REASON`.",
			names, c.DocumentID)),
		slog.String("fix", "Return the error of Once. If the call's outcome does not matter, let the step return "+
			"a result instead of its error; see docs/guides/external-calls.md."))
}

// warnOfUnappliedSteps reports a commit that has stored a run's steps without its effects. The
// store decided that after the run, so the handler could not compensate for the calls.
func (r *run) warnOfUnappliedSteps(ctx context.Context, c *Commit, res *result, made []steps.Step) {
	ignoredByStore := c.Ignored != "" && r.effects.ignored == ""
	if len(made) == 0 || res.judgement != Stale && !ignoredByStore {
		return
	}

	names := make([]string, len(made))
	for i, step := range made {
		names[i] = step.Name
	}

	r.pipeline.config.Logger.LogAttrs(ctx, slog.LevelWarn, "effects were not applied after an external call",
		slog.String("message_id", c.MessageID),
		slog.String("reason", cmp.Or(c.Ignored, "stale")),
		slog.Any("steps", names),
		slog.String("fix", "The get command shows the results of the calls. To compensate in the handler, read the "+
			"document instead of using SetVersion or OrIgnore, and call worker.OnceResult; "+
			"see docs/guides/external-calls.md."))
}
