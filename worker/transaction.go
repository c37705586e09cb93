package worker

import (
	"context"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/body"
	"github.com/orderworker/orderworker/worker/internal/consumer"
	"github.com/orderworker/orderworker/worker/internal/drain"
	"github.com/orderworker/orderworker/worker/internal/supervise"
	"github.com/orderworker/orderworker/worker/reason"
)

// Every message takes this path, and the functions below follow it in order:
//
//  1. Admit. [transaction.admit] finds the message's key and hashes its content.
//  2. Run. [transaction.runHandler] calls the handler, which returns effects and writes nothing.
//  3. Create. [transaction.create] stores the effects and the key's inbox record in one atomic
//     write. If the record exists, nothing is stored, and the store returns that record. In Cosmos
//     DB this is the 409.
//  4. Judge. [incomingMessage.judge], in incoming_message.go, has [Judge] compare an existing record
//     with the message. Equal content is a duplicate, and other content is a conflict, whose
//     description comes from deadletter.go.
//  5. Settle. Package consumer completes a message that is created or a duplicate, and dead-letters
//     a conflict: see the end of [transaction.pass].
//
// Only the create prevents a double effect. Suppose that replica A creates the record and crashes
// before it settles. Service Bus delivers the message again, to replica B. B's lookup finds the
// record, or else its create fails on it. The hashes are equal, so B completes the message and
// stores nothing. The same happens if A and B run at once.
//
// Everything else is a detour, and is marked as one. A detour does nothing unless the condition in
// its comment holds, and none holds for a new order under the default settings while the store is
// healthy. Every message also passes through transaction_run.go, which calls the handler,
// transaction_gate.go and transaction_state.go. The remaining files transaction_*.go implement the
// detours, and each opens with the race that it handles. The package comment defines the terms.

// A transaction takes one message from admission to its commit, over one or more passes. It is only
// state in memory: the store's own transaction is the single write of step 3. It belongs to one
// goroutine.
//
// A method that returns a [result] ends the pass with it, or returns nil to let the pass go on. A
// method that is also given a result returns that one, or another that overrides it.
type transaction struct {
	incomingMessage // the message and its commit

	handler  Handler
	admitted bool
	locator  locator
	need     claimNeed
	// unkeyedRun is nil unless the message runs although it lacks its key or partition.
	unkeyedRun *unkeyedRun

	// mayRepeat is true if the message may be committed already, as a redelivery may.
	mayRepeat bool
	// recheck is true if the next pass must find out whether another delivery has committed.
	recheck bool

	// These change only in transaction_state.go.
	stage stage
	run   *run   // the latest run, or nil
	lease *lease // the hold on a claim that is or may be stored, or nil
	// formerAttempts are the IDs of discarded attempts, whose writes may have landed late.
	formerAttempts []string

	turn *turn // the partition turn that is held, or nil
	// drain is the graceful stop that runs observe, or nil.
	drain *drain.Drain
	// stepGate is that of the latest claim, or nil.
	stepGate *stepGate
	// beforeRun is [consumer.Gate.BeforeRun] for the current pass, or nil.
	beforeRun func(context.Context)
	// hadLateWrite is true once this process has had a write for the key that was in flight or got
	// no response. That write may have committed the key.
	hadLateWrite bool
	// lockedAt is when the message or its session was locked, so every earlier delivery had ended
	// by then. It is zero outside of a worker.
	lockedAt time.Time
	// stuck is open while a handler or store call that ignored its context is still running.
	stuck <-chan struct{}

	// result is that of admission, the latest pass or an interruption.
	result result
	runs   int
	cost   cost
}

// admit starts the transaction of a message for h: it derives the key, the partition and the hash.
// A message that admission refuses has its result at once, and needs no pass.
func (t *transaction) admit(m *azservicebus.ReceivedMessage, h Handler) {
	p := t.pipeline
	message, refusal := p.manifest.admitter().Admit(m)
	if refusal != nil {
		t.handleRefusal(m, h, refusal)
		return
	}

	*t = transaction{handler: h, admitted: true}
	t.incomingMessage = newIncomingMessage(p, &message, body.IsRequest(m))
	t.locator = locator{
		pipeline: p,
		home:     location{message.Key, message.Partition},
		homeID:   message.DocumentID,
		earlier:  p.manifest.earlierLocations(m),
	}
	t.need = newClaimNeed(p)
	t.mayRepeat = m.DeliveryCount > 1 || p.manifest.mayRepeatEmbedded(m)

	declared := inspect(h, message)
	t.setRoute(declared.path)
	t.need.callsNothing = declared.unclaimed
	t.need.unqueued = t.isRequest
}

