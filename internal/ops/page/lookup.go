package page

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/timeline"
	"github.com/orderworker/orderworker/internal/textfmt"
)

// deepScanLimit applies when the user asks to search further.
const deepScanLimit = 10 * queue.DefaultScanLimit

type lookupPage struct {
	Key, Caller, Partition, EventSource string
	// Exact is true if Key is a document ID from a link.
	Exact                         bool
	Partitioned, NeedsEventSource bool
	Deep                          bool

	// After and NewestFirst select a page of a partition, in the source that Only names.
	After, Only string
	NewestFirst bool

	Title   string
	Results []lookupResult
	// Listed is nil unless a partition was asked for or found.
	Listed *partitionView
	// Outage is why a store could not be searched, if it is down.
	Outage error

	flows flows
}

type lookupResult struct {
	timeline.Trace
	Source   *sourcePages
	Document string
	Badges   []badge
	Flow     *flowView
	flow     *timeline.Flow
	// Listing is set instead of the trace for a source of a partition.
	Listing *timeline.Listing
}

// A badge names a state.
type badge struct {
	timeline.State

	// Done is true if nothing in the answer is unfinished.
	Done bool
}

// Class returns the badge's style. Only a plain commit in a finished answer is green.
func (b badge) Class() string {
	switch {
	case b.Done && b.Worked():
		return "committed"
	case b.Remark != "":
		return "remarked"
	case slices.Contains([]timeline.Stage{"committed", "already-applied", "stale"}, b.Stage): // green elsewhere
		return "neutral"
	}
	return string(b.Stage)
}

func (r lookupResult) found() bool { return len(r.Events) > 0 || len(r.Partitions) > 0 }

// lookup shows the timeline of a key, or the history of a partition, in every source.
func (s *Server) lookup(w http.ResponseWriter, r *http.Request) error {
	query := r.URL.Query()
	p := lookupPage{
		Key:         unlessBlank(cmp.Or(query.Get("id"), query.Get("key"))),
		Exact:       query.Get("id") != "",
		Caller:      unlessBlank(query.Get("caller")),
		Partition:   unlessBlank(query.Get("partition")),
		EventSource: unlessBlank(query.Get("event-source")),
		Deep:        query.Has("deep"),
		After:       query.Get("after"),
		Only:        query.Get("source"),
		NewestFirst: query.Get("order") == "newest",
	}

	for _, src := range s.sources {
		p.Partitioned = p.Partitioned || src.Settings().Partitioned()
		p.NeedsEventSource = p.NeedsEventSource || src.Settings().NeedsEventSource()
	}

	p.flows = s.newFlows(p.scanLimit())
	if p.Key != "" {
		p.Results = s.traceKey(r.Context(), p)
	}

	// A value on its own may be a key or a partition.
	keyAlone := p.Key != "" && !p.Exact && !p.Narrowed()
	if p.Partitioned && (keyAlone || p.Key == "" && p.Partition != "") {
		s.addHistory(r.Context(), &p)
	}
	if p.Listed == nil {
		s.addDocumentHistory(r.Context(), &p)
	}
	p.addBadges()
	p.gatherOutages()
	p.Title = p.title()

	return s.render(w, r, http.StatusOK, "lookup", frame{Title: "Look up a message", Section: "lookup", Page: p})
}

// Narrowed reports whether the key comes with a caller, a partition or an event source.
func (p lookupPage) Narrowed() bool {
	return p.Key != "" && (p.Caller != "" || p.Partition != "" || p.EventSource != "")
}

// traceKey traces the key in every source. Once one has it, those that certainly do not are left out.
func (s *Server) traceKey(ctx context.Context, p lookupPage) []lookupResult {
	results := eachSource(s, func(src *sourcePages) lookupResult {
		if p.Only != "" && p.Only != src.Name {
			return lookupResult{}
		}
		return src.trace(ctx, p)
	})

	found := slices.ContainsFunc(results, lookupResult.found)
	results = slices.DeleteFunc(results, func(r lookupResult) bool {
		return r.Source == nil || found && !r.found() && len(r.Gaps) == 0
	})

	for i := range results {
		results[i].flow = p.flows.follower.FollowTrace(ctx, results[i].Source.Name, &results[i].Trace)
	}
	return results
}

