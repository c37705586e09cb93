package worker

import (
	"context"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/body"
	"github.com/orderworker/orderworker/worker/internal/consumer"
	"github.com/orderworker/orderworker/worker/internal/drain"
	"github.com/orderworker/orderworker/worker/internal/supervise"
	"github.com/orderworker/orderworker/worker/internal/turns"
	"github.com/orderworker/orderworker/worker/reason"
)

// The race: two deliveries of one key may run at once, in this process or in others, and either may
// stop at any point. Only the store's atomic commit decides between them. This file orders the
// steps of a pass, and the other transaction files each handle one thing that can happen between
// two steps.

// maxRunsPerPass bounds the reruns that happen without a backoff.
const maxRunsPerPass = 3

// releaseTime is the timeout for the first attempt to release a claim after the last pass.
const releaseTime = 2 * time.Second

// A transaction takes one message from admission to its commit, over one or more passes. It belongs
// to one goroutine, and its methods are in the files transaction*.go.
//
// A pass is a series of steps. Each returns a [result] to end the pass, or nil to let it go on.
type transaction struct {
	arrival // at the locator's home, unless the record is at an earlier location

	handler  Handler
	admitted bool
	locator  locator
	need     claimNeed
	// exemption is nil unless the message runs without having been admitted.
	exemption *exemption

	// mayRepeat is true if the message is looked up like a redelivery.
	mayRepeat bool
	// deadLettered is true if the message is in the dead-letter queue or about to be moved there.
	deadLettered bool
	// recheck is true if the next pass must find out whether another delivery has committed.
	recheck bool

	// These change only in transaction_state.go.
	stage stage
	run   *run   // the latest run, or nil
	lease *lease // the claim that is or may be held, or nil
	// formerAttempts are the IDs of discarded attempts, whose writes may have landed late.
	formerAttempts []string

	turn *turn // the partition turn that is held, or nil
	// drain is the graceful stop that runs observe, or nil.
	drain *drain.Drain
	// beforeRun is [consumer.Gate.BeforeRun] for the current pass, or nil.
	beforeRun func(context.Context)
	// raced is true once a write that the transaction has no response to may have committed the
	// key.
	raced bool
	// lockedAt is when every earlier delivery had ended. It is zero outside of a worker.
	lockedAt time.Time
	// stuck is open while a handler or store call that ignored its context is still running.
	stuck <-chan struct{}

	// result is that of admission, the latest pass or an interruption.
	result result
	runs   int
	cost   cost
}

// admit starts the transaction of a message for h. A message that is refused has a result and needs
// no pass.
func (t *transaction) admit(m *azservicebus.ReceivedMessage, h Handler) {
	p := t.pipeline
	message, refusal := p.manifest.admitter().Admit(m)
	if refusal != nil {
		t.handleRefusal(m, h, refusal)
		return
	}

	*t = transaction{handler: h, admitted: true}
	t.arrival = newArrival(p, &message, body.IsRequest(m))
	t.locator = locator{
		pipeline: p,
		home:     location{message.Key, message.Partition},
		homeID:   message.DocumentID,
		earlier:  p.manifest.earlierLocations(m),
	}
	t.need = newClaimNeed(p)
	t.mayRepeat = m.DeliveryCount > 1 || p.manifest.mayRepeatEmbedded(m)

	found := inspect(h, message)
	t.setRoute(found.path)
	t.need.callsNothing = found.unclaimed
	t.need.unqueued = t.request
}

// pass takes a message from its stage to a result, and stores that.
func (t *transaction) pass(ctx context.Context, g consumer.Gate) {
	t.drain = g.Drain()
	t.beforeRun = g.BeforeRun
	if t.exemption != nil {
		t.result = *t.runExempt(ctx, g)
		return
	}

	runs := t.runs
	res := t.tryWithReruns(ctx, g)

	if t.need.missed(res) {
		t.need.inherit()
		if t.stage.prepared() {
			t.withdrawCommit()
		}
		res = t.tryWithReruns(ctx, g)
	}

	res = t.readReplay(ctx, g, res)
	if t.runs == runs { // without a new run, the last failure is still the best explanation
		res = res.withDetailOf(&t.result)
	}
	t.result = *res
}

// tryWithReruns looks up the inbox record if necessary, and tries to commit. The result is not nil.
func (t *transaction) tryWithReruns(ctx context.Context, g consumer.Gate) *result {
	res := t.lookUpBeforeRun(ctx, g)

	for n := 1; res == nil; n++ {
		res = t.try(ctx, g)
		freed := res.handlerRetries() && t.run != nil && t.run.freedStep
		if n < maxRunsPerPass && (freed || t.run.failedAddedCheck(res)) {
			res = nil
		}
	}
	return res
}

// try commits at most one run, and then deals with its reads, late writes, its claim and its turn.
func (t *transaction) try(ctx context.Context, g consumer.Gate) *result {
	t.noteLateWrites()
	res := t.runAndCreate(ctx, g)
	t.endOpenTx(res)
	res = t.confirmReads(ctx, g, res)
	res = t.awaitLateWrites(ctx, g, res)
	res = t.concludeClaim(ctx, g, res)

	// A claimed result keeps its turn through an outage, or the next message would overtake it.
	if !t.mustHold() || res.cause != CauseUnavailable {
		t.endTurn(res)
	}
	return res
}

