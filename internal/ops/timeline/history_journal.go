package timeline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/source"
)

// maxHistoryActions limits the actions that a history reads from each journal.
const maxHistoryActions = 1000

// addActions adds the dead letters that operators have discarded or replaced, and marks the commits
// that they have made by closing a claim.
func (g *gathering) addActions(ctx context.Context, s *FlowSource) {
	ctx, cancel := context.WithTimeout(ctx, traceTimeout)
	defer cancel()

	q := journal.Query{
		From:  time.Now().AddDate(0, 0, -s.Settings.HistoryDays()),
		Queue: s.Settings.Queue,
		State: journal.Done,
		Most:  maxHistoryActions,
	}
	if s.Settings.NeedsPartition() { // the entries of other stores do not name it
		q.AnyOf = map[string][]string{"partition": g.partitions[s]}
	}

	actions, truncated, err := journal.Actions(ctx, s.Journal, q)
	if err != nil {
		g.gap(s, "The journal could not be read: %v", err)
	}
	if truncated {
		g.gap(s, "Only the newest %d actions of operators were searched. Look up a key for older ones.", maxHistoryActions)
	}

	var removals []journal.Entry
	restored := map[string]bool{}
	for _, a := range actions {
		g.markClosed(a)

		if g.firstPage && (a.Action == journal.Discard && !restored[a.DocumentID] || a.Moved()) {
			removals = append(removals, a)
		}
		if a.Origin == journal.FromArchive && a.DocumentID != "" {
			restored[a.DocumentID] = true
		}
	}

	matches, errs := make([]Match, len(removals)), make([]error, len(removals))
	inParallel(len(removals), func(i int) { matches[i], errs[i] = g.removedBy(ctx, s, removals[i]) })
	if err := cmp.Or(errs...); err != nil {
		g.gap(s, "The archive could not be read, so a discarded message may be missing: %v", err)
	}

	for i, m := range matches {
		if m.Partition != "" {
			g.addRemoval(s, removals[i], m)
		}
	}
}

// removedBy returns the message that an action has removed. Its partition is empty unless it is the
// history's. Once the archive is gone, the message is nil.
func (g *gathering) removedBy(ctx context.Context, s *FlowSource, a journal.Entry) (Match, error) {
	named := Match{DocumentID: a.DocumentID, Partition: a.Partition}

	data, err := journal.Log{Store: s.Journal, Settings: s.Settings}.Archived(ctx, journal.MessageArchive, a.Archive)
	if errors.Is(err, journal.ErrNotArchived) {
		return named, nil
	}
	if err != nil {
		return named, err
	}

	msg := queue.Parse(data)
	if a.Partition != "" {
		named.Message = msg
		return named, nil
	}

	m, _ := s.matchPartition(s.sight(msg), g.partitions[s])
	return m, nil
}

func (g *gathering) addRemoval(s *FlowSource, a journal.Entry, m Match) {
	e := Entry{
		Readable:   cmp.Or(source.Readable(a.DocumentID), a.MessageID),
		Source:     s.Name,
		MessageID:  a.MessageID,
		DocumentID: a.DocumentID,
		Partition:  m.Partition,
	}
	if m.Message != nil {
		e = messageEntry(s, s.sight(m.Message), m)
	}

	e.At = a.At
	e.State = StageDiscarded
	e.Detail = fmt.Sprintf(discardedDetail, a.Actor, a.Why)
	if a.Moved() {
		e.State = StageReplaced
		e.Detail = fmt.Sprintf(replacedDetail, a.Actor, source.Readable(a.ReplacedBy), a.Why)
	}
	if a.Reason != "" {
		e.Detail += fmt.Sprintf(" It had been dead-lettered as %s.", a.Reason)
	}

	g.addMessage(s, e)
}

func (g *gathering) markClosed(a journal.Entry) {
	i := slices.IndexFunc(g.history.Entries, func(e Entry) bool {
		return e.State == StageCommitted && e.DocumentID == a.DocumentID && closes(a, e.At)
	})
	if i >= 0 {
		g.history.Entries[i].Remark = RemarkClosed
		g.history.Entries[i].Detail = closedDetail
	}
}
