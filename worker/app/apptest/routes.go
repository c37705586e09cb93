package apptest

import (
	"fmt"
	"net/http"
	"runtime/debug"
	"slices"
	"strings"
	"sync"

	"github.com/orderworker/orderworker/worker"
)

// A requestFault is the reason why a request failed, which its response keeps from the client.
type requestFault struct {
	text     string
	panicked bool
}

// requests records how the program's routes and committers have dealt with requests.
type requests struct {
	// responses and unclaimed, the faults between requests, are used only by the test's goroutine.
	responses []*Response
	unclaimed []requestFault

	mu       sync.Mutex
	mux      *http.ServeMux // guarded by mu
	patterns []string       // guarded by mu
	faults   []requestFault // guarded by mu; since the last call of take
}

// serve returns mux with its panics recorded.
func (q *requests) serve(mux *http.ServeMux, patterns []string) http.Handler {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.mux = mux
	q.patterns = patterns

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			v := recover()
			if v == nil {
				return
			}

			if v != http.ErrAbortHandler { //nolint:errorlint // as net/http compares it
				q.add(requestFault{panicText(fmt.Sprint(v), string(debug.Stack())), true})
			}
			panic(http.ErrAbortHandler)
		}()

		mux.ServeHTTP(w, r)
	})
}

// checkRoute returns an error if no route would get r.
func (q *requests) checkRoute(r *http.Request) error {
	q.mu.Lock()
	defer q.mu.Unlock()

	if _, pattern := q.mux.Handler(r); pattern == "" {
		return fmt.Errorf("the program has no such route. It has %q", q.patterns)
	}
	return nil
}

// observe takes an event of a committer.
func (q *requests) observe(e worker.Event) {
	switch {
	case e.Stack != "":
		q.add(requestFault{panicText(explain(e), e.Stack), true})
	case e.Kind == worker.EventRequestFailed, e.Kind == worker.EventRequestRejected:
		q.add(requestFault{text: strings.TrimPrefix(e.Reason+": "+strings.TrimPrefix(explain(e), e.Reason+": "), ": ")})
	}
}

func (q *requests) add(f requestFault) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.faults = append(q.faults, f)
}

// take returns the faults since its last call.
func (q *requests) take() []requestFault {
	q.mu.Lock()
	defer q.mu.Unlock()

	faults := q.faults
	q.faults = nil
	return faults
}

// unexpected describes the panics and the 5xx responses that no assertion has expected.
func (q *requests) unexpected() (all []string) {
	for _, r := range q.responses {
		switch {
		case r.panicExpected:
		case hasPanic(r.faults):
			all = append(all, fmt.Sprintf("%s panicked%s\n  To expect it, call ThenPanicked() on the response.",
				r.request, causes(r.faults)))
		case r.Status >= http.StatusInternalServerError && !r.statusExpected:
			all = append(all, fmt.Sprintf("%s got %d %s%s\n  To expect it, call ThenStatus(%d) on the response.",
				r.request, r.Status, clip(r.Body), causes(r.faults), r.Status))
		}
	}

	q.unclaimed = append(q.unclaimed, q.take()...)
	for _, f := range q.unclaimed {
		if f.panicked {
			all = append(all, "a commit outside WhenRequest caused a "+f.text)
		}
	}
	return all
}

func hasPanic(faults []requestFault) bool {
	return slices.ContainsFunc(faults, func(f requestFault) bool { return f.panicked })
}

// causes returns a line for each fault, to follow other text.
func causes(faults []requestFault) string {
	var text strings.Builder
	for _, f := range faults {
		fmt.Fprintf(&text, "\n  Cause: %s", f.text)
	}
	return text.String()
}
