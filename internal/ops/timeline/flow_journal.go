package timeline

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/pending"
	"github.com/orderworker/orderworker/internal/ops/source"
)

// These formats take the operator, the correction if there is one, and the operator's reason.
const (
	discardedDetail = "%s discarded its dead letter: %q."
	replacedDetail  = "%s replaced it with %s: %q."
)

// consultJournals finds the vanished messages that an operator has discarded or replaced, with one
// query for each source.
func (w *walk) consultJournals(ctx context.Context) {
	actions := map[*FlowSource][]journal.Entry{}
	for _, s := range w.sources {
		actions[s] = w.actionsOn(ctx, s)
	}

	archives := map[string][]pending.OutgoingJSON{}
	for _, e := range w.vanished {
		if e.closable {
			e.explainClosed(actions[e.receiver])
		} else if !e.explainByDeadLetter(actions[e.receiver]) {
			w.explainByOutbox(ctx, e, actions[e.sender.source], archives)
		}
	}
}

// actionsOn returns a source's completed actions on the vanished messages, newest first.
func (w *walk) actionsOn(ctx context.Context, s *FlowSource) []journal.Entry {
	ids := map[string][]string{}
	from := time.Now()
	for _, e := range w.vanished {
		switch {
		case e.receiver != s:
		case e.closable:
			ids["documentId"] = append(ids["documentId"], e.node.DocumentID)
		default:
			ids["messageId"] = append(ids["messageId"], e.MessageID)
		}

		id := e.sender.at.DocumentID
		if e.sender.source == s && !e.closable && !slices.Contains(ids["documentId"], id) {
			ids["documentId"] = append(ids["documentId"], id)
		}
		if at := e.sender.record.CommittedAt; at.Before(from) {
			from = at
		}
	}
	if len(ids) == 0 || s.Journal == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, traceTimeout)
	defer cancel()

	// The hour allows for a difference between the worker's clock and the operator's.
	from = latest(from.Add(-time.Hour), time.Now().AddDate(0, 0, -s.Settings.HistoryDays()))
	q := journal.Query{From: from, Queue: s.Settings.Queue, State: journal.Done, AnyOf: ids, Most: 2 * maxFlowNodes}

	actions, truncated, err := journal.Actions(ctx, s.Journal, q)
	if err != nil || truncated {
		w.gap("The journal of %s was not read completely, so a message may have been discarded.",
			cmp.Or(s.Queue, s.Name, "the source"))
	}
	return actions
}

// explainClosed marks a commit that an operator has made by closing a claim.
func (e *effect) explainClosed(actions []journal.Entry) {
	n := e.node
	if slices.ContainsFunc(actions, func(a journal.Entry) bool {
		return a.DocumentID == n.DocumentID && source.MayBeSamePartition(a.Partition, n.Partition) &&
			closes(a, n.CommittedAt)
	}) {
		n.Remark = RemarkClosed
		n.Detail = closedDetail
	}
}

// explainByDeadLetter reports whether the receiver's journal has an action on the message.
func (e *effect) explainByDeadLetter(actions []journal.Entry) bool {
	i := slices.IndexFunc(actions, func(a journal.Entry) bool { return a.MessageID == e.MessageID })
	if i < 0 {
		return false
	}

	a := actions[i]
	removed := !isClaim(e.node.State) || !claimPrevails(e.node.State, StageDiscarded)
	switch {
	case removed && a.Action == journal.Discard:
		e.node.set(StageDiscarded, discardedDetail, a.Actor, a.Why)
	case removed && a.Moved():
		e.node.set(StageReplaced, replacedDetail, a.Actor, source.Readable(a.ReplacedBy), a.Why)
		e.node.locate(e.receiver, source.Location{Partition: a.ReplacedIn, DocumentID: a.ReplacedBy})
	default:
		e.node.note("%s by %s: %q. Result: %s.", a.Title(), a.Actor, a.Why, a.Status())
	}
	return true
}

// explainByOutbox marks a message that was discarded before it was sent. Only the archive tells it
// from the outbox's other messages.
func (w *walk) explainByOutbox(
	ctx context.Context, e *effect, actions []journal.Entry, archives map[string][]pending.OutgoingJSON,
) {
	at, s := e.sender.at, e.sender.source
	i := slices.IndexFunc(actions, func(a journal.Entry) bool {
		return (a.Action == journal.DiscardOutbox || a.Action == journal.RestoreOutbox) &&
			a.DocumentID == at.DocumentID && source.MayBeSamePartition(a.Partition, at.Partition)
	})
	if i < 0 || actions[i].Action == journal.RestoreOutbox || isClaim(e.node.State) {
		return
	}
	a := actions[i]

	discarded, read := archives[a.Archive]
	if !read {
		settings := s.Settings
		settings.Queue = a.Queue
		_ = w.read(ctx, s, func(ctx context.Context) error { // without it, the state is unknown
			log := journal.Log{Store: s.Journal, Settings: settings}
			data, err := log.Archived(ctx, journal.OutboxArchive, a.Archive)
			return cmp.Or(err, json.Unmarshal(data, &discarded))
		})
		archives[a.Archive] = discarded
	}

	named := slices.ContainsFunc(discarded, func(m pending.OutgoingJSON) bool { return m.MessageID == e.MessageID })
	switch {
	case named, len(e.sender.record.Lineage.Sent) == 1:
		e.node.set(StageDiscarded, "%s discarded it from the outbox: %q.", a.Actor, a.Why)
	case len(discarded) == 0:
		e.node.set(StageUnknown, "%s discarded the unsent messages of this outbox, which may include it: %q.",
			a.Actor, a.Why)
	}
}