// pass tries to commit the message, and leaves the result in t.result. It continues at
// the [stage] that the previous pass has left. g says when a run or a store call may begin.
func (t *transaction) pass(ctx context.Context, g consumer.Gate) {
	t.drain = g.Drain()
	t.beforeRun = g.BeforeRun

	// Detour, unkeyed run: if the message lacks its key or partition, but will store nothing.
	if t.unkeyedRun != nil {
		t.result = *t.runUnkeyed(ctx, g)
		return
	}

	// Detour, lookup: if the message may be committed already, as on a redelivery.
	runsBefore := t.runs
	res := t.lookUpBeforeRun(ctx, g)
	if res == nil {
		res = t.tryWithReruns(ctx, g)
	}

	// Detour, claims: if the handler is [Unclaimed], but the key has an expired claim.
	res = t.retryWithClaim(ctx, g, res)

	// Detour, replay: if the message is a duplicate of one that sent messages.
	res = t.readReplay(ctx, g, res)

	if t.runs == runsBefore { // without a new run, the last failure is still the best explanation
		res = res.withDetailOf(&t.result)
	}

	// Settle. The pass only hands its result over, through [job.Status]. In package consumer,
	// delivery.passUntilDecided asks policy.Config.Next for a settlement or another pass, and
	// delivery.settle completes, dead-letters, abandons or defers the message.
	t.result = *res
}

// maxRunsPerPass bounds the runs that follow each other without a backoff.
const maxRunsPerPass = 3

// tryWithReruns calls [transaction.try], normally once. The result is not nil.
//
// It repeats the run and its create, up to [maxRunsPerPass] runs in all, if the worker itself has
// made the run fail: by checking reads that turned out to be outdated, or by withholding a [Once]
// step that is now allowed. The loops inside the create cannot do that, because they repeat the
// same effects. The consumer's loop of passes comes too late for [Pipeline.Process], which makes
// only one pass, and whose callers do not expect to retry a condition that their handler never set.
func (t *transaction) tryWithReruns(ctx context.Context, g consumer.Gate) *result {
	for n := 1; ; n++ {
		res := t.try(ctx, g)

		stepNowAllowed := res.handlerRetries() && t.run != nil && t.run.freedStep
		rerunHelps := stepNowAllowed || t.run.failedAddedCheck(res)
		if !rerunHelps || n == maxRunsPerPass {
			return res
		}
	}
}

// try runs, creates and judges once, and then makes sure that the result can stand. The result is
// not nil.
func (t *transaction) try(ctx context.Context, g consumer.Gate) *result {
	t.noteLateWrites() // for awaitLateWrites
	res := t.runAndCreate(ctx, g)

	// Detour, SQL transactions: if the run has left one open.
	t.endOpenTx(res)

	// Detour, validation of reads: if the run has committed nothing, and either has read documents
	// or ends a [Request] for good.
	res = t.confirmReads(ctx, g, res)

	// Detour, late writes: if res gives up on a message that an earlier write may still commit.
	res = t.awaitLateWrites(ctx, g, res)

	// Detour, claims: if the message has a claim, which is now completed, released or kept.
	res = t.concludeClaim(ctx, g, res)

	// Detour, partition turns: if the message has its partition's turn.
	t.endTurnAfterTry(res)
	return res
}

// runAndCreate runs the handler and commits its effects. The result is not nil.
func (t *transaction) runAndCreate(ctx context.Context, g consumer.Gate) *result {
	// If the create of an earlier pass has failed, as in an outage, only the create is repeated.
	if t.stage.prepared() {
		if res := t.awaitPace(ctx, g); res != nil {
			return res
		}
		return t.create(ctx, g)
	}

	afterStoreFailure := t.run != nil && t.run.storeFailed()
	if t.run != nil {
		t.discardRun()
	}

	// Detour, partition turns: if messages share the partition, and handlers read or are claimed.
	if res := t.awaitTurn(ctx, g, afterStoreFailure); res != nil {
		return res
	}
	if t.stage.prepared() { // it has run while it waited, for a group commit that left it out
		return t.create(ctx, g)
	}

	// Detour, pacing: if the store has recently answered 429.
	if res := t.awaitPace(ctx, g); res != nil {
		return res
	}

	if res := t.runWhenAllowed(ctx, g, nil, afterStoreFailure); res != nil {
		return res
	}
	return t.create(ctx, g)
}

