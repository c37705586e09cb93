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
	// Retried is for a message that has waited after a failure, or will probably fail.
	Retried
)

// slots limits how many messages run concurrently. New messages and retries take turns, and a
// quarter of the slots is closed to retries, so slow failures cannot starve healthy traffic. It is
// safe for concurrent use.
type slots struct {
	capacity int

	mu        sync.Mutex
	used      int
	retrying  int // slots in use by retries
	retryNext bool
	fresh     []chan struct{}
	retries   []chan struct{}
}

// acquire takes a slot. It returns false if ctx ends or stop is closed while it waits.
func (s *slots) acquire(ctx context.Context, stop <-chan struct{}, p Priority) bool {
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
func (s *slots) request(p Priority) chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()

	if p != Retried && s.used < s.capacity {
		s.used++
		return nil
	}

	granted := make(chan struct{})
	switch p {
	case Fresh:
		s.fresh = append(s.fresh, granted)
	case Resumed:
		s.fresh = slices.Insert(s.fresh, 0, granted)
	case Retried:
		s.retries = append(s.retries, granted)
	}
	s.grantLocked()
	return granted
}

func (s *slots) release(p Priority) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.used--
	if p == Retried {
		s.retrying--
	}
	s.grantLocked()
}

// resize changes the capacity. Slots that are in use beyond it are not granted again.
func (s *slots) resize(capacity int) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.capacity = capacity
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
