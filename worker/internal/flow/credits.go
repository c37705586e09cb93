package flow

import (
	"sync/atomic"
)

// Credits is the flow control of a receive loop. Credits limit how many messages are received,
// while slots limit how many run.
//
// A message or session holds a credit from its arrival until it finishes or starts to wait. A retry
// never takes the credit back, because the loop has already offered it to the broker. It is safe
// for concurrent use.
type Credits struct {
	used atomic.Int64
	// wake holds one value after a change.
	wake chan struct{}
}

// NewCredits returns credits of which none is in use.
func NewCredits() *Credits { return &Credits{wake: make(chan struct{}, 1)} }

// InUse returns how many credits are taken.
func (c *Credits) InUse() int { return int(c.used.Load()) }

// Freed receives a value when more credits may be available.
func (c *Credits) Freed() <-chan struct{} { return c.wake }

// Take takes a credit, which the caller must free.
func (c *Credits) Take() { c.used.Add(1) }

// takeIf takes a credit if room returns a positive number. If more are free it wakes the next
// waiter, because wake holds only one value.
func (c *Credits) takeIf(room func(used int) int) bool {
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

// Free returns a credit.
func (c *Credits) Free() {
	c.used.Add(-1)
	c.nudge()
}

// nudge makes a waiting loop check for free credits again.
func (c *Credits) nudge() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}
