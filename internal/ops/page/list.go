package page

import (
	"context"
	"encoding/csv"
	"net/http"
	"slices"
	"time"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/internal/textfmt"
)

const (
	listRows = 50
	// maxExamined limits the verdicts that one page computes while it searches for matches.
	maxExamined = 5000
	pageTimeout = 10 * time.Second
)

type listPage struct {
	Selection selection
	Overview  overview
	Rows      []listRow
	// Next is the URL query for the next page, if there is one.
	Next string
	// Short is true if the search stopped before it filled the page.
	Short bool
	Err   string
	// Actions are the bulk actions that at least one row allows.
	Actions []journal.Action
	// Doubt is true if any row's owning program is unknown.
	Doubt   bool
	Running []job
}

type listRow struct {
	review.Digest
	Subject string
	// Cause is the dead letter's reason, unless that is only another name for its verdict.
	Cause   string
	Notices []review.Notice
	// Same is true if the previous row has the same key.
	Same bool
}

func (s *sourcePages) list(w http.ResponseWriter, r *http.Request) error {
	selected, f, err := readSelection(r.URL.Query())
	if err != nil {
		return err
	}

	// The rows come first because they update the index, which keeps the counts consistent.
	p := listPage{Selection: selected, Running: s.jobs.running()}
	s.fillRows(r.Context(), f, &p)
	p.Overview = s.overviewOf(r.Context(), selected)

	return s.show(w, r, "list", "Dead letters", p)
}

func (s *sourcePages) fillRows(ctx context.Context, f review.Filter, p *listPage) {
	ctx, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()

	// After a timeout the search resumes at the first pending candidate, or after the last peek.
	var pending []int64
	var lastPeeked int64
	difference := f.DiffersOnlyAt.String()
	candidates := review.Filter{FirstSequence: f.FirstSequence, Skip: func(m *queue.Message) bool {
		lastPeeked = m.Sequence
		e, ok := s.index.cached(m)
		otherDifference := difference != "" && e.Difference != difference
		ruledOut := ok && (otherDifference || !f.MatchesVerdict(e.Kind, e.State))
		if ruledOut || !f.MatchesMessage(m) {
			return true
		}
		pending = append(pending, m.Sequence)
		return false
	}}

	examined := 0
	for item, err := range s.Reviewer.ListWithOrder(ctx, candidates) {
		if err != nil && (ctx.Err() == nil || lastPeeked == 0) {
			p.Err = s.explain(err)
			return
		}
		if err != nil || len(p.Rows) == listRows || examined == maxExamined {
			p.Next = p.Selection.Next(append(pending, lastPeeked+1)[0])
			p.Short = len(p.Rows) < listRows
			return
		}

		examined++
		pending = pending[1:]
		s.index.put(item, s.Settings())
		if f.Matches(item) {
			s.addRow(p, item)
		}
	}
}

// addRow keeps the rows of one key together and collects the actions that they allow.
func (s *sourcePages) addRow(p *listPage, item review.Item) {
	m, now := item.DeadLetter, time.Now()

	p.Doubt = p.Doubt || item.Verdict.Doubt != ""
	for _, o := range review.Offers(m, item.Verdict, s.Settings(), review.Choice{UnknownProgram: true}, now) {
		if o.Refused == "" && o.Action.Plannable() && !slices.Contains(p.Actions, o.Action) {
			p.Actions = append(p.Actions, o.Action)
		}
	}

	row := listRow{Digest: item.Digest(), Subject: item.Subject(), Notices: item.Notices(s.Settings(), now)}
	if !item.NamedByVerdict() {
		row.Cause = row.Reason
	}

	at := len(p.Rows)
	for i, other := range p.Rows {
		if row.SameKey(other.Digest) {
			at = i + 1
			row.Same = true
		}
	}

	p.Rows = slices.Insert(p.Rows, at, row)
}

// csv streams the selected dead letters as a table.
func (s *sourcePages) csv(w http.ResponseWriter, r *http.Request) error {
	_, f, err := readSelection(r.URL.Query())
	if err != nil {
		return err
	}

	attach(w, "text/csv; charset=utf-8", "dead-letters.csv")
	out := csv.NewWriter(w)
	defer out.Flush()

	_ = out.Write(review.TableHeader())
	for item, err := range s.Reviewer.ListWithOrder(r.Context(), f) {
		if err != nil {
			_ = out.Write([]string{"the list is incomplete", "", "", "", "", textfmt.Cell(s.explain(err)), "", "", ""})
			break
		}
		_ = out.Write(item.TableRow())
	}

	return nil
}