// runAndCreate waits for the message's turn, runs the handler unless a commit is already prepared, and
// commits. While it waits, the message may be committed in another's group. The result is not nil.
func (t *transaction) runAndCreate(ctx context.Context, g consumer.Gate) *result {
	if t.stage.prepared() {
		if res := t.awaitPace(ctx, g); res != nil {
			return res
		}
		return t.commitWithFollowers(ctx, g)
	}

	// After a failed read, the next run waits for the store like any other store call.
	afterStoreFailure := t.run != nil && t.run.storeFailed()
	if t.run != nil {
		t.discardRun()
	}

	for place := t.joinQueue(); place != nil && t.turn == nil; {
		call, res := awaitCall(ctx, g, place, t.stage.prepared())
		solo := false
		switch call {
		case turns.Run:
			if g.Failing() && place.Yield() {
				continue
			}

			t.turn = place
			place.Limit(turnPatience)
			continue
		case turns.LookUp:
			res = t.withStore(ctx, g, t.lookUp)
		case turns.Follow:
			res, solo = t.follow(ctx, g, place.Invitation(), afterStoreFailure)
		}

		if res != nil {
			place.Leave(nil)
			return res
		}
		place.Resume(solo)
	}

	if !t.stage.prepared() {
		if res := t.awaitPace(ctx, g); res != nil {
			return res
		}
		if res := t.runWhenAllowed(ctx, g, nil, afterStoreFailure); res != nil {
			return res
		}
	}
	return t.commitWithFollowers(ctx, g)
}

// runWhenAllowed claims the message if claims are on, and runs the handler. Without a result, a commit
// is prepared. pending is as in [transaction.beginRun], and afterStoreFailure makes the run a store step.
func (t *transaction) runWhenAllowed(ctx context.Context, g consumer.Gate, pending []Read, afterStoreFailure bool) *result {
	// Claiming inside the gate avoids holding a claim through a downstream outage.
	var res *result
	err := g.Handler(ctx, func() {
		res = t.claim(ctx, g)
		switch {
		case res != nil, t.stage.prepared():
		case afterStoreFailure:
			res = t.withStore(ctx, rerunGate{g}, func(ctx context.Context) *result {
				return t.runHandler(ctx, pending)
			})
		default:
			res = t.runHandler(ctx, pending)
		}
	})

	switch {
	case err != nil:
		return denied(err)
	case res != nil:
		return res
	}
	return t.releaseUnusedClaim(ctx, g)
}

func (t *transaction) runHandler(ctx context.Context, pending []Read) *result {
	if supervise.Closed(t.drain.Halfway()) { // the claim or a reconciler has taken that long
		return denied(ErrStopping)
	}

	t.runs++
	if t.lease != nil {
		return t.runClaimed(ctx)
	}
	return t.callHandler(ctx, t.handler, pending)
}

// writeAndJudge writes the prepared commit and judges the response, so the result is not nil. Repeating it
// keeps the attempt ID, so the store recognises an earlier write whose response was lost.
func (t *transaction) writeAndJudge(ctx context.Context) *result {
	if id := t.run.observed().changed; id != "" {
		return t.run.writeFailed(ctx, &StateMovedError{Document: id, Cause: errReadOutdated}, t.runs)
	}
	if t.hung() {
		return storeFailed(ctx, supervise.ErrStuck, t.runs)
	}

	p, l, c, commit := t.pipeline, t.lease, t.commitToWrite(), t.run.commitCall()
	key := t.recordKey()
	p.lateWrites.begin(key)
	outcome, err := callStore(ctx, p.calls, func(ctx context.Context) (Outcome, error) {
		if l != nil {
			return l.complete(ctx, c, commit)
		}
		return commit(ctx, c)
	})
	p.lateWrites.end(key, outcome, err)
	t.recordCall(cost{outcome.Calls, outcome.Charge}, err)
	if err != nil {
		return t.run.writeFailed(ctx, err, t.runs)
	}

	res := t.judge(outcome)
	if c.Claim != nil && outcome.Existing != nil && res.cause != CauseCommitted { // another attempt took over
		t.dropClaim()
	}
	return res
}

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

// handleRefusal starts the transaction of a message that admission has refused.
func (t *transaction) handleRefusal(m *azservicebus.ReceivedMessage, h Handler, refusal *reason.Refusal) {
	var e *exemption
	message, readable := t.pipeline.manifest.admitter().Decode(m)
	if readable {
		e = newUnkeyedRun(h, message, refusal)
	}
	if e == nil {
		t.result = *refused(refusal)
		return
	}

	*t = transaction{arrival: newArrival(t.pipeline, &message, body.IsRequest(m)), handler: e.guard(h), exemption: e}
	t.setRoute(inspect(h, message).path)
	t.need.callsNothing = e.ignoring()
	t.lookedUp() // it can have no record
}

// refused reports whether admission has ended the transaction.
func (t *transaction) refused() bool { return !t.admitted && t.exemption == nil }

// runExempt runs the handler of a message that has an exemption. The result is not nil.
func (t *transaction) runExempt(ctx context.Context, g consumer.Gate) *result {
	if t.run != nil {
		t.discardRun()
	}

	var res *result
	err := g.Handler(ctx, func() { res = t.exemption.conclude(ctx, t.runHandler(ctx, nil)) })
	if err != nil {
		return denied(err)
	}
	return res
}

// interrupt stores why there is no next pass.
func (t *transaction) interrupt(err error) { t.result = *denied(err).withDetailOf(&t.result) }

// turnAway stores the store's failure as the reason why there is no first pass.
func (t *transaction) turnAway(ctx context.Context, err error) { t.result = *storeFailed(ctx, err, 0) }

// mustHold reports whether giving up the transaction could leave the message in doubt.
func (t *transaction) mustHold() bool { return t.lease != nil }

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