// runWhenAllowed runs the handler once g allows it. Without a result, a commit is prepared.
//
// pending is nil except in a group commit: see [transaction.beginRun]. afterStoreFailure is true if
// the store has failed a read of the previous run. This run then waits for the circuit breaker,
// like any other store call.
func (t *transaction) runWhenAllowed(
	ctx context.Context,
	g consumer.Gate,
	pending []Read,
	afterStoreFailure bool,
) *result {
	var res *result
	err := g.Handler(ctx, func() {
		// Detour, claims: if they are on. The gate comes first, so that no claim is held while the
		// gate waits for a dependency. A [Reconciler] may prepare the commit in place of a run.
		res = t.claim(ctx, g)
		if res != nil || t.stage.prepared() {
			return
		}

		if afterStoreFailure {
			res = t.withStore(ctx, rerunGate{g}, func(ctx context.Context) *result {
				return t.runHandler(ctx, pending)
			})
			return
		}
		res = t.runHandler(ctx, pending)
	})

	switch {
	case err != nil:
		return notStarted(err)
	case res != nil:
		return res
	}

	// Detour, claims: if a claimed run has made no call, and wants no inbox record.
	return t.releaseUnusedClaim(ctx, g)
}

// runHandler calls the handler once. Without a result, its effects are prepared as t.commit.
func (t *transaction) runHandler(ctx context.Context, pending []Read) *result {
	// No run begins in the second half of a graceful stop. The gate has checked that, but a claim
	// or a reconciler may have taken long since.
	if supervise.Closed(t.drain.Halfway()) {
		return notStarted(ErrStopping)
	}

	t.runs++
	if t.lease != nil { // Detour, claims: if the message holds one.
		return t.runClaimed(ctx)
	}
	return t.callHandler(ctx, t.handler, pending)
}

// create commits the prepared effects together with the inbox record, and returns the judgement.
// The result is not nil.
func (t *transaction) create(ctx context.Context, g consumer.Gate) *result {
	// Detour, manifest: if this is the program's first change of a document.
	if len(t.commit.Changes) > 0 {
		t.pipeline.manifest.recordChanges(ctx)
	}

	r, began := t.run, time.Now()
	defer func() { r.committing = time.Since(began) }()

	// Detour, group commit: if it is on, and other messages wait for this one's turn.
	if res := t.leadGroup(ctx, g); res != nil {
		return res
	}

	// Detour, SQL transactions: if the handler has opened one.
	if r.txState.Open {
		return t.commitOpenTx(ctx, g)
	}

	r.validated = false // any earlier check of the reads was for an earlier write
	res := t.withStore(ctx, g, t.writeAndJudge)

	// Detour, validation of reads: if the write has failed, and the run read or changed documents.
	return t.repeatOrWithdraw(ctx, g, res)
}

// writeAndJudge sends the prepared commit to [Store.Commit], and judges the store's response. The
// result is not nil. A repeated call keeps the attempt ID, so an earlier write whose response was
// lost is judged [Own].
func (t *transaction) writeAndJudge(ctx context.Context) *result {
	if id := t.run.observed().changed; id != "" { // the run has seen two versions of a document
		return t.run.writeFailed(ctx, &StateMovedError{Document: id, Cause: errReadOutdated}, t.runs)
	}
	if t.hung() {
		return storeFailed(ctx, supervise.ErrStuck, t.runs)
	}

	p, lease, key := t.pipeline, t.lease, t.recordKey()
	c := t.commitToWrite()
	storeCommit := t.run.commitFunc() // Store.Commit, unless the handler has run SQL

	p.lateWrites.begin(key)
	outcome, err := callStore(ctx, p.calls, func(ctx context.Context) (Outcome, error) {
		if lease != nil { // Detour, claims: the commit replaces the claim.
			return lease.complete(ctx, c, storeCommit)
		}
		return storeCommit(ctx, c)
	})
	p.lateWrites.end(key, outcome, err)

	t.recordCall(cost{outcome.Calls, outcome.Charge}, err)
	if err != nil {
		return t.run.writeFailed(ctx, err, t.runs)
	}

	// Judge. A 409 is no error: outcome.Existing then holds the record that was in the way.
	res := t.judge(outcome)

	claimTakenOver := c.Claim != nil && outcome.Existing != nil && res.cause != CauseCommitted
	if claimTakenOver {
		t.dropClaim()
	}
	return res
}

