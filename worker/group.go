package worker

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"time"

	"github.com/orderworker/orderworker/worker/internal/supervise"
)

// Group commit lets the messages that contend for a document share one store round trip.
//
// The leader is the message that has the partition's turn. Once its commit is prepared, it invites
// the waiting messages one by one. Each of these followers runs against the group's pending writes
// and offers its commit. The leader then writes them all. If that fails, it commits alone, and the
// followers, which have kept their places in the queue, discard their runs.

const (
	// groupWindow is how long after the start of its turn a leader may invite followers. Handlers
	// that take longer gain little from saving a round trip.
	groupWindow = 50 * time.Millisecond
	// followerTimeout is how long a leader waits for one follower's run.
	followerTimeout = 2 * groupWindow
	// lateWriteHorizon is how long a group write without a response is assumed to be in flight.
	lateWriteHorizon = time.Minute
)

// An invitation lets one follower run in a group.
type invitation struct {
	pending []Read
	// offer receives the follower's commit, or nil if it has none that can join.
	offer chan *Commit

	// The leader sets the remaining fields before it closes done.
	done   chan struct{}
	joined bool
	result groupResult
}

// A groupResult is the result of a group's write. The zero value means that nothing was written.
type groupResult struct {
	committed bool
	// duplicate is true if the write failed on an existing inbox record.
	duplicate bool
	// inFlight is set if the write may have been applied. It is closed once it can no longer land.
	inFlight <-chan struct{}
	// charge is each member's share of the request charge.
	charge float64
}

// A gathering is a group as its leader sees it.
type gathering struct {
	group       Group         // nil after a call panicked or hung
	members     []string      // document ids, beginning with the leader's
	invitations []*invitation // those that await the result
}

// commitWithFollowers commits a prepared run, together with waiting messages if possible.
func (p *Pipeline) commitWithFollowers(ctx context.Context, r *progress, g guards) {
	if p.groups == nil || !p.turns.mayLead(r.turn) || len(r.Commit.Reads) == 0 || !r.canJoin() {
		g.store(ctx, r, p.commit)
		return
	}

	// The leader waits without its slot, which a follower may need.
	var ga gathering
	gathered := make(chan struct{})
	go func(t *turn, c Commit) {
		defer close(gathered)
		ga = p.gather(ctx, t, c)
	}(r.turn, r.Commit)
	g.await(ctx, r, gathered)
	<-gathered

	var result groupResult
	var ambiguous bool
	if !r.decided() && ga.group != nil && len(ga.invitations) > 0 {
		g.store(ctx, r, func(ctx context.Context, r *progress) { result, ambiguous = p.writeGroup(ctx, r, ga) })
		p.turns.recordGroup(r.turn, ga.members, result)
	}

	fence := func() {}
	if ambiguous {
		result.inFlight, fence = closedAfter(lateWriteHorizon)
	}
	for _, in := range ga.invitations {
		in.result = result
		close(in.done)
	}

	// The leader read only committed state, so its commit is valid without the group.
	if !r.decided() {
		g.store(ctx, r, p.commit)
	}
	if r.Committed() {
		fence() // a late group write would now fail on the leader's inbox record
	}
}

// gather builds a group from the leader's commit and the messages that are already waiting.
func (p *Pipeline) gather(ctx context.Context, leader *turn, c Commit) gathering {
	ga := gathering{group: p.groups.NewGroup(p.store)}
	pending, ok := ga.add(ctx, p, c)

	for ok {
		in := &invitation{pending: pending, offer: make(chan *Commit, 1), done: make(chan struct{})}
		if !p.turns.invite(leader, ga.members, in) {
			break
		}

		var offered *Commit
		select {
		case offered = <-in.offer:
		case <-time.After(followerTimeout):
			ok = false
		case <-ctx.Done():
			ok = false
		}

		if offered != nil {
			pending, in.joined = ga.add(ctx, p, *offered)
			if !in.joined {
				close(in.done) // now, so that it is back in time for the next turn
				break
			}
		}
		ga.invitations = append(ga.invitations, in)
	}

	return ga
}

// add makes c a member, if the store accepts it.
func (ga *gathering) add(ctx context.Context, p *Pipeline, c Commit) (pending []Read, ok bool) {
	group := ga.group
	state, err := callStore(ctx, p, func(ctx context.Context) (*Snapshot, error) { return group.Add(ctx, c), nil })
	if err != nil {
		ga.group = nil
	}
	if state == nil {
		return nil, false
	}

	ga.members = append(ga.members, c.DocumentID)
	return state.Documents, true
}

