package apptest

import (
	"context"
	"slices"
	"sync"

	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app/internal/harness"
	"github.com/orderworker/orderworker/worker/app/internal/settings"
)

// A source is one queue or subscription of the program, with the worker that receives from it.
type source struct {
	name      string
	values    settings.Values
	container *container // nil for PostgreSQL

	// These are used only by the test's goroutine.
	dead         map[int64]servicebus.Snapshot // also those that a command has removed
	acknowledged map[acknowledgement]bool

	mu      sync.Mutex
	opened  harness.Source  // the test reads it only while the program is idle
	worker  *worker.Worker  // guarded by mu; nil unless it runs
	suspend func()          // guarded by mu; see [source.pause]
	resumed chan struct{}   // guarded by mu; nil unless the source is paused
	events  []worker.Event  // guarded by mu; only those about messages
	stopped map[string]bool // guarded by mu; sessions that wait for an operator
}

func newSource(v settings.Values) *source {
	return &source{
		name:         v.Source,
		values:       v,
		dead:         map[int64]servicebus.Snapshot{},
		acknowledged: map[acknowledgement]bool{},
	}
}

// work runs workers until ctx ends or one fails: the first, and another after each pause.
func (s *source) work(ctx context.Context, opened harness.Source, log *timeline) error {
	opened.Observe(worker.ObserverFunc(func(e worker.Event) {
		s.observe(e)
		log.observe(s.name, e)
	}))

	s.mu.Lock()
	s.opened = opened
	s.mu.Unlock()

	for w := opened.Worker; ; {
		resumed, err := s.run(ctx, w)
		if err != nil || resumed == nil {
			return err
		}

		select {
		case <-ctx.Done():
			return nil
		case <-resumed:
		}

		if w, err = opened.NewWorker(); err != nil {
			return err
		}
	}
}

// run runs one worker. If that was paused, it returns a channel that is closed to resume.
func (s *source) run(ctx context.Context, w *worker.Worker) (resumed <-chan struct{}, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	ended := make(chan struct{})
	defer close(ended)

	s.mu.Lock()
	s.worker = w
	s.stopped = map[string]bool{}
	s.suspend = func() {
		cancel()
		<-ended
	}
	s.mu.Unlock()

	err = w.Run(ctx)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.worker = nil
	return s.resumed, err
}

// pause stops the worker until resume is called.
func (s *source) pause() (resume func()) {
	resumed := make(chan struct{})

	s.mu.Lock()
	s.resumed = resumed
	suspend := s.suspend
	s.mu.Unlock()
	suspend()

	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.resumed = nil
		close(resumed)
	}
}

func (s *source) observe(e worker.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()

	switch {
	case e.Kind == worker.EventSessionStopped, e.Kind == worker.EventSessionResumed:
		s.stopped[e.Session] = e.Kind == worker.EventSessionStopped
	case e.SequenceNumber != 0:
		s.events = append(s.events, e)
	}
}

// running returns the current worker, or nil.
func (s *source) running() *worker.Worker {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.worker
}

func (s *source) sessionStopped(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stopped[id]
}

// history returns the events about messages so far. The caller must not change them.
func (s *source) history() []worker.Event {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clip(s.events)
}
