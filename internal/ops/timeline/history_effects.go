package timeline

import (
	"cmp"
	"context"
	"slices"

	"github.com/orderworker/orderworker/internal/ops/source"
)

// addFollowUps follows the messages that each commit has sent. It adds those that have not worked
// and are not listed, such as the unsent ones and those of other partitions.
func (g *gathering) addFollowUps(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*traceTimeout)
	defer cancel()

	// Each commit has its own limit of reads.
	walks := make([]*walk, len(g.history.Entries))
	inParallel(len(walks), func(i int) {
		e := g.history.Entries[i]
		if e.State != StageCommitted || e.record == nil || !e.record.Outbox {
			return
		}

		w := newWalk(&Follower{Partial: g.Partial, ScanLimit: g.ScanLimit, sources: g.sources})
		at := source.Location{Partition: e.Partition, DocumentID: e.DocumentID}
		root := w.visit(&FlowNode{Name: e.Readable}, g.source(e.Source), at, *e.record)
		w.flow.Record = root.node
		w.followEffects(ctx, root)
		walks[i] = w
	})

	// One query of each journal serves all walks.
	all := newWalk(g.Follower)
	for _, w := range walks {
		if w != nil {
			all.vanished = append(all.vanished, w.vanished...)
			g.history.Gaps = append(g.history.Gaps, w.flow.Gaps...)
		}
	}
	all.consultJournals(ctx)
	g.history.Gaps = append(g.history.Gaps, all.flow.Gaps...)

	for i, w := range walks {
		if w == nil {
			continue
		}

		w.flow.Record.remarkOnFollowUps()
		e := &g.history.Entries[i]
		e.open = w.flow.Record.open()
		remark, why := w.flow.Record.followUp()
		if e.Remark == "" {
			e.Remark = remark
			e.Detail = why
		}
		g.addSent(*e, w.flow.Record)
	}
}

// addSent links the messages below n to root's entry, and adds those that need attention.
func (g *gathering) addSent(root Entry, n *FlowNode) {
	for _, sent := range n.Sent {
		name := sent.Name + ", sent by " + n.Name
		i := g.index(func(e Entry) bool {
			sameSource := !sent.Local || e.Source == sent.Source || e.record != nil && e.DocumentID == sent.DocumentID
			return e.MessageID == sent.MessageID && sameSource
		})

		switch {
		case i >= 0:
			g.history.Entries[i].cause = cmp.Or(g.history.Entries[i].cause, root.DocumentID)
		case needsAttention(sent.standing()), sent.DeadLetter != 0:
			g.add(Entry{
				At:         latest(root.At, n.CommittedAt),
				Readable:   name,
				Type:       cmp.Or(sent.Subject, sent.Name),
				State:      sent.Shown().Stage,
				Remark:     sent.Remark,
				Detail:     sent.Detail,
				Outcome:    sent.Outcome,
				DeadLetter: sent.DeadLetter,
				Source:     cmp.Or(sent.Source, root.Source),
				MessageID:  sent.MessageID,
				DocumentID: sent.DocumentID,
				Partition:  sent.Partition,
				cause:      root.DocumentID,
			})
		}

		g.addSent(root, sent)
	}
}

func needsAttention(state Stage) bool {
	for _, f := range followUps {
		if slices.Contains(f.stages, state) {
			return true
		}
	}
	return false
}
