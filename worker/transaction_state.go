package worker

import (
	"crypto/rand"
	"fmt"

	"github.com/orderworker/orderworker/worker/internal/steps"
)

// The race: a write whose response was lost may be stored. Suppose that pass 1 sends a commit and
// times out. If pass 2 repeats that commit and finds the record, the effects of the run are stored.
// If pass 2 runs the handler again and finds the record, the effects of the new run are not stored.
// So the stage records exactly what the previous pass has left, and each new run or claim gets a
// new attempt ID, by which it tells its own record from an earlier one.
//
// Once a transaction is admitted, no other file changes its stage, run, lease, attempt ID or claim,
// except in a copy. A test checks that.

// A stage says whether a transaction has a claim, a run and a commit, and thus where its next pass
// begins. It does not say how a pass has ended: a committed message keeps its stage, and makes no
// further pass. For example:
//
//   - A new message goes through admitted, ready, ran and prepared.
//   - If its commit times out, it stays prepared, and the next pass repeats the same write.
//   - If a document that it read has changed, it goes from prepared to ran, and then through ready,
//     ran and prepared again.
//   - A claimed message goes through admitted, ready, claiming, claimed, ranClaimed and
//     preparedClaimed. It is prepared once the commit has replaced the claim.
//   - If its handler fails, it goes from ranClaimed to ran as the claim is released, and to ready
//     in the next pass.
//
// The SQL transaction of a run in a [TxStore] adds no stage: see [transaction.endOpenTx].
type stage int

const (
	// stageAdmitted: the next pass looks up the inbox record, if the message needs that.
	stageAdmitted stage = iota
	// stageReady: there is neither a claim nor a run. The next pass claims, if the message needs a
	// claim, and runs.
	stageReady
	// stageClaiming: the claim may or may not be stored. The next pass repeats its write.
	stageClaiming
	// stageClaimed: the claim is held, and there is no run. A pass that begins here releases the
	// claim, which an earlier pass has left, and claims anew.
	stageClaimed
	// stageRan: there is a run, but no commit to write. The next pass discards the run.
	stageRan
	// stageRanClaimed is stageRan with the claim held.
	stageRanClaimed
	// stagePrepared: the commit holds the effects of the run. The next pass repeats only the
	// commit.
	stagePrepared
	// stagePreparedClaimed is stagePrepared with the claim held.
	stagePreparedClaimed
)

func (s stage) String() string {
	return [...]string{
		"admitted", "ready", "claiming", "claimed", "ran", "ranClaimed", "prepared", "preparedClaimed",
	}[s]
}

// holdsClaim reports whether the claim is known to have been stored.
func (s stage) holdsClaim() bool {
	return s == stageClaimed || s == stageRanClaimed || s == stagePreparedClaimed
}

func (s stage) prepared() bool { return s == stagePrepared || s == stagePreparedClaimed }

// A transition maps each stage in which it may happen to the next.
type transition map[stage]stage

// transitions is keyed by the name of the method that makes the transition. The comment of each
// method says when that happens.
var transitions = map[string]transition{
	"lookedUp":    {stageAdmitted: stageReady},
	"beginClaim":  {stageReady: stageClaiming, stageRan: stageClaiming},
	"claimStored": {stageClaiming: stageClaimed},
	"beginRun":    {stageReady: stageRan, stageClaimed: stageRanClaimed},
	"prepare": {
		stageRan:             stagePrepared,
		stageRanClaimed:      stagePreparedClaimed,
		stagePreparedClaimed: stagePreparedClaimed,
	},
	"replaceClaim":   {stagePrepared: stagePrepared},
	"withdrawCommit": {stagePrepared: stageRan, stagePreparedClaimed: stageRanClaimed},
	"discardRun":     {stageRan: stageReady, stagePrepared: stageReady, stageRanClaimed: stageClaimed},
	"claimCompleted": {stagePreparedClaimed: stagePrepared},
	"dropClaim": {
		stageClaiming:        stageReady,
		stageClaimed:         stageReady,
		stageRanClaimed:      stageRan,
		stagePrepared:        stageRan,
		stagePreparedClaimed: stageRan,
	},
}

// advance makes a transition. One that is not in the table is a bug in this package, and going on
// could commit the wrong effects.
func (t *transaction) advance(name string) {
	next, ok := transitions[name][t.stage]
	if !ok {
		panic(fmt.Sprintf("worker: internal error: %s in stage %s", name, t.stage))
	}
	t.stage = next
}

