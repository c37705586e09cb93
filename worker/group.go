package worker

import (
	"context"
	"time"

	"github.com/orderworker/orderworker/worker/internal/turns"
)

// Group commit lets the messages that contend for a document share one store round trip:
//
//  1. Message first loads a counter of 0 and saves 1. Its commit is held back.
//  2. Message second, which was waiting, loads the pending 1 and saves 2.
//  3. One write stores both inbox records, any outboxes, and the counter 2. Only then is either
//     message settled, or anything sent.
//
// The leader is the message that has the partition's turn. Once its commit is prepared, it invites
// the waiting messages one by one, during [turns.GroupWindow]. Each of these followers runs against
// the group's pending writes and offers its commit. The leader then writes them all. Runs do not
// overlap, so they stay serializable.
//
// If the write fails, the leader commits alone. The followers have kept their places in the queue,
// and run again without using up a retry. [turns.Turn.RecordGroup] then shrinks the groups until
// one succeeds. If a duplicate was the cause, waiting messages look up their inbox records for a
// while.
//
// A follower whose commit cannot join, because of [transaction.canJoin] or [Group.Add], commits
// alone in its own turn. If it has read documents, it runs again first.

// followerTimeout is how long a leader waits for one follower's run.
const followerTimeout = 2 * turns.GroupWindow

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
	turns.GroupWrite

	// ambiguous is true if the write may have been applied.
	ambiguous bool
	// charge is each member's share of the request charge.
	charge float64
}

// A gathering is a group that its leader is putting together.
type gathering struct {
	group       Group         // nil after a call panicked or hung
	members     []string      // document ids, beginning with the leader's
	invitations []*invitation // those that await the result
}

// gather builds a group from the leader's commit and the messages that are already waiting.
func (p *Pipeline) gather(ctx context.Context, leader *turn, c Commit) gathering {
	ga := gathering{group: p.groups.NewGroup(p.store)}
	pending, ok := ga.add(ctx, p.calls, c)

	for ok {
		in := &invitation{pending: pending, offer: make(chan *Commit, 1), done: make(chan struct{})}
		if !leader.Invite(ga.members, in) {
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
			pending, in.joined = ga.add(ctx, p.calls, *offered)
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
func (ga *gathering) add(ctx context.Context, calls storeCalls, c Commit) (pending []Read, ok bool) {
	group := ga.group
	state, err := callStore(ctx, calls, func(ctx context.Context) (*Snapshot, error) { return group.Add(ctx, c), nil })
	if err != nil {
		ga.group = nil
	}
	if state == nil {
		return nil, false
	}

	ga.members = append(ga.members, c.DocumentID)
	return state.Documents, true
}

// write writes the group. A failure is not classified, because any member may have caused it.
func (ga *gathering) write(ctx context.Context, p *Pipeline, partition string) (groupResult, Outcome, error) {
	for _, id := range ga.members {
		p.lateWrites.begin(recordKey{partition, id})
	}
	outcome, err := callStore(ctx, p.calls, ga.group.Commit)
	outcome.Unanswered = err != nil
	for _, id := range ga.members {
		p.lateWrites.end(recordKey{partition, id}, outcome, err)
	}

	written := groupResult{
		GroupWrite: turns.GroupWrite{Committed: err == nil && outcome.Created, Duplicate: outcome.Blocking != ""},
		ambiguous:  outcome.Unanswered,
		charge:     outcome.Charge / float64(len(ga.members)),
	}
	return written, outcome, err
}
