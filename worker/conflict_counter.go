package worker

import (
	"sync"
	"time"
)

const (
	conflictWindow = time.Hour
	maxConflicts   = 1024
)

// conflicts counts recent conflicts per key, to distinguish one sender that keeps reusing a key
// from many one-off conflicts. It resets when it has too many keys. It is safe for concurrent use.
type conflicts struct {
	mu   sync.Mutex
	runs map[string]conflictRun
}

type conflictRun struct {
	count int
	last  time.Time
}

func newConflicts() *conflicts { return &conflicts{runs: map[string]conflictRun{}} }

// count records a conflict on a document ID and returns the number so far. The count restarts after
// conflictWindow without a conflict.
func (c *conflicts) count(id string, now time.Time) int {
	c.mu.Lock()
	defer c.mu.Unlock()

	run := c.runs[id]
	if now.Sub(run.last) > conflictWindow {
		run.count = 0
	}
	run.count++
	run.last = now

	if _, known := c.runs[id]; !known && len(c.runs) >= maxConflicts {
		clear(c.runs)
	}
	c.runs[id] = run
	return run.count
}
