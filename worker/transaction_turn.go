package worker

import (
	"context"
	"slices"
	"time"

	"github.com/orderworker/orderworker/worker/internal/consumer"
	"github.com/orderworker/orderworker/worker/internal/turns"
)

// The race: this process's messages in one partition would keep invalidating each other's reads.
// Suppose that messages A and B load one counter at the same time. A commits, so B's commit fails
// and B runs again. They take turns instead, and hold no slot while they wait. B then gets the
// counter as A has committed it, without a read. Between replicas there are no turns: both run, and
// the loser runs again.
//
// With group commit, messages that wait may be committed in the group of the one that has the turn:
// see group.go. A follower runs on writes that are not committed yet, so its result stands only if
// the group commits.

// turnLimit is how long a run may keep the others of its partition waiting. After that the next
// message runs beside it, which risks only a rerun.
//
// For a claimed run that reads without [Once] it would risk a call in doubt, so the limit does not
// apply: see [run.keepTurn] and [run.serializeTurns]. Under [ClaimConfig.OnceOnly] every call is a
// step, so it always applies.
const turnLimit = 5 * time.Second

type (
	turnTable = turns.Table[Read, *invitation]
	turn      = turns.Turn[Read, *invitation]
)

// joinQueue returns the message's place in its partition, or nil if it need not wait for a turn.
// With claims, an [Unclaimed] message waits too, or its commit could leave a claimed run in doubt.
func (t *transaction) joinQueue() *turn {
	p, partition := t.pipeline, t.commit.PartitionKey()
	ownPartition := partition == t.commit.DocumentID
	mayContend := p.claimsOn() || p.turns.HasReaders()
	if t.turn != nil || ownPartition || !mayContend {
		return nil
	}
	return p.turns.Join(partition, t.commit.DocumentID)
}

