package worker

import (
	"context"
	"slices"
	"time"

	"github.com/orderworker/orderworker/worker/internal/consumer"
	"github.com/orderworker/orderworker/worker/internal/turns"
)

// The race: this process's messages in one partition would keep invalidating each other's reads.
// They take turns instead, and those that wait may be committed in the group of the one that has
// the turn: see group.go. A follower runs on writes that are not committed yet, so its result
// stands only if the group commits.

// turnPatience is how long a run may keep others waiting, as long as running beside it risks only
// a rerun.
const turnPatience = 5 * time.Second

type (
	turnTable = turns.Table[Read, *invitation]
	turn      = turns.Turn[Read, *invitation]
)

// joinQueue returns the message's place in its partition, or nil if it need not wait for a turn.
// With claims, an [Unclaimed] message waits too, or its commit could leave a claimed run in doubt.
func (t *transaction) joinQueue() *turn {
	p, partition := t.pipeline, t.commit.PartitionKey()
	if t.turn != nil || partition == t.commit.DocumentID || !p.claimsOn() && !p.turns.HasReaders() {
		return nil
	}
	return p.turns.Join(partition, t.commit.DocumentID)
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
			return 0, denied(err)
		}
	}
	return place.Call(), nil
}

// endTurn lets the next message of the partition run, if this one has the turn.
func (t *transaction) endTurn(res *result) {
	if t.turn != nil {
		t.turn.Leave(t.run.footprint(res, t.locator.home.partition))
		t.turn = nil
	}
}

// commitWithFollowers commits a prepared run, together with waiting messages if possible. The
// result is not nil.
func (t *transaction) commitWithFollowers(ctx context.Context, g consumer.Gate) *result {
	if len(t.commit.Changes) > 0 {
		t.pipeline.manifest.recordChanges(ctx)
	}

	p, u, began := t.pipeline, t.run, time.Now()
	defer func() { u.committing = time.Since(began) }()

	if p.groups == nil || t.turn == nil || !t.turn.MayLead() || len(t.commit.Reads) == 0 || !t.canJoin() {
		return t.commitAlone(ctx, g)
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

	// The leader read only committed state, so its commit is valid without the group.
	if res == nil {
		res = t.commitAlone(ctx, g)
	}
	return res
}

// canJoin reports whether the prepared commit may be part of a group. A query would have missed the
// pending writes.
func (t *transaction) canJoin() bool {
	seen := t.run.observed()
	return !t.hung() && seen.changed == "" && !seen.usedQuery
}

// follow runs the handler on a group's pending state and offers the commit to the leader. Without a
// result the message goes on waiting for its turn, and solo says that it needs no more invitations.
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
