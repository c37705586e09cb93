package page

import (
	"cmp"
	"context"
	"net/url"
	"slices"

	"github.com/orderworker/orderworker/internal/ops/timeline"
	"github.com/orderworker/orderworker/worker"
)

// A partitionView is the history of a partition with its links.
type partitionView struct {
	timeline.History

	Items     []entryView
	NextPages []pageLink
	// Sources are those in which the value is a partition.
	Sources []lookupResult
}

type entryView struct {
	timeline.Entry

	Badge badge
	// Base is that of the entry's source. Queue names the source if there are several.
	Base, Queue string
	// Lookup is a link, unless the message has no ID at all.
	Lookup string
}

// A pageLink leads to further records. Of names their source, unless they are those of all.
type pageLink struct{ Link, Of string }

// addHistory adds the partition that was asked for, or that the key turns out to be.
func (s *Server) addHistory(ctx context.Context, p *lookupPage) {
	q := worker.RecordQuery{
		Partition:   cmp.Or(p.Key, p.Partition),
		After:       p.After,
		Limit:       timeline.DefaultListLimit,
		NewestFirst: p.NewestFirst,
	}

	h, err := p.flows.follower.History(ctx, p.Only, q)
	if err != nil {
		h.Value = q.Partition
		h.Gaps = []string{"The partition could not be listed: " + err.Error()}
	}

	isKey := slices.ContainsFunc(p.Results, lookupResult.Conclusive)
	switch {
	case p.Key == "", h.Found(), !isKey && len(h.Entries) > 0:
		s.showHistory(p, h)
	case !isKey && err == nil && len(p.Results) > 0:
		p.Results[0].AddGaps(h)
	}
}

// addDocumentHistory adds the partition of the document whose ID was looked up.
func (s *Server) addDocumentHistory(ctx context.Context, p *lookupPage) {
	q := worker.RecordQuery{Limit: timeline.DefaultListLimit, NewestFirst: p.NewestFirst}

	for _, r := range p.Results {
		if h, ok := p.flows.follower.DocumentHistory(ctx, r.Source.Name, r.Trace, q); ok {
			s.showHistory(p, h)
			return
		}
	}
}

// showHistory replaces the results that the history covers. Their gaps concern the value as a key.
func (s *Server) showHistory(p *lookupPage, h timeline.History) {
	p.Results = slices.DeleteFunc(p.Results, func(r lookupResult) bool { return h.Covers(r.Trace) })
	p.Listed = s.viewOf(h, p.NewestFirst)
}

func (s *Server) viewOf(h timeline.History, newestFirst bool) *partitionView {
	v := &partitionView{History: h}

	for _, e := range h.Entries {
		i := slices.IndexFunc(s.sources, func(src *sourcePages) bool { return src.Name == e.Source })
		v.Items = append(v.Items, s.sources[i].entryView(e))
	}

	// Each store has its own positions.
	shared := true
	for _, src := range s.sources {
		l, ok := h.Listings[src.Name]
		if !ok {
			continue
		}

		v.Sources = append(v.Sources, lookupResult{Source: src, Listing: &l})
		shared = shared && l.Next == h.Next
		if l.Next != "" {
			v.NextPages = append(v.NextPages, pageLink{v.link(newestFirst, l.Next, src.Name), src.Name})
		}
	}

	switch {
	case len(v.NextPages) == 1:
		v.NextPages[0].Of = ""
	case len(v.NextPages) == len(s.sources) && shared:
		v.NextPages = []pageLink{{Link: v.link(newestFirst, h.Next, "")}}
	}
	return v
}

func (s *sourcePages) entryView(e timeline.Entry) entryView {
	v := entryView{Entry: e, Badge: badge{e.Shown(), e.Done}, Base: s.Base}
	v.Claim = e.Claim && s.Claims != nil
	if len(s.sources) > 1 {
		v.Queue = s.Settings().Queue
	}

	switch {
	case e.DocumentID != "" && !e.Uncertain && e.State != timeline.StageOutboxPending:
		v.Lookup = s.RecordLink(e.DocumentID, e.Partition)
	case e.MessageID != "":
		v.Lookup = "/lookup?" + url.Values{"key": {e.MessageID}}.Encode()
	}
	return v
}

// Folded reports whether the rows are hidden at first. Below one order, the green payment of
// another would be taken for its own. Rows that need attention are never hidden.
func (v *partitionView) Folded() bool {
	return v.ViaDocument && v.Document.Content != nil && len(v.Gaps) == 0 && v.Outage == nil &&
		timeline.Finished(nil, &v.History)
}

// FirstPage returns the address of the history's first page.
func (v *partitionView) FirstPage(newestFirst bool) string { return v.link(newestFirst, "", "") }

func (v *partitionView) link(newestFirst bool, after, sourceName string) string {
	query := url.Values{"partition": {v.Value}}
	if newestFirst {
		query.Set("order", "newest")
	}
	if after != "" {
		query.Set("after", after)
	}
	if sourceName != "" {
		query.Set("source", sourceName)
	}
	return "/lookup?" + query.Encode()
}
