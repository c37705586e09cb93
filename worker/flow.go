package worker

import (
	"sync"
	"sync/atomic"
)

// credits is the flow control of a receive loop. Credits limit how many messages are received,
// while [slots] limit how many run.
//
// A message or session holds a credit from its arrival until it finishes or starts to wait. A retry
// never takes the credit back, because the loop has already offered it to the broker. It is safe
// for concurrent use.
type credits struct {
	used atomic.Int64
	// wake holds one token after a change.
	wake chan struct{}
}

func newCredits() *credits { return &credits{wake: make(chan struct{}, 1)} }

func (c *credits) inUse() int { return int(c.used.Load()) }

func (c *credits) take() { c.used.Add(1) }

// takeIf takes a credit if room returns a positive number. If more are free it wakes the next
// waiter, because wake holds only one token.
func (c *credits) takeIf(room func(used int) int) bool {
	for {
		used := c.used.Load()
		n := room(int(used))
		if n <= 0 {
			return false
		}

		if c.used.CompareAndSwap(used, used+1) {
			if n > 1 {
				c.nudge()
			}
			return true
		}
	}
}

func (c *credits) free() {
	c.used.Add(-1)
	c.nudge()
}

// nudge makes a waiting loop check for free credits again.
func (c *credits) nudge() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// freeCredits returns how many more messages may be received while used credits are taken.
func (w *Worker) freeCredits(used int) int {
	if w.parkedFull() {
		return 0
	}
	return w.breaker.Room(used)
}

// makeRoom is called when a delivery ends or waits without having called the store. A new process
// receives one message at a time until its first commit. Such a delivery cannot provide that
// commit, so one more message is let in.
func (w *Worker) makeRoom(d *delivery) {
	if !d.madeRoom {
		d.madeRoom = true
		w.breaker.WithoutStore()
	}
}

// A level is a counter that reports when it crosses its limit. It is safe for concurrent use.
type level struct {
	limit   int
	crossed func(full bool)

	mu    sync.Mutex // orders the calls of crossed
	value atomic.Int64
}

func (l *level) get() int { return int(l.value.Load()) }

func (l *level) full() bool { return l.get() >= l.limit }

func (l *level) add(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()

	was := l.full()
	l.value.Add(int64(n))
	if l.full() != was {
		l.crossed(!was)
	}
}

// hungChanged reports in health whether hung calls occupy every slot. Their messages are already
// settled, so the worker would otherwise look idle.
func (w *Worker) hungChanged(all bool) {
	if !all {
		w.conditions.clear(partHung)
		return
	}
	w.conditions.set(partHung, "every slot is occupied by a handler or store call that ignored its context, so "+
		"nothing is received. Restart the worker, and fix the handler: it must return when its context ends")
}

// inFlight counts the deliveries in flight by sequence number, including those that are waiting or
// being settled. It is safe for concurrent use, even under the circuit breaker's lock.
type inFlight struct {
	mu         sync.Mutex
	all        int
	deliveries map[int64]int
}

func (p *inFlight) enter(sequence int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.all++
	p.deliveries[sequence]++
}

func (p *inFlight) leave(sequence int64) {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.all--
	p.deliveries[sequence]--
	if p.deliveries[sequence] <= 0 {
		delete(p.deliveries, sequence)
	}
}

func (p *inFlight) has(sequence int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.deliveries[sequence] > 0
}

func (p *inFlight) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.all
}

// A signal broadcasts changes to any number of waiters. The zero value is ready to use. It is
// safe for concurrent use.
type signal struct {
	mu sync.Mutex
	c  chan struct{}
}

// changed returns a channel that is closed by the next send.
func (s *signal) changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.c == nil {
		s.c = make(chan struct{})
	}
	return s.c
}

func (s *signal) send() {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.c != nil {
		close(s.c)
		s.c = nil
	}
}