// writeGroup writes a group, and decides the leader's pass if that succeeds. A failure is not
// classified, because any member may have caused it.
func (p *Pipeline) writeGroup(ctx context.Context, r *progress, ga gathering) (result groupResult, ambiguous bool) {
	outcome, err := callStore(ctx, p, ga.group.Commit)
	result = groupResult{
		committed: err == nil && outcome.Created,
		duplicate: outcome.Blocking != "",
		charge:    outcome.Charge / float64(len(ga.members)),
	}

	r.stuck = cmp.Or(supervise.Stuck(err), r.stuck)
	r.spend(cost{outcome.Calls, result.charge})
	if result.committed {
		r.Outcome = outcome
		p.judge(r)
	}
	return result, err != nil
}

// closedAfter returns a channel that is closed after d, or earlier by calling closeNow.
func closedAfter(d time.Duration) (c <-chan struct{}, closeNow func()) {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	return ctx.Done(), cancel
}

// canJoin reports whether r has a commit that may be part of a group. A query would have missed the
// pending writes.
func (r *progress) canJoin() bool {
	if r.decided() || r.running() {
		return false
	}

	seen := r.run.observed()
	return seen.changed == "" && !seen.usedQuery
}

// follow runs the handler on a group's pending state and offers the commit to the leader. If that
// leaves the pass undecided, the message goes on waiting for its turn. follow reports whether it
// may be invited again.
func (p *Pipeline) follow(ctx context.Context, r *progress, g guards, in *invitation, runHandler step) (again bool) {
	r.pending = in.pending
	g.handler(ctx, r, runHandler)
	r.pending = nil

	var offer *Commit
	if r.canJoin() {
		// The guard checks the circuit breaker and this message's lock.
		g.store(ctx, r, func(context.Context, *progress) { offer = new(r.Commit) })
	}
	in.offer <- offer

	switch {
	case offer != nil:
		return p.awaitGroup(ctx, r, g, in)
	case r.stage == stagePrepared:
		r.discardRun()
	case r.run != nil && r.dependsOnReads() && !r.running():
		p.confirmByGroup(ctx, r, g, in)
	}
	return false
}

// awaitGroup waits for the result of an offered commit, and reports whether it had joined.
func (p *Pipeline) awaitGroup(ctx context.Context, r *progress, g guards, in *invitation) bool {
	g.await(ctx, r, in.done)
	if r.decided() || !in.joined {
		if r.run.observed().stateful { // otherwise the commit is still valid in its own turn
			r.discardRun()
		}
		return false
	}

	r.spend(cost{charge: in.result.charge})
	if in.result.committed {
		r.Outcome = Outcome{Created: true}
		p.judge(r)
		return true
	}

	if in.result.inFlight != nil {
		r.groupWrites = append(r.groupWrites, in.result.inFlight)
	}
	if in.result.inFlight != nil || in.result.duplicate {
		g.store(ctx, r, p.lookFirst)
	}
	if !r.Committed() {
		r.discardRun()
	}
	return true
}

// confirmByGroup withdraws a rejection, an Ignore or a failure that rests on pending state, unless
// the group commits and thereby validates all of the run's reads.
func (p *Pipeline) confirmByGroup(ctx context.Context, r *progress, g guards, in *invitation) {
	seen := r.run.observed()
	if !seen.usedPending {
		return
	}

	outside := func(read Read) bool { return !hasRead(in.pending, read.ID) }
	if !seen.usedQuery && !slices.ContainsFunc(seen.reads, outside) {
		g.await(ctx, r, in.done)
		if !r.dependsOnReads() { // interrupted
			return
		}
		r.run.validated = in.result.committed
	}

	if !r.run.validated {
		r.reset()
		r.discardRun()
	}
}

// awaitGroupWrites waits until no group write can still commit the message. A rerun sees other
// state than the group did, so it might reject a message that a late write then applies.
func (p *Pipeline) awaitGroupWrites(ctx context.Context, r *progress, g guards) {
	for _, inFlight := range r.groupWrites {
		if !supervise.Closed(inFlight) {
			p.endTurn(r)
			g.await(ctx, r, inFlight)
		}
	}
}

// discardRun drops the latest run. The next one gets a new attempt ID.
func (r *progress) discardRun() {
	r.run = nil
	r.stage = stageReady
	r.Commit.Attempt = rand.Text()
}
