package worker

import (
	"crypto/rand"
	"fmt"

	"github.com/orderworker/orderworker/worker/internal/steps"
)

// The race: a write whose response was lost may be stored, so a later pass must know exactly what
// an earlier one has left, and must not mistake an abandoned write for its own. The stage records
// the first, and a new attempt ID ensures the second.
//
// No other file assigns the stage, the run, the lease, the attempt ID or the commit's claim.
// docs/contributing/design.md explains the table, and tests check both statements.

// A stage says what a transaction has, and thus where its next pass begins.
type stage int

const (
	// stageAdmitted: the inbox record has not been looked up.
	stageAdmitted stage = iota
	// stageReady: there is neither a claim nor a run.
	stageReady
	// stageClaiming: the claim may or may not be stored. Its write is repeated.
	stageClaiming
	// stageClaimed: the claim is held, and there is no run.
	stageClaimed
	// stageRan: there is a run, but no commit to write. The next pass discards the run.
	stageRan
	stageRanClaimed
	// stagePrepared: the commit holds the effects of the run. Only the commit is repeated.
	stagePrepared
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

// transitions is keyed by the name of the method that makes the transition.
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

// lookedUp records that no inbox record is known to be in the way.
func (t *transaction) lookedUp() { t.advance("lookedUp") }

// beginClaim prepares to write a claim, as a new attempt.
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

// beginRun starts a run. pending is the state of the group that has invited the message, if any.
func (t *transaction) beginRun(pending []Read) *run {
	t.advance("beginRun")
	t.run = &run{
		pipeline:  t.pipeline,
		partition: t.commit.PartitionKey(),
		lease:     t.lease,
		turn:      t.turn,
		drain:     t.drain,
		pending:   pending,
		exemption: t.exemption,

		callsNothing: t.need.callsNothing,
	}
	if t.turn != nil {
		t.run.cached = t.turn.Cached()
	}
	return t.run
}

// prepare makes valid effects the commit to write.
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

	omit := effects.withoutRecord && t.lease == nil && !effects.resolved
	c.WithoutRecord = omit && effects.repeatable() && !t.run.observed().stateful
	c.ImpliedRecord = omit && !c.WithoutRecord
	c.ReusableKey = omit
}

// replaceClaim makes the prepared commit complete another attempt's expired claim.
func (t *transaction) replaceClaim(expired *ClaimRecord, recorded []Step) {
	t.advance("replaceClaim")
	t.commit.Claim = expired
	t.commit.Steps = recorded
}

// withdrawCommit gives up the prepared commit, so that the next pass runs the handler again.
func (t *transaction) withdrawCommit() { t.advance("withdrawCommit") }

// discardRun drops the run. The next one is a new attempt, so it cannot mistake a late write of
// this one for its own.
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

// dropClaim forgets the claim without writing it, along with any commit that depends on it.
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
