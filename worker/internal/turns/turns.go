// Package turns orders the messages of one process that share a partition, so that they do not
// invalidate each other's reads. Isolation does not depend on it, and it does no I/O.
//
// A turn is a message's permission to run and commit in its partition. A message joins the
// partition's queue, waits until it is called, and leaves with a [Footprint] of the documents that
// it used. A partition's limit on concurrent turns starts at one, grows while runs touch different
// documents, and is halved when they overlap.
//
// A turn that directly follows a commit gets the documents that the commit wrote, as a cache that
// saves its run a read. With group commit, the message that has the turn is the leader, and may
// invite waiting messages to run as its followers and share its write.
package turns

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// history is how many read sets a run is compared with to detect contention.
	history = 4
	// maxCachedRuns is how many consecutive runs may skip their read. Without an occasional gap
	// between commits, another replica's read would always be outdated by the time it commits.
	maxCachedRuns = 7
)

// A Table holds the queues of the partitions that have messages in flight. D is a document that one
// run passes to the next, and I an invitation to a group. The zero value is ready to use. It is
// safe for concurrent use.
type Table[D, I any] struct {
	readers   atomic.Bool
	exclusive atomic.Bool

	mu         sync.Mutex
	partitions map[string]*queue[D, I]
}

// A queue is the state of one partition.
type queue[D, I any] struct {
	running         int
	waiting         []*Turn[D, I]
	independentRuns int        // runs without overlap, halved by each overlap
	recent          [][]string // the last read sets
	written         []D        // by the last commit
	cachedRuns      int        // consecutive runs that got written as their cache

	groupHalvings int // how often the maximum group size is halved
	lookUpUntil   time.Time
}

// A Call is the reason why a waiting message is woken. After Follow and LookUp, which only group
// commit uses, it still has its place in the queue and must [Turn.Resume] or [Turn.Leave].
type Call int

const (
	wait Call = iota
	// Run means that it is the message's turn.
	Run
	// Follow means that the message may run in the group of [Turn.Invitation].
	Follow
	// LookUp means that the message may be a duplicate and should look up its inbox record.
	LookUp
)

// A Turn is one message's place in a partition's queue. One goroutine uses it at a time.
type Turn[D, I any] struct {
	table     *Table[D, I]
	queue     *queue[D, I]
	partition string
	id        string
	wake      chan struct{}

	// The table's mutex guards the remaining fields, which do not change between a call and Resume.
	call       Call
	invitation I
	solo       bool // true once the message has failed to join a group
	yielded    bool // see [Turn.Yield]
	began      time.Time
	cached     []D
	deadline   *time.Timer
	left       bool
}

// A Footprint summarises a finished run for its partition.
type Footprint[D any] struct {
	// Reads and Changes are document ids.
	Reads   []string
	Changes []string
	// Written holds the documents that the next run may use instead of reading them, or is nil.
	Written []D
	// Lost is true if another writer changed a document first.
	Lost bool
}

// NoteReader records that a run has read. Until then no run can lose a race.
func (tb *Table[D, I]) NoteReader() { tb.readers.Store(true) }

// HasReaders reports whether any run has read.
func (tb *Table[D, I]) HasReaders() bool { return tb.readers.Load() }

// Serialize keeps every partition's limit at one from now on, for runs that cannot be repeated
// after losing a race. It reports whether that is a change.
func (tb *Table[D, I]) Serialize() bool { return !tb.exclusive.Swap(true) }

// Join queues the message with the given document ID. The caller must eventually leave.
func (tb *Table[D, I]) Join(partition, id string) *Turn[D, I] {
	tb.mu.Lock()
	defer tb.mu.Unlock()

	if tb.partitions == nil {
		tb.partitions = map[string]*queue[D, I]{}
	}
	q := tb.partitions[partition]
	if q == nil {
		q = &queue[D, I]{}
		tb.partitions[partition] = q
	}

	t := &Turn[D, I]{table: tb, queue: q, partition: partition, id: id, wake: make(chan struct{}, 1)}
	if q.lookingUp() {
		t.wakeFor(LookUp)
	}

	q.waiting = append(q.waiting, t)
	q.startTurns(tb.limit(q))
	return t
}

