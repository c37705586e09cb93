package worker

import (
	"slices"
	"time"
)

const (
	// maxGroupSize leaves each member three of the 100 operations of a Cosmos DB batch.
	maxGroupSize = 32
	// maxGroupPenalty is the number of halvings that reduce a group to its leader.
	maxGroupPenalty = 5
	// screenFor is how long a partition's waiting messages are looked up after a duplicate has
	// failed a group. The lookups run concurrently, whereas failed groups hold up the partition.
	screenFor = time.Minute
)

// mayLead reports whether t, which may be nil, could invite a follower.
func (ts *turns) mayLead(t *turn) bool {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	return t != nil && ts.nextFollower(t, []string{t.documentID}) != nil
}

// invite passes an invitation to the next follower, and reports whether there is one.
func (ts *turns) invite(leader *turn, members []string, in *invitation) bool {
	ts.mu.Lock()
	defer ts.mu.Unlock()

	t := ts.nextFollower(leader, members)
	if t == nil {
		return false
	}

	t.invitation = in
	t.wakeAs(turnFollowing)
	return true
}

// nextFollower returns the first waiting message that may join the given members, or nil. Groups
// form only while the partition is limited to one run at a time.
func (ts *turns) nextFollower(leader *turn, members []string) *turn {
	q := leader.queue
	serial := q.running == 1 && ts.limit(q) == 1
	if !serial || len(members) >= maxGroupSize>>q.groupPenalty || time.Since(leader.began) >= groupWindow {
		return nil
	}

	for _, t := range q.waiting {
		if t.state == turnWaiting && !t.solo && !slices.Contains(members, t.documentID) {
			return t
		}
	}
	return nil
}

// recordGroup adapts a partition to the result of a group's write.
func (ts *turns) recordGroup(leader *turn, members []string, result groupResult) {
	ts.mu.Lock()
	defer ts.mu.Unlock()

	// Smaller groups waste fewer runs, isolate a member that the store rejects, and are quicker in
	// a race with another replica. The leader's own commit takes one of these halvings back.
	q := leader.queue
	if !result.committed {
		q.groupPenalty = min(q.groupPenalty+2, maxGroupPenalty)
	}

	screenAll := result.duplicate && !q.screening()
	if screenAll {
		q.screenUntil = time.Now().Add(screenFor)
	}

	for _, t := range q.waiting {
		if t.state == turnWaiting && (screenAll || result.committed && slices.Contains(members, t.documentID)) {
			t.wakeAs(turnLookingUp)
		}
	}
}

// screening reports whether messages look up their inbox records while they wait.
func (q *turnQueue) screening() bool { return time.Now().Before(q.screenUntil) }

// resume returns a message to its place in the queue, after a lookup or a run as a follower.
func (ts *turns) resume(t *turn, solo bool) {
	ts.mu.Lock()
	defer ts.mu.Unlock()

	t.state = turnWaiting
	t.invitation = nil
	t.solo = t.solo || solo
	t.queue.admit(ts.limit(t.queue))
}
