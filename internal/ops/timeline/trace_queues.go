package timeline

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/orderworker/orderworker/internal/ops/source"
)

// match reports whether a message is one of those sought, and remembers where it would be stored.
func (s *search) match(m *sighting) bool {
	sought := func(id string) bool {
		return slices.ContainsFunc(s.locations, func(at source.Location) bool { return at.DocumentID == id })
	}

	documentID := m.documentID()
	sameID := s.Value != "" && s.Caller == "" && m.id == s.Value
	sameKey := sought(documentID)
	if m.refused { // without a partition, it can still have the key
		return sameID || sameKey || sought(m.recorded.DocumentID)
	}

	sameValue := !s.qualified() && m.key.Value == s.Value
	otherPartition := s.Partition != "" && s.Partition != cmp.Or(m.partition, documentID)
	if otherPartition || !sameKey && !sameValue && !sameID {
		return false
	}

	s.seenIn(m.partition)
	s.locate(m.partition, documentID)
	return true
}

func (s *search) searchQueues(ctx context.Context) {
	if why := s.skipsQueues(s.ScanLimit); why != "" {
		s.gap("%s", why)
		return
	}

	scan := s.queues(ctx, s.ScanLimit, s.Value)
	chosen := scan.choose(s.match)
	s.trace.Gaps = append(s.trace.Gaps, chosen.gaps...)
	s.trace.Truncated = chosen.truncated

	for _, m := range scan.dead {
		if m.mentions && !slices.Contains(chosen.dead, m) {
			s.trace.Mentions++
		}
	}

	add := func(m *sighting, e Event) {
		if !m.refused && !s.Settings.Unpartitioned {
			e.partition = m.partition
		}
		s.add(e)
	}
	for i, e := range s.deadEvents(ctx, chosen.dead) {
		e.Detail = fmt.Sprintf("Message %d is in the dead-letter queue. %s", e.DeadLetter, e.Detail)
		add(chosen.dead[i], e)
	}
	for _, m := range chosen.queued {
		add(m, scan.queuedEvent(m))
	}
}
