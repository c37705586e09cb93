package flow

import (
	"context"
	"slices"
	"sync"
)

// A Priority orders the messages that wait for a slot.
type Priority int

const (
	// Fresh is for a message's first pass.
	Fresh Priority = iota
	// Resumed is for a message that paused in mid-run, and that others may be waiting for.
	Resumed
	// Retried is for a message that has waited after a failure.
	Retried
	// LikelyToFail is for a message that has not failed, but whose kind is failing in an outage. It
	// does not queue with the retries, because it may be healthy.
	LikelyToFail
)

// A slotQueue holds the messages of one priority that wait for a slot. Resumed messages go to the
// front of the queue for fresh ones.
type slotQueue struct {
	waiting []chan struct{}
	running int
	served  uint64 // the number of the latest grant to this queue
}

// slots limits how many messages run concurrently. Free slots go to the three queues in rotation.
// Retries use at most three quarters of the slots, and at most seven eighths together with the
// messages that are likely to fail, so slow failures cannot starve healthy traffic. It is safe for
// concurrent use.
type slots struct {
	capacity int

	mu     sync.Mutex
	used   int
	queues [LikelyToFail + 1]slotQueue
	grants uint64
}

func (s *slots) queueOf(p Priority) *slotQueue {
	if p == Resumed {
		p = Fresh
	}
	return &s.queues[p]
}

// acquire takes a slot. It returns false if ctx ends or stop is closed while it waits.
func (s *slots) acquire(ctx context.Context, stop <-chan struct{}, p Priority) bool {
	return s.await(ctx, stop, p, s.request(p, p == Resumed))
}

// await is [slots.acquire] after [slots.request] has returned granted.
func (s *slots) await(ctx context.Context, stop <-chan struct{}, p Priority, granted chan struct{}) bool {
	if granted == nil {
		return true
	}

	select {
	case <-granted:
		return true
	case <-ctx.Done():
	case <-stop:
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	q := s.queueOf(p)
	if i := slices.Index(q.waiting, granted); i >= 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
		return false
	}
	return true // granted in the meantime
}

// request takes a free slot and returns nil, or returns a channel that is closed once it has one.
// first puts it at the head of its queue.
func (s *slots) request(p Priority, first bool) chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()

	q := s.queueOf(p)
	if s.hasRoomLocked(p) {
		s.used++
		q.running++
		return nil
	}

	granted := make(chan struct{})
	if first {
		q.waiting = slices.Insert(q.waiting, 0, granted)
	} else {
		q.waiting = append(q.waiting, granted)
	}
	return granted
}

func (s *slots) release(p Priority) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.used--
	s.queueOf(p).running--
	s.grantLocked()
}

// queued returns how many messages wait in the queue of p.
func (s *slots) queued(p Priority) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.queueOf(p).waiting)
}

// resize changes the capacity. Slots that are in use beyond it are not granted again.
func (s *slots) resize(capacity int) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.capacity = capacity
	s.grantLocked()
}

func (s *slots) hasRoomLocked(p Priority) bool {
	retries, likelyFailures := s.queues[Retried].running, s.queues[LikelyToFail].running
	switch {
	case s.used >= s.capacity:
		return false
	case p == Retried && retries >= max(s.capacity*3/4, 1):
		return false
	case p == Retried, p == LikelyToFail:
		return retries+likelyFailures < max(s.capacity*7/8, 1)
	}
	return true
}

// grantLocked gives each free slot to the queue that has gone longest without one.
func (s *slots) grantLocked() {
	for {
		var next *slotQueue
		for p := range s.queues {
			q := &s.queues[p]
			if len(q.waiting) > 0 && s.hasRoomLocked(Priority(p)) && (next == nil || q.served < next.served) {
				next = q
			}
		}
		if next == nil {
			return
		}

		close(next.waiting[0])
		next.waiting = next.waiting[1:]
		next.running++
		s.used++
		s.grants++
		next.served = s.grants
	}
}

// A level is a counter that reports when it crosses its limit. It is safe for concurrent use.
type level struct {
	limit   int
	crossed func(full bool)

	mu    sync.Mutex // orders the calls of crossed
	value int
}

func (l *level) add(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()

	was := l.value >= l.limit
	l.value += n
	if full := l.value >= l.limit; full != was {
		l.crossed(full)
	}
}
