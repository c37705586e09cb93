package page

import (
	"context"
	"net/http"
	"strings"
	"sync"

	"github.com/orderworker/orderworker/internal/deadletter"
)

// deepScanLimit applies when the user asks to search further.
const deepScanLimit = 10 * deadletter.DefaultScanLimit

type lookupPage struct {
	Key, Partition, EventSource      string
	NeedsPartition, NeedsEventSource bool
	Deep                             bool
	Results                          []lookupResult
}

type lookupResult struct {
	deadletter.Trace
	Source   *source
	Document string
}

// lookup shows the timeline of a key in every source.
func (s *Server) lookup(w http.ResponseWriter, r *http.Request) error {
	query := r.URL.Query()
	p := lookupPage{
		Key:         query.Get("key"),
		Partition:   query.Get("partition"),
		EventSource: query.Get("event-source"),
		Deep:        query.Has("deep"),
	}

	for _, src := range s.sources {
		p.NeedsPartition = p.NeedsPartition || src.Settings().NeedsPartition()
		p.NeedsEventSource = p.NeedsEventSource || src.Settings().NeedsEventSource()
	}

	if strings.TrimSpace(p.Key) != "" {
		p.Results = eachSource(s, func(src *source) lookupResult { return src.trace(r.Context(), p) })
	}

	return s.render(w, r, http.StatusOK, "lookup", frame{Title: "Look up a message", Section: "lookup", Page: p})
}

func (s *source) trace(ctx context.Context, p lookupPage) lookupResult {
	result := lookupResult{Source: s}

	l := deadletter.Lookup{Value: p.Key, ScanLimit: deadletter.DefaultScanLimit}
	if p.Deep {
		l.ScanLimit = deepScanLimit
	}
	if s.Settings().NeedsEventSource() {
		l.EventSource = p.EventSource
	}
	if s.Settings().NeedsPartition() && p.Partition != "" {
		partition, err := s.Partition(p.Partition)
		if err != nil {
			result.Gaps = []string{"The partition value is invalid: " + err.Error()}
			return result
		}
		l.Partition = partition
	}

	result.Trace = s.Tracer.Trace(ctx, l)

	// Whitespace is significant in a key, but more often it was pasted by accident.
	if trimmed := strings.TrimSpace(l.Value); len(result.Events) == 0 && trimmed != l.Value {
		l.Value = trimmed
		result.Trace = s.Tracer.Trace(ctx, l)
	}

	result.Document = deadletter.Clip(deadletter.Indented(result.Stored), shownBody)

	return result
}

// eachSource calls f concurrently for every source and returns the results in order.
func eachSource[T any](s *Server, f func(*source) T) []T {
	results := make([]T, len(s.sources))

	var work sync.WaitGroup
	for i, src := range s.sources {
		work.Go(func() { results[i] = f(src) })
	}
	work.Wait()

	return results
}
