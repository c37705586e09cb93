package turns

import (
	"slices"
	"time"
)

const (
	// GroupWindow is how long after the start of its turn a leader may invite followers. Handlers
	// that take longer gain little from saving a round trip.
	GroupWindow = 50 * time.Millisecond
	// maxGroupSize leaves each member three of the 100 operations of a Cosmos DB batch.
	maxGroupSize = 32
	// maxGroupHalvings is the number of halvings that reduce a group to its leader.
	maxGroupHalvings = 5
	// lookUpFor is how long a partition's waiting messages are looked up after a duplicate has
	// failed a group. The lookups run concurrently, whereas failed groups hold up the partition.
	lookUpFor = time.Minute
)

// MayLead reports whether the running message could invite a follower.
func (t *Turn[D, I]) MayLead() bool {
	t.table.mu.Lock()
	defer t.table.mu.Unlock()
	return t.nextFollower([]string{t.id}) != nil
}

// Invite passes an invitation to the next follower, and reports whether there is one. members are
// the document IDs in the group so far.
func (t *Turn[D, I]) Invite(members []string, invitation I) bool {
	t.table.mu.Lock()
	defer t.table.mu.Unlock()

	follower := t.nextFollower(members)
	if follower == nil {
		return false
	}

	follower.invitation = invitation
	follower.wakeFor(Follow)
	return true
}

// Invitation returns the invitation of a [Follow] call.
func (t *Turn[D, I]) Invitation() I { return t.invitation }

// nextFollower returns the first waiting message that may join the given members, or nil. Groups
// form only while the partition is limited to one run at a time.
func (t *Turn[D, I]) nextFollower(members []string) *Turn[D, I] {
	q := t.queue
	serial := q.running == 1 && t.table.limit(q) == 1
	full := len(members) >= maxGroupSize>>q.groupHalvings
	if !serial || full || time.Since(t.began) >= GroupWindow {
		return nil
	}

	for _, w := range q.waiting {
		if w.call == wait && !w.solo && !slices.Contains(members, w.id) {
			return w
		}
	}
	return nil
}

// A GroupWrite is the result of writing a group.
type GroupWrite struct {
	Committed bool
	// Duplicate is true if the write failed on an existing inbox record.
	Duplicate bool
}

// RecordGroup adapts the partition to the result of the group that the message led.
func (t *Turn[D, I]) RecordGroup(members []string, write GroupWrite) {
	t.table.mu.Lock()
	defer t.table.mu.Unlock()

	// Smaller groups waste fewer runs, isolate a member that the store fails on, and are quicker in
	// a race with another replica. The leader's own commit takes one of these halvings back.
	q := t.queue
	if !write.Committed {
		q.groupHalvings = min(q.groupHalvings+2, maxGroupHalvings)
	}

	lookUpAll := write.Duplicate && !q.lookingUp()
	if lookUpAll {
		q.lookUpUntil = time.Now().Add(lookUpFor)
	}

	for _, w := range q.waiting {
		if w.call == wait && (lookUpAll || write.Committed && slices.Contains(members, w.id)) {
			w.wakeFor(LookUp)
		}
	}
}

// lookingUp reports whether messages look up their inbox records while they wait.
func (q *queue[D, I]) lookingUp() bool { return time.Now().Before(q.lookUpUntil) }

// Resume makes the message wait again after a [Follow] or [LookUp] call. If solo is true, it gets
// no further invitations.
func (t *Turn[D, I]) Resume(solo bool) {
	t.table.mu.Lock()
	defer t.table.mu.Unlock()

	var none I
	t.call = wait
	t.invitation = none
	t.solo = t.solo || solo
	t.queue.startTurns(t.table.limit(t.queue))
}
