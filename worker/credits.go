package worker

import (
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
