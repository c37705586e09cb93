package worker

import (
	"context"
	"errors"
	"reflect"
	"sync/atomic"

	"github.com/orderworker/orderworker/worker/internal/consumer"
	"github.com/orderworker/orderworker/worker/internal/grace"
)

// A Worker consumes one queue or subscription. Create one with [New] and call [Worker.Run] once.
type Worker struct {
	consumer *consumer.Consumer
	started  atomic.Bool
	graceOwner
	grace leaseGrace
}

// New returns a worker that receives from b, runs h and commits its effects to s. It reports
// all errors in c together, and does no I/O.
func New(c Config, b Broker, s Store, h Handler) (*Worker, error) {
	if c.Manifest.Source == "" && c.Program != "" && !isNil(b) {
		c.Manifest.Source = b.Queue()
	}

	e, err := newEngine(c, s, h)
	if err != nil {
		return nil, err
	}
	if isNil(b) {
		return nil, errors.New("worker: broker is nil")
	}
	if b.Queue() == "" {
		return nil, errors.New("worker: the broker's queue name is empty")
	}

	if _, ok := b.(SessionBroker); c.Sessions && !ok {
		return nil, errors.New("worker: Config.Sessions requires a broker that implements SessionBroker")
	}

	if err := e.instrument(b.Queue()); err != nil {
		return nil, err
	}

	w := &Worker{consumer: consumer.New(e.consumerConfig(b), e), grace: e.pipeline.leases.grace}
	w.graceOwner = grace.NewOwner(e.pipeline.leases.grace.Period)
	if err := e.observeState(w.consumer.State); err != nil {
		return nil, err
	}

	e.pipeline.manifest.warnIfAbsent()
	return w, nil
}

// Run consumes the queue until ctx is done, and returns nil after a graceful shutdown. Broker and
// store failures do not stop it: it reports not ready and waits for recovery. It returns
// [ErrManifestMismatch] if its settings conflict with the consumer manifest. Run may be called only
// once.
//
// When ctx is done, Run stops receiving, waits up to DrainTimeout for in-flight messages, abandons
// the rest and closes the connection. [Worker.Abort] skips the wait. Messages that need a claim and
// have not begun are abandoned at once, and no handler begins in the second half of the wait.
func (w *Worker) Run(ctx context.Context) error {
	if w.started.Swap(true) {
		return errors.New("worker: Run may be called only once. Create another worker with New")
	}

	w.grace.Start()
	return w.consumer.Run(ctx)
}

// Abort cuts a shutdown short: messages in flight are cancelled and abandoned. It is safe to
// call from any goroutine, and has no effect until the context of Run ends.
func (w *Worker) Abort() { w.consumer.Abort() }

// isNil reports whether v is nil or a typed nil, such as the result of an Open whose error was
// ignored. Every message would panic on such a value and be dead-lettered.
func isNil(v any) bool {
	switch r := reflect.ValueOf(v); r.Kind() {
	case reflect.Invalid:
		return true
	case reflect.Func, reflect.Pointer:
		return r.IsNil()
	default:
		return false
	}
}
