package worker

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/orderworker/orderworker/worker/internal/consumer"
)

// A Worker consumes one queue or subscription. Create one with [New] and call [Worker.Run] once.
type Worker struct {
	consumer *consumer.Consumer
	started  atomic.Bool
	grace    leaseGrace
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

// Health is a snapshot of a worker's state.
type Health struct {
	// Ready is true if there are no Problems.
	Ready bool `json:"ready"`
	// Started is true once the worker has reached both the store and the broker. It never reverts.
	Started bool `json:"started"`
	// Problems lists the parts that are not ready, with cause and fix.
	Problems []Problem `json:"problems,omitempty"`
	// Breaker is the state of the store's circuit breaker: starting, closed, open, trial or ramp.
	Breaker string `json:"breaker"`
	// InFlight is the number of messages in flight, and Held how many of them wait for the store.
	InFlight int `json:"inFlight"`
	Held     int `json:"held"`
	// Waiting is the number of [Worker.Retries].
	Waiting int `json:"waiting"`
	// LastMessage is when a message was last received, or zero if none was.
	LastMessage time.Time `json:"lastMessage,omitzero"`
}

// A Problem describes a part of the worker that is not ready.
type Problem struct {
	Part   string    `json:"part"`
	Detail string    `json:"detail"`
	Since  time.Time `json:"since"`
}

// Health returns the current state. It is safe for concurrent use, even before and after Run.
func (w *Worker) Health() Health {
	s := w.consumer.State()
	problems := make([]Problem, len(s.Problems))
	for i, p := range s.Problems {
		problems[i] = Problem(p)
	}

	return Health{
		Ready:       len(problems) == 0,
		Started:     s.Started,
		Problems:    problems,
		Breaker:     s.Breaker.String(),
		InFlight:    s.InFlight,
		Held:        s.Held,
		Waiting:     s.Waiting,
		LastMessage: s.LastMessage,
	}
}

// HealthHandler serves [Health] as JSON:
//
//   - /livez always returns 200, because a restart repairs neither the store nor the broker.
//   - /readyz returns 503 while the worker is not ready.
//   - /readyz?latch returns 503 only until the worker has started. Use it on platforms that restart
//     unready replicas, since each restart costs waiting messages a delivery.
func (w *Worker) HealthHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /livez",
		func(rw http.ResponseWriter, _ *http.Request) { writeHealth(rw, http.StatusOK, w.Health()) })
	mux.HandleFunc("GET /readyz", func(rw http.ResponseWriter, r *http.Request) {
		h := w.Health()
		status := http.StatusOK
		latched := h.Started && r.URL.Query().Has("latch")
		if !h.Ready && !latched {
			status = http.StatusServiceUnavailable
		}
		writeHealth(rw, status, h)
	})
	return mux
}

func writeHealth(rw http.ResponseWriter, status int, h Health) {
	rw.Header().Set("Content-Type", "application/json")
	rw.Header().Set("Cache-Control", "no-store")
	rw.WriteHeader(status)
	_ = json.NewEncoder(rw).Encode(h) // fails only if the client has disconnected
}