// awaitTurn waits for the partition's turn, if the message needs one. With group commit, the
// message may meanwhile be called to run as a follower or to look up its record, and either can end
// the pass. afterStoreFailure is as in [transaction.runWhenAllowed].
func (t *transaction) awaitTurn(ctx context.Context, g consumer.Gate, afterStoreFailure bool) *result {
	for place := t.joinQueue(); place != nil && t.turn == nil; {
		call, res := awaitCall(ctx, g, place, t.stage.prepared())
		solo := false
		switch call {
		case turns.Run:
			if g.LikelyToFail() && place.Yield() { // messages that are likely to succeed go first
				continue
			}

			t.turn = place
			place.Limit(turnLimit)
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
	return nil
}

// awaitCall waits until the message is called to run, to follow or to look up its record.
// Shutdown does not end the wait of a prepared commit.
func awaitCall(ctx context.Context, g consumer.Gate, place *turn, prepared bool) (turns.Call, *result) {
	wait := consumer.Gate.Queue
	if prepared {
		wait = consumer.Gate.Await
	}

	select {
	case <-place.Ready():
	default:
		if err := wait(g, ctx, place.Ready()); err != nil {
			return 0, notStarted(err)
		}
	}
	return place.Call(), nil
}

// endTurnAfterTry ends the turn, unless a claimed message waits for the store. The next message
// would overtake that one, and could invalidate the reads on which its external call was based.
func (t *transaction) endTurnAfterTry(res *result) {
	claimWaitsForStore := t.mayHoldClaim() && res.cause == CauseUnavailable
	if !claimWaitsForStore {
		t.endTurn(res)
	}
}

// endTurn lets the next message of the partition run, if this one has the turn.
func (t *transaction) endTurn(res *result) {
	if t.turn != nil {
		t.turn.Leave(t.run.footprint(res, t.locator.home.partition))
		t.turn = nil
	}
}

// leadGroup commits the prepared run together with the messages that wait for its turn. It returns
// nil if no group forms or the group's write fails. The leader has read only committed state, so it
// can then commit alone.
func (t *transaction) leadGroup(ctx context.Context, g consumer.Gate) *result {
	p := t.pipeline
	hasFollowers := p.groups != nil && t.turn != nil && t.turn.MayLead()
	if !hasFollowers || len(t.commit.Reads) == 0 || !t.canJoin() {
		return nil
	}

	// The leader waits without its slot, which a follower may need.
	var ga gathering
	gathered := make(chan struct{})
	go func(leader *turn, c Commit) {
		defer close(gathered)
		ga = p.gather(ctx, leader, c)
	}(t.turn, t.commit)
	res := await(ctx, g, gathered)
	<-gathered

	var written groupResult
	if res == nil && ga.group != nil && len(ga.invitations) > 0 {
		res = t.withStore(ctx, g, func(ctx context.Context) *result {
			group, outcome, err := ga.write(ctx, p, t.commit.PartitionKey())
			written = group
			t.recordCall(cost{outcome.Calls, written.charge}, err)
			if !written.Committed {
				return nil
			}
			return t.judge(outcome)
		})
		t.turn.RecordGroup(ga.members, written.GroupWrite)
	}

	for _, in := range ga.invitations {
		in.result = written
		close(in.done)
	}
	return res
}

// canJoin reports whether the prepared commit may be part of a group. It may not if the run has
// used a query, which would have missed the pending writes.
func (t *transaction) canJoin() bool {
	seen := t.run.observed()
	return !t.hung() && seen.changed == "" && !seen.usedQuery
}

// follow runs the handler on a group's pending state and offers the commit to the leader. Without a
// result the message goes on waiting for its turn. solo is true if it must then commit alone, and
// is not invited again.
func (t *transaction) follow(
	ctx context.Context,
	g consumer.Gate,
	in *invitation,
	afterStoreFailure bool,
) (res *result, solo bool) {
	res = t.runWhenAllowed(ctx, g, in.pending, afterStoreFailure)

	var offer *Commit
	if res == nil && t.canJoin() {
		// The gate checks the circuit breaker and this message's lock.
		res = t.withStore(ctx, g, func(context.Context) *result {
			offer = new(t.commit)
			return nil
		})
	}
	in.offer <- offer

	switch {
	case offer != nil:
		return t.awaitGroup(ctx, g, in)
	case t.stage.prepared():
		t.discardRun()
	case t.run != nil && res.dependsOnReads() && !t.hung():
		res = t.confirmByGroup(ctx, g, in, res)
	}
	return res, true
}

// awaitGroup is [transaction.follow] after the commit was offered.
func (t *transaction) awaitGroup(ctx context.Context, g consumer.Gate, in *invitation) (res *result, solo bool) {
	res = await(ctx, g, in.done)
	if res != nil || !in.joined {
		if t.run.observed().stateful { // otherwise the commit is still valid in its own turn
			t.discardRun()
		}
		return res, true
	}

	t.cost.add(0, in.result.charge)
	if in.result.Committed {
		return t.judge(Outcome{Created: true}), false
	}

	if in.result.ambiguous || in.result.Duplicate {
		res = t.withStore(ctx, g, t.lookUp)
	}
	if !res.is(CauseCommitted) {
		t.discardRun()
	}
	return res, false
}

// confirmByGroup withdraws a rejection, an Ignore or a failure that rests on pending state, unless
// the group commits and thereby validates all of the run's reads.
func (t *transaction) confirmByGroup(ctx context.Context, g consumer.Gate, in *invitation, res *result) *result {
	seen := t.run.observed()
	if !seen.usedPending {
		return res
	}

	outside := func(read Read) bool { return !hasRead(in.pending, read.ID) }
	if !seen.usedQuery && !slices.ContainsFunc(seen.reads, outside) {
		if stopped := await(ctx, g, in.done); stopped != nil {
			return stopped.withDetailOf(res)
		}
		t.run.validated = in.result.Committed
	}

	if !t.run.validated {
		t.discardRun()
		return nil
	}
	return res
}