func (tb *Table[D, I]) limit(q *queue[D, I]) int {
	if tb.exclusive.Load() {
		return 1
	}
	return max(1, q.independentRuns-history+1)
}

// Ready receives one value for each call.
func (t *Turn[D, I]) Ready() <-chan struct{} { return t.wake }

// Call returns the call that [Turn.Ready] has announced.
func (t *Turn[D, I]) Call() Call { return t.call }

// Cached returns the documents as the preceding run committed them, or nil.
func (t *Turn[D, I]) Cached() []D { return t.cached }

// Yield answers the call [Run] by waiting again, behind every message that has not yielded, even
// one that joins later. It returns false, and keeps the turn, if the message has yielded before.
func (t *Turn[D, I]) Yield() bool {
	tb, q := t.table, t.queue
	tb.mu.Lock()
	defer tb.mu.Unlock()

	if t.yielded {
		return false
	}

	t.yielded = true
	t.call = wait
	t.cached = nil
	q.running--
	q.waiting = append(q.waiting, t)
	q.startTurns(tb.limit(q))
	return true
}

// Limit lets the next message run after d, even if this one has not left, unless the table is
// serialized by then. It does not extend an earlier limit. Any goroutine may call it.
func (t *Turn[D, I]) Limit(d time.Duration) {
	t.table.mu.Lock()
	defer t.table.mu.Unlock()

	if t.deadline != nil || t.left {
		return
	}
	t.deadline = time.AfterFunc(d, func() {
		if !t.table.exclusive.Load() {
			t.Leave(nil)
		}
	})
}

// Keep lifts the limit, if it has not passed yet. Any goroutine may call it.
func (t *Turn[D, I]) Keep() {
	t.table.mu.Lock()
	defer t.table.mu.Unlock()

	if t.deadline != nil {
		t.deadline.Stop()
		t.deadline = nil
	}
}

// Leave ends or cancels the turn. f is nil if no run finished.
func (t *Turn[D, I]) Leave(f *Footprint[D]) {
	tb, q := t.table, t.queue
	tb.mu.Lock()
	defer tb.mu.Unlock()

	if f != nil {
		q.record(*f)
	}
	if t.left {
		return
	}

	t.left = true
	if t.deadline != nil {
		t.deadline.Stop()
	}

	if i := slices.Index(q.waiting, t); i >= 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
	} else {
		q.running--
	}

	q.startTurns(tb.limit(q))
	if q.running == 0 && len(q.waiting) == 0 {
		delete(tb.partitions, t.partition)
	}
}

func (t *Turn[D, I]) wakeFor(c Call) {
	t.call = c
	t.wake <- struct{}{}
}

// startTurns begins turns in the order of joining, those that have yielded last. Only a run that
// directly follows a commit gets its documents as a cache.
func (q *queue[D, I]) startTurns(limit int) {
	for q.running < limit {
		i := slices.IndexFunc(q.waiting, func(t *Turn[D, I]) bool { return t.call == wait && !t.yielded })
		if i < 0 {
			i = slices.IndexFunc(q.waiting, func(t *Turn[D, I]) bool { return t.call == wait })
		}
		if i < 0 {
			break
		}

		t := q.waiting[i]
		q.waiting = slices.Delete(q.waiting, i, i+1)

		if q.running == 0 && q.written != nil && q.cachedRuns < maxCachedRuns {
			t.cached = q.written
			q.cachedRuns++
		} else {
			q.cachedRuns = 0
		}

		q.running++
		t.began = time.Now()
		t.wakeFor(Run)
	}
	q.written = nil
}

func (q *queue[D, I]) record(f Footprint[D]) {
	if f.Lost || slices.ContainsFunc(q.recent, f.overlaps) {
		q.independentRuns /= 2
	} else {
		q.independentRuns++
	}

	if !f.Lost {
		q.groupHalvings = max(q.groupHalvings-1, 0)
	}

	q.written = f.Written
	if len(f.Reads) > 0 {
		q.recent = append(q.recent[max(0, len(q.recent)-history+1):], f.Reads)
	}
}

func (f Footprint[D]) overlaps(reads []string) bool {
	return slices.ContainsFunc(reads, func(id string) bool {
		return slices.Contains(f.Reads, id) || slices.Contains(f.Changes, id)
	})
}