// addBadges comes last, because any part of the answer can keep the results from being green.
func (p *lookupPage) addBadges() {
	var traces []timeline.Trace
	for _, r := range p.Results {
		traces = append(traces, r.Trace)
	}

	var listed *timeline.History
	if p.Listed != nil {
		listed = &p.Listed.History
	}
	finished := timeline.Finished(traces, listed)

	for i := range p.Results {
		r := &p.Results[i]
		for _, state := range r.States() {
			r.Badges = append(r.Badges, badge{state, finished})
		}
		r.Flow = p.flows.viewOf(r.flow, finished)
	}
}

// gatherOutages leaves one notice for all parts of the answer, and removes those that have nothing
// else to say. "Nothing was found" would suggest that the message has never arrived.
func (p *lookupPage) gatherOutages() {
	withoutNotice := func(gaps []string) []string {
		return slices.DeleteFunc(gaps, func(gap string) bool { return gap == timeline.StoreDown })
	}

	for i, r := range p.Results {
		p.Outage = cmp.Or(p.Outage, r.Outage)
		p.Results[i].Gaps = withoutNotice(r.Gaps)
	}
	p.Results = slices.DeleteFunc(p.Results, func(r lookupResult) bool { return r.Outage != nil && !r.found() })

	if l := p.Listed; l != nil && l.Outage != nil {
		p.Outage = cmp.Or(p.Outage, l.Outage)
		l.Gaps = withoutNotice(l.Gaps)
		if len(l.Items) == 0 && l.Document == nil {
			p.Listed = nil
		}
	}
}

// ShowsCommit reports whether the answer has a commit, which a reader may take for an approval.
func (p lookupPage) ShowsCommit() bool {
	committed := func(b badge) bool { return b.Stage == timeline.StageCommitted }
	inResult := func(r lookupResult) bool { return slices.ContainsFunc(r.Badges, committed) }

	return slices.ContainsFunc(p.Results, inResult) ||
		p.Listed != nil && slices.ContainsFunc(p.Listed.Items, func(e entryView) bool { return committed(e.Badge) })
}

func (p lookupPage) scanLimit() int {
	if p.Deep {
		return deepScanLimit
	}
	return queue.DefaultScanLimit
}

func unlessBlank(text string) string {
	if strings.TrimSpace(text) == "" {
		return ""
	}
	return text
}

func (p lookupPage) title() string {
	const longest = 120

	var message, partition string
	for _, r := range p.Results {
		message = cmp.Or(message, r.Readable)
	}
	if p.Listed != nil && !p.Listed.ViaDocument {
		partition = p.Listed.Value
	}

	switch {
	case partition != "" && (message == "" || message == partition):
		return "What happened in " + textfmt.Truncate(textfmt.Visible(partition), longest) + "?"
	case p.Key != "":
		return "What happened to " + textfmt.Truncate(textfmt.Visible(cmp.Or(message, p.Key)), longest) + "?"
	}
	return "Look up a message"
}

func (s *sourcePages) trace(ctx context.Context, p lookupPage) lookupResult {
	result := lookupResult{Source: s}

	l := timeline.Lookup{Value: p.Key, Exact: p.Exact, Caller: p.Caller, ScanLimit: p.scanLimit()}
	if s.Settings().NeedsEventSource() {
		l.EventSource = p.EventSource
	}
	if s.Settings().Partitioned() && p.Partition != "" {
		partition, err := s.Tracer.ParsePartition(ctx, p.Partition)
		if err != nil {
			result.Gaps = []string{"Nothing was searched: " + err.Error()}
			return result
		}
		l.Partition = partition
	}

	result.Trace = p.flows.tracers[s].Trace(ctx, l)
	result.Document = indented(result.Stored)

	return result
}

// RecordLink returns the address of the lookup of one inbox record.
func (s *sourcePages) RecordLink(documentID, partition string) string {
	query := url.Values{"id": {documentID}}
	if partition != "" && s.Settings().NeedsPartition() {
		query.Set("partition", s.Tracer.PartitionValue(partition))
	}
	return "/lookup?" + query.Encode()
}

// PartitionLink returns the address of a partition's listing in all sources.
func (s *sourcePages) PartitionLink(partition string) string {
	return "/lookup?" + url.Values{"partition": {s.Tracer.PartitionValue(partition)}}.Encode()
}

// eachSource calls f concurrently for every source and returns the results in order.
func eachSource[T any](s *Server, f func(*sourcePages) T) []T {
	results := make([]T, len(s.sources))

	var work sync.WaitGroup
	for i, src := range s.sources {
		work.Go(func() { results[i] = f(src) })
	}
	work.Wait()

	return results
}