// releaseTime is the timeout for the first attempt to release a claim after the last pass.
const releaseTime = 2 * time.Second

// finish gives up the turn and the claim after the last pass, even if ctx has ended. It does not
// change the result. Every transaction that has made a pass ends here.
//
// If a store outage prevents the release, it is repeated until d is over, because only this process
// knows whether the claim's last call was made, and with what result. d is nil for a caller that
// could never end that work; its claim then runs out.
func (t *transaction) finish(ctx context.Context, d *drain.Drain) {
	t.endTurn(&t.result)
	l := t.lease
	if l == nil {
		return
	}

	first, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTime)
	defer cancel()

	err := l.end(first, t.ending(&t.result))
	t.dropClaim()
	if err == nil || !classify(err).outage() {
		return
	}

	t.need.calls.unstored = l.unstored()
	t.need.calls.warnIfUnstored(ctx, t.pipeline.config.Logger, &t.commit)
	l.saveEventually(ctx, d)
}

// blameWithheld gives a message whose deliveries have run out the result that the end of the retry
// period would have given it. Its operator must learn that reprocessing makes the withheld call.
func (t *transaction) blameWithheld() {
	if t.run != nil && t.run.withheldResult != nil && t.result.handlerRetries() {
		t.result = *t.run.withheldResult
	}
}

// handleRefusal starts the transaction of a message that admission has refused. The refusal is its
// result, unless the message can have an [unkeyedRun].
func (t *transaction) handleRefusal(m *azservicebus.ReceivedMessage, h Handler, refusal *reason.Refusal) {
	p := t.pipeline

	var e *unkeyedRun
	message, readable := p.manifest.admitter().Decode(m)
	if readable {
		e = newUnkeyedRun(h, message, refusal)
	}
	if e == nil {
		t.result = *refused(refusal)
		return
	}

	*t = transaction{handler: e.guard(h), unkeyedRun: e}
	t.incomingMessage = newIncomingMessage(p, &message, body.IsRequest(m))
	t.setRoute(inspect(h, message).path)
	t.need.callsNothing = e.ignoring()
	t.lookedUp() // it can have no record
}

// refused reports whether admission has ended the transaction.
func (t *transaction) refused() bool { return !t.admitted && t.unkeyedRun == nil }

// runUnkeyed runs the handler of a message that lacks its key or partition. The result is not nil.
func (t *transaction) runUnkeyed(ctx context.Context, g consumer.Gate) *result {
	if t.run != nil {
		t.discardRun()
	}

	var res *result
	err := g.Handler(ctx, func() { res = t.unkeyedRun.conclude(ctx, t.runHandler(ctx, nil)) })
	if err != nil {
		return notStarted(err)
	}
	return res
}

// interrupt stores err, the reason why the next pass cannot begin, as the result.
func (t *transaction) interrupt(err error) { t.result = *notStarted(err).withDetailOf(&t.result) }

// failBeforePass ends a transaction before its first pass, with the store's failure as the result.
func (t *transaction) failBeforePass(ctx context.Context, err error) {
	t.result = *storeFailed(ctx, err, 0)
}

// mayHoldClaim reports whether the message holds a claim, or may hold one. Giving up the
// transaction could then leave an external call in doubt.
func (t *transaction) mayHoldClaim() bool { return t.lease != nil }

// export returns the public form of a result, which may be nil.
func (t *transaction) export(res *result) Result {
	if res == nil {
		res = &result{}
	}

	return Result{
		Cause:       res.cause,
		Admitted:    t.admitted,
		Message:     t.message,
		Commit:      t.commit,
		Outcome:     res.outcome,
		Judgement:   res.judgement,
		Reason:      res.reason,
		Detail:      res.detail,
		ArrivedHash: res.arrivedHash,
		Differences: res.differences,
		HandlerRuns: t.runs,
		RetryAfter:  res.retryAfter,
		Err:         res.err,
		Calls:       t.cost.calls,
		Charge:      t.cost.charge,
	}
}
