package model_test

import (
	"slices"

	"github.com/orderworker/orderworker/testenv/history"
)

// checkLeftovers checks that the store keeps nothing that has served its purpose. The replay has
// already explained the handlers' documents and the committed records.
func (c *checker) checkLeftovers() {
	for _, d := range c.stored {
		s := decode(history.Write{ID: d.ID, Body: []byte(d.Body)})
		lasting := []string{"", "entry", "inboxRecord", "fence", "tombstone", "consumerManifest"}
		if !slices.Contains(lasting, s.Type) && !s.keptReply() {
			c.misses.add("left in the store", "%s of type %s in %s", d.ID, s.Type, d.Partition)
		}
	}

	for _, d := range c.afterQuietDay {
		s := decode(history.Write{ID: d.ID, Body: []byte(d.Body)})
		declined := s.Request.Claim.Released && !c.scenario.faulty() && c.wasDeclined(s)
		finished := declined || s.committed() && !s.committedInDoubt() // a doubt is kept for the operator
		if s.Type == "fence" || s.keptReply() || finished && c.recordsExpire {
			c.misses.add("never expires", "%s in %s", d.ID, d.Partition)
		}
	}

	for _, r := range c.records {
		if r.held() && !c.mayStayClaimed(r.author) {
			c.misses.add("left claimed", "%v", r.author)
		}
	}
}

// wasDeclined reports whether a claim was released because its message was ignored or rejected.
func (c *checker) wasDeclined(claim stored) bool {
	t := c.traces[c.authorOf(claim, c.start.Add(day)).number-1]

	return t.outcome == completed || t.outcome.rejectedByRule()
}

// mayStayClaimed reports whether someone knows that a key is unfinished, or it has moved elsewhere.
func (c *checker) mayStayClaimed(m *message) bool {
	unfinished := func(t trace) bool { return t.outcome != completed || len(t.commits) > 0 && c.migrated }

	// A claim's write can arrive late, and its release can fail.
	return c.scenario.faulty() || slices.ContainsFunc(c.copiesOf(c.traces[m.number-1]), unfinished)
}
