package worker

import (
	"context"
	"sync"
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
)

// A rateLimiter spaces handler runs evenly. It is safe for concurrent use.
type rateLimiter struct {
	perSecond float64 // 0 is unlimited

	mu   sync.Mutex
	next time.Time
}

// wait blocks until the next run may start. It returns false if ctx ends first.
func (l *rateLimiter) wait(ctx context.Context) bool {
	if l.perSecond == 0 {
		return true
	}

	l.mu.Lock()
	now := time.Now()
	wait := max(l.next.Sub(now), 0)
	l.next = now.Add(wait + time.Duration(float64(time.Second)/l.perSecond))
	l.mu.Unlock()

	return backoff.Sleep(ctx, wait)
}