// newAttempt gives the commit an ID that no earlier write has carried.
func (t *transaction) newAttempt() {
	t.formerAttempts = append(t.formerAttempts, t.commit.Attempt)
	t.commit.Attempt = rand.Text()
}

// lookedUp records that the lookup has found no inbox record in the way, or was not needed.
func (t *transaction) lookedUp() { t.advance("lookedUp") }

// beginClaim prepares to write a claim, as a new attempt. It precedes every claimed run. The stage
// is ran if a reconciler has just been asked.
func (t *transaction) beginClaim(claim ClaimRecord, history steps.History) {
	t.advance("beginClaim")
	t.run = nil
	t.newAttempt()
	t.lease = newLease(t.need.leaseConfig(t.pipeline.leases), t.commit, claim, history)
}

// claimStored records that the store has accepted the claim.
func (t *transaction) claimStored(claim *ClaimRecord) {
	t.advance("claimStored")
	t.commit.Claim = claim
}

// beginRun starts the run of a handler or a reconciler. For a follower in a group commit, pending
// holds the documents as the group would commit them. Otherwise it is nil.
func (t *transaction) beginRun(pending []Read) *run {
	t.advance("beginRun")
	t.run = &run{
		pipeline:   t.pipeline,
		partition:  t.commit.PartitionKey(),
		lease:      t.lease,
		turn:       t.turn,
		drain:      t.drain,
		stepGate:   t.stepGate,
		pending:    pending,
		unkeyedRun: t.unkeyedRun,

		callsNothing: t.need.callsNothing,
	}
	if t.turn != nil {
		t.run.cached = t.turn.Cached()
	}
	return t.run
}

// prepare makes valid effects the commit to write. It replaces a prepared commit only if a claimed
// message is ignored after an external call: see [transaction.recordIgnored].
func (t *transaction) prepare(effects Effects, messages []Sending) {
	t.advance("prepare")

	c := &t.commit
	c.Documents = effects.Documents
	c.Changes = markSenderTTLs(effects.Changes, t.message.Body)
	c.Version = effects.Version
	c.Messages = messages
	c.Replay = effects.replay
	c.Outcome = effects.Outcome
	c.Ignored = effects.ignored
	c.Lineage.listSent(messages, effects.Messages, t.pipeline.manifest)

	// A handler that wants no record still gets one unless its effects can safely be applied twice.
	wantsNoRecord := effects.withoutRecord && t.lease == nil && !effects.resolved
	c.WithoutRecord = wantsNoRecord && effects.repeatable() && !t.run.observed().stateful
	c.ImpliedRecord = wantsNoRecord && !c.WithoutRecord
	c.ReusableKey = wantsNoRecord
}

// replaceClaim makes the prepared commit complete another attempt's expired claim, as a reconciler
// or an operator has decided.
func (t *transaction) replaceClaim(expired *ClaimRecord, recorded []steps.Step) {
	t.advance("replaceClaim")
	t.commit.Claim = expired
	t.commit.Steps = exportSteps(steps.Bare(recorded))
}

// withdrawCommit gives up the prepared commit, so that the handler runs again. Usually a read is
// outdated, or a new run may return other changes.
func (t *transaction) withdrawCommit() { t.advance("withdrawCommit") }

// discardRun drops the run, before the next one or after its group has failed. The next run is a
// new attempt, so it cannot mistake a late write of this one for its own.
func (t *transaction) discardRun() {
	t.advance("discardRun")
	t.run = nil
	t.newAttempt()
}

// claimCompleted records that the commit has taken the place of the claim.
func (t *transaction) claimCompleted() {
	t.advance("claimCompleted")
	t.forgetLease()
}

// dropClaim forgets the claim without writing it, along with any commit that depends on it. The
// claim has been released, lost, or left to a hung handler. In the stage prepared, it is the
// expired claim that the commit was to replace, and another attempt has taken it over.
func (t *transaction) dropClaim() {
	t.advance("dropClaim")
	t.commit.Claim = nil
	t.commit.Steps = nil
	if t.lease != nil {
		t.forgetLease()
	}
}

func (t *transaction) forgetLease() {
	t.lease.stopRenewing()
	t.recordLeaseUsage()
	t.lease = nil
}
