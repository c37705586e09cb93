package worker

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// turnHistory is how many read sets a run is compared with to detect contention.
	turnHistory = 4
	// turnPatience is how long an unclaimed run can keep others waiting. Running beside it risks
	// only a rerun.
	turnPatience = 5 * time.Second
	// maxInherited is how many consecutive runs may skip their read. Without an occasional gap
	// between commits, another replica's read would always be outdated by the time it commits.
	maxInherited = 7
)

// turns limits the concurrent runs in each shared partition, so that the messages of one process
// do not invalidate each other's reads. The limit starts at one, grows while runs touch different
// documents, and is halved when they overlap. Isolation does not depend on it.
type turns struct {
	// readers is set by the first protected read. Runs that do not read cannot lose a race.
	readers atomic.Bool
	// exclusive is set once a claimed run has read without using Once. Losing a race would leave
	// such a run in doubt, so the limit then stays at one.
	exclusive atomic.Bool

	mu         sync.Mutex
	partitions map[string]*turnQueue // only those with messages in flight
}

// A turnQueue is the state of one partition.
type turnQueue struct {
	running int
	waiting []*turn
	calm    int      // runs without overlap, halved by each overlap
	recent  [][]Read // the last turnHistory read sets
	written []Read   // by the last commit
	streak  int      // consecutive runs that inherited it

	groupPenalty int // how often the maximum group size is halved
	screenUntil  time.Time
}

// A turnState is a message's state in a turnQueue. Only group commit uses the last two, in which a
// message keeps its place but is passed over.
type turnState int

const (
	turnWaiting turnState = iota
	turnRunning
	turnFollowing
	turnLookingUp
)

// A turn is one message's place in a turnQueue.
type turn struct {
	partition  string
	documentID string
	queue      *turnQueue

	state      turnState
	wake       chan struct{} // receives a token when the state changes from turnWaiting
	invitation *invitation   // set in turnFollowing
	solo       bool          // true once the message has failed to join a group

	began     time.Time
	inherited []Read
	patience  *time.Timer
	left      bool
}

func (t *turn) wakeAs(state turnState) {
	t.state = state
	t.wake <- struct{}{}
}

// A footprint summarises a finished run for its partition.
type footprint struct {
	reads   []Read
	changes []Change
	written []Read
	lost    bool
}

// awaitTurn waits until the message may run in its partition. Meanwhile it may be invited to a
// group, and then calls runHandler.
func (p *Pipeline) awaitTurn(ctx context.Context, r *progress, g guards, runHandler step) {
	partition := r.Commit.PartitionKey()
	claims := p.claims.Lease > 0
	if r.turn != nil || partition == r.Commit.DocumentID || !claims && !p.turns.readers.Load() {
		return
	}

	t := p.turns.join(partition, r.Commit.DocumentID)
	for !r.decided() {
		select {
		case <-t.wake:
		default:
			g.await(ctx, r, t.wake)
		}

		solo := false
		switch {
		case r.decided():
		case t.state == turnLookingUp:
			g.store(ctx, r, p.lookFirst)
		case t.state == turnFollowing:
			solo = !p.follow(ctx, r, g, t.invitation, runHandler)
		default:
			r.turn = t
			if !claims {
				t.patience = time.AfterFunc(turnPatience, func() { p.turns.leave(t, nil) })
			}
			return
		}

		if !r.decided() {
			p.turns.resume(t, solo)
		}
	}
	p.turns.leave(t, nil)
}

// endTurn lets the next message of the partition run.
func (p *Pipeline) endTurn(r *progress) {
	t := r.turn
	if t == nil {
		return
	}

	r.turn = nil
	if t.patience != nil {
		t.patience.Stop()
	}

	claims := p.claims.Lease > 0
	if r.run == nil || claims && r.Cause == CauseIgnored {
		p.turns.leave(t, nil)
		return
	}

	f := footprint{reads: r.run.observed().reads, changes: r.run.effects.Changes, lost: r.Cause == CauseStateMoved}
	switch {
	case claims:
		// A claimed run acts on its reads before the commit validates them, so it never inherits.
		// Its writes count as reads, because the next message may be the first that reads.
		for _, c := range f.changes {
			f.reads = append(slices.Clip(f.reads), Read{ID: c.ID})
		}
	case r.Outcome.Written != nil:
		f.written = r.Outcome.Written.Documents
	}
	p.turns.leave(t, &f)
}

func (ts *turns) join(partition, documentID string) *turn {
	ts.mu.Lock()
	defer ts.mu.Unlock()

	q := ts.partitions[partition]
	if q == nil {
		q = &turnQueue{}
		ts.partitions[partition] = q
	}

	t := &turn{partition: partition, documentID: documentID, queue: q, wake: make(chan struct{}, 1)}
	if q.screening() {
		t.wakeAs(turnLookingUp)
	}

	q.waiting = append(q.waiting, t)
	q.admit(ts.limit(q))
	return t
}

// leave ends or cancels a turn. It may be called more than once. f is nil if no run finished.
func (ts *turns) leave(t *turn, f *footprint) {
	ts.mu.Lock()
	defer ts.mu.Unlock()

	q := t.queue
	if f != nil {
		q.record(*f)
	}
	if t.left {
		return
	}

	t.left = true
	if i := slices.Index(q.waiting, t); i >= 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
	} else {
		q.running--
	}

	q.admit(ts.limit(q))
	if q.running == 0 && len(q.waiting) == 0 {
		delete(ts.partitions, t.partition)
	}
}

func (ts *turns) limit(q *turnQueue) int {
	if ts.exclusive.Load() {
		return 1
	}
	return max(1, q.calm-turnHistory+1)
}

// admit begins turns in order of arrival. Only a run that directly follows a commit inherits it.
func (q *turnQueue) admit(limit int) {
	for q.running < limit {
		i := slices.IndexFunc(q.waiting, func(t *turn) bool { return t.state == turnWaiting })
		if i < 0 {
			break
		}

		t := q.waiting[i]
		q.waiting = slices.Delete(q.waiting, i, i+1)

		if q.running == 0 && q.written != nil && q.streak < maxInherited {
			t.inherited = q.written
			q.streak++
		} else {
			q.streak = 0
		}

		q.running++
		t.began = time.Now()
		t.wakeAs(turnRunning)
	}
	q.written = nil
}

func (q *turnQueue) record(f footprint) {
	if f.lost || slices.ContainsFunc(q.recent, f.overlaps) {
		q.calm /= 2
	} else {
		q.calm++
	}

	if !f.lost {
		q.groupPenalty = max(q.groupPenalty-1, 0)
	}

	q.written = f.written
	if len(f.reads) > 0 {
		q.recent = append(q.recent[max(0, len(q.recent)-turnHistory+1):], f.reads)
	}
}

func (f footprint) overlaps(reads []Read) bool {
	return slices.ContainsFunc(f.reads, func(r Read) bool { return hasRead(reads, r.ID) }) ||
		slices.ContainsFunc(f.changes, func(c Change) bool { return hasRead(reads, c.ID) })
}
