package worker

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orderworker/orderworker/internal/brokerfault"
	"github.com/orderworker/orderworker/worker/internal/receiver"
	"github.com/orderworker/orderworker/worker/internal/supervise"
)

// The components that determine a worker's readiness.
const (
	partStore        = "store"         // the store is unavailable or not yet probed
	partBroker       = "broker"        // the broker is unavailable or not yet reached
	partNotReceiving = "not_receiving" // the queue has messages but none arrives
	partHandler      = "handler"       // a downstream outage is reported or suspected
	partHung         = "hung"          // hung calls occupy every slot
	partWaiting      = "waiting"       // too many messages wait under a lock
	partStopping     = "stopping"      // the worker is draining
)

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

// conditions tracks the parts that are not ready. It is safe for concurrent use.
type conditions struct {
	observe func(Event)
	started atomic.Bool

	mu       sync.Mutex
	problems map[string]Problem
	reported map[string]bool // parts whose EventNotReady has been emitted
}

// newConditions starts with the store and broker not ready. Neither is an incident until it fails.
func newConditions(observe func(Event)) *conditions {
	now := time.Now()
	return &conditions{observe: observe, reported: map[string]bool{}, problems: map[string]Problem{
		partStore:  {Part: partStore, Detail: "the store has not responded yet", Since: now},
		partBroker: {Part: partBroker, Detail: "the broker has not responded yet", Since: now},
	}}
}

// set marks a part as not ready. Only the first call of an incident emits an event; later calls
// update the health detail.
func (c *conditions) set(part, detail string) {
	c.mu.Lock()
	p := Problem{Part: part, Detail: detail, Since: time.Now()}
	if old, known := c.problems[part]; known {
		p.Since = old.Since
	}
	c.problems[part] = p
	fresh := !c.reported[part]
	c.reported[part] = true
	c.mu.Unlock()

	if fresh && part != partStopping {
		c.observe(Event{Kind: EventNotReady, Reason: part, Detail: detail})
	}
}

// clear marks a part as ready. Parts fail together but recover separately, so each incident ends
// with an event that lists those still not ready. Startup emits one event, once all are ready.
func (c *conditions) clear(part string) {
	c.mu.Lock()
	p, known := c.problems[part]
	if !known {
		c.mu.Unlock()
		return
	}

	reported := c.reported[part]
	delete(c.problems, part)
	delete(c.reported, part)
	rest := slices.Sorted(maps.Keys(c.problems))
	if !slices.Contains(rest, partStore) && !slices.Contains(rest, partBroker) {
		c.started.Store(true)
	}
	c.mu.Unlock()

	if !reported && len(rest) > 0 {
		return
	}

	e := Event{Kind: EventReady, Reason: part, Duration: time.Since(p.Since)}
	if len(rest) > 0 {
		e.Detail = "still not ready: " + strings.Join(rest, ", ")
	}

	c.observe(e)
}

// list returns the problems, sorted by part.
func (c *conditions) list() []Problem {
	c.mu.Lock()
	defer c.mu.Unlock()

	list := make([]Problem, 0, len(c.problems))
	for _, p := range c.problems {
		list = append(list, p)
	}
	slices.SortFunc(list, func(a, b Problem) int { return strings.Compare(a.Part, b.Part) })
	return list
}

// Health returns the current state. It is safe for concurrent use, even before and after Run.
func (w *Worker) Health() Health {
	problems := w.conditions.list()
	state, _ := w.breaker.Watch()
	waiting, _ := w.waiting.Count()

	h := Health{
		Ready:    len(problems) == 0,
		Started:  w.conditions.started.Load(),
		Problems: problems,
		Breaker:  state.String(),
		InFlight: w.inFlight.count(),
		Held:     w.breaker.Waiting(),
		Waiting:  waiting,
	}
	if last := w.last.Load(); last != nil {
		h.LastMessage = *last
	}
	return h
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

// handleNotice translates a receiver notice into events and health state.
func (w *Worker) handleNotice(n receiver.Notice) {
	switch n.Kind {
	case receiver.Arrived:
		w.last.Store(new(time.Now()))
		w.logs.endIncident()
		w.conditions.clear(partBroker)
		w.conditions.clear(partNotReceiving)
	case receiver.Reachable:
		w.conditions.clear(partBroker)
	case receiver.Unreachable:
		w.conditions.set(partBroker, n.Detail)
	case receiver.Stalled:
		// During a downstream outage other replicas hold their messages without a time limit.
		if !slices.ContainsFunc(w.conditions.list(), func(p Problem) bool { return p.Part == partHandler }) {
			w.conditions.set(partNotReceiving, n.Detail)
		}
	case receiver.NoneWaiting:
		w.conditions.clear(partNotReceiving)
	case receiver.Replaced:
		w.observe(Event{Kind: EventReceiverReplaced, Reason: n.Reason, Err: brokerfault.Readable(n.Err)})
	case receiver.Panicked:
		w.observe(Event{
			Kind:   EventReceivePanicked,
			Reason: n.Reason,
			Detail: n.Detail,
			Err:    brokerfault.Readable(n.Err),
			Stack:  supervise.Stack(n.Err),
		})
	case receiver.Unreadable:
		w.observe(Event{Kind: EventReceiveUnreadable, Detail: n.Detail})
	case receiver.LowBandwidth:
		w.observe(Event{Kind: EventThinLine, Detail: n.Detail})
	}
}
