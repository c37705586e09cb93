package worker

import (
	"context"
	"slices"
	"sync"
)

// A priority orders the messages that wait for a slot.
type priority int

const (
	priorityNew priority = iota
	// priorityResumed is for a message that paused in mid-run, and that others may be waiting for.
	priorityResumed
	priorityRetry
)

// slots limits how many messages run concurrently. New messages and retries take turns, and a
// quarter of the slots is closed to retries, so slow failures cannot starve healthy traffic. It is
// safe for concurrent use.
type slots struct {
	capacity int

	mu        sync.Mutex
	used      int
	retrying  int // slots in use with priorityRetry
	retryNext bool
	fresh     []chan struct{}
	retries   []chan struct{}
}

// acquire takes a slot. It returns false if ctx ends or stop is closed while it waits.
func (s *slots) acquire(ctx context.Context, stop <-chan struct{}, p priority) bool {
	granted := s.request(p)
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

	for _, queue := range []*[]chan struct{}{&s.fresh, &s.retries} {
		if i := slices.Index(*queue, granted); i >= 0 {
			*queue = slices.Delete(*queue, i, i+1)
			return false
		}
	}
	return true // granted in the meantime
}

// request takes a free slot and returns nil, or returns a channel that is closed once it has one.
func (s *slots) request(p priority) chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()

	if p != priorityRetry && s.used < s.capacity {
		s.used++
		return nil
	}

	granted := make(chan struct{})
	switch p {
	case priorityNew:
		s.fresh = append(s.fresh, granted)
	case priorityResumed:
		s.fresh = slices.Insert(s.fresh, 0, granted)
	case priorityRetry:
		s.retries = append(s.retries, granted)
	}
	s.grantLocked()
	return granted
}

func (s *slots) release(p priority) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.used--
	if p == priorityRetry {
		s.retrying--
	}
	s.grantLocked()
}

func (s *slots) grantLocked() {
	for s.used < s.capacity {
		retry := len(s.retries) > 0 && s.retrying < max(s.capacity*3/4, 1)
		switch {
		case retry && (s.retryNext || len(s.fresh) == 0):
			close(s.retries[0])
			s.retries = s.retries[1:]
			s.retrying++
			s.retryNext = false
		case len(s.fresh) > 0:
			close(s.fresh[0])
			s.fresh = s.fresh[1:]
			s.retryNext = true
		default:
			return
		}
		s.used++
	}
}

// acquireSlot gives d a slot unless it has one. If that is interrupted it sets the cause of r and
// returns false. A retry does not queue during shutdown.
func (w *Worker) acquireSlot(ctx context.Context, d *delivery, r *progress, p priority) bool {
	if d.hasSlot {
		return true
	}

	var stop <-chan struct{}
	if p == priorityRetry && !r.mustHold() {
		stop = w.stop
	}
	if !w.slots.acquire(ctx, stop, p) {
		r.stopped(ctx)
		return false
	}

	d.hasSlot = true
	d.priority = p
	return true
}

// releaseSlot frees the slot of d, unless a call that ignored its context still occupies it.
func (w *Worker) releaseSlot(d *delivery, r *progress) {
	if d.hasSlot && !r.running() {
		d.hasSlot = false
		w.slots.release(d.priority)
	}
}

// surrenderSlot frees a finished delivery's slot, or leaves it to a hung call until that returns.
func (w *Worker) surrenderSlot(d *delivery, r *progress) {
	w.releaseSlot(d, r)
	if !d.hasSlot {
		return
	}

	d.hasSlot = false
	w.credits.take()
	w.hung.add(1)
	w.makeRoom(d)

	stuck, p := r.stuck, d.priority // so the goroutine does not retain the message
	go func() {
		<-stuck
		w.hung.add(-1)
		w.slots.release(p)
		w.credits.free()
	}()
}
