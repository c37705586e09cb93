package worker

import (
	"sync"
	"sync/atomic"
)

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
