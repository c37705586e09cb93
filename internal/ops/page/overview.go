package page

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/orderworker/orderworker/internal/ops/review"
)

// overview summarizes all dead letters of a source.
type overview struct {
	Verdicts, Reasons, Ages []review.Group
	Differences             []review.Group // of the conflicts
	Bars                    []bar
	Total                   int
	ScannedAt               time.Time
	Scanning                bool
	// Err explains why the counts are incomplete.
	Err string

	Selection selection
	// Seen is the total when the list was loaded, or zero if that is unknown.
	Seen int
}

func (s *sourcePages) overviewOf(ctx context.Context, selected selection) overview {
	s.refreshIndex(ctx)

	s.index.mu.Lock()
	o := overview{
		ScannedAt: s.index.scannedAt,
		Scanning:  s.index.scanning != nil,
		Err:       s.explain(s.index.err),
		Selection: selected,
	}

	s.index.mu.Unlock()

	verdicts := review.NewGroups(review.ByVerdict)
	reasons := review.NewGroups(review.ByReason)
	ages := review.NewGroups(review.ByAge)
	differences := review.NewGroups(review.ByDifference)
	var arrivals []int64

	s.index.each(func(e indexEntry) {
		o.Total++
		verdicts.Add(e.Digest)
		reasons.Add(e.Digest)
		ages.Add(e.Digest)
		if e.Kind == review.Conflict {
			differences.Add(e.Digest)
		}
		if !e.EnqueuedAt.IsZero() {
			arrivals = append(arrivals, e.EnqueuedAt.Unix())
		}
	})

	o.Verdicts = verdicts.All()
	o.Reasons = reasons.All()
	o.Ages = ages.All()
	o.Differences = differences.All()
	o.Bars = padded(arrivalBars(arrivals))
	if !o.Scanning {
		o.Seen = o.Total
	}
	if s.Reviewer.Partitioned() {
		o.Err = cmp.Or(o.Err, review.PartitionedWarning)
	}

	return o
}

// overview serves the part of the list that the script refreshes.
func (s *sourcePages) overview(w http.ResponseWriter, r *http.Request) error {
	selected, _, err := readSelection(r.URL.Query())
	if err != nil {
		return err
	}

	o := s.overviewOf(r.Context(), selected)
	if seen, err := strconv.Atoi(r.URL.Query().Get("seen")); err == nil && seen > 0 {
		o.Seen = seen
	}

	return s.show(w, r, "counts", "Counts", o)
}

// timelineBars is the maximum number of bars in a timeline.
const timelineBars = 24

// barWidths are the possible bar widths in seconds, from a minute to a year.
var barWidths = [...]int64{60, 300, 900, 3600, 3 * 3600, 6 * 3600, 86400, 7 * 86400, 28 * 86400, 364 * 86400}

// A bar counts the arrivals in one interval. Height is 1 to 10, or 0 if there are none.
type bar struct {
	From, To      time.Time
	Count, Height int
}

// arrivalBars builds a histogram of Unix times with the narrowest bars that fit. If none fit, the last
// bar includes the remainder.
func arrivalBars(arrivals []int64) []bar {
	if len(arrivals) == 0 {
		return nil
	}

	first, last, width := slices.Min(arrivals), slices.Max(arrivals), int64(0)
	for _, width = range barWidths {
		if last/width-first/width < timelineBars {
			break
		}
	}

	out, most := make([]bar, min(last/width-first/width+1, timelineBars)), 0
	for _, at := range arrivals {
		b := &out[min(at/width-first/width, timelineBars-1)]
		b.Count++
		most = max(most, b.Count)
	}

	for i := range out {
		b := &out[i]
		from := (first/width + int64(i)) * width
		b.From = time.Unix(from, 0)
		b.To = time.Unix(from+width, 0)
		b.Height = max(b.Count*10/most, min(b.Count, 1))
	}

	return out
}

// padded prepends empty bars, so a single burst appears as a spike and not as one wide block.
func padded(bars []bar) []bar {
	for len(bars) > 0 && len(bars) < timelineBars {
		first := bars[0]
		bars = slices.Insert(bars, 0, bar{From: first.From.Add(first.From.Sub(first.To)), To: first.From})
	}
	return bars
}
