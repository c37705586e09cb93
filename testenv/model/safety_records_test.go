package model_test

import (
	"time"

	"github.com/orderworker/orderworker/testenv/history"
)

type location struct{ partition, id string }

// A record is the latest version of an inbox record.
type record struct {
	stored
	author    *message
	writtenAt time.Time
}

func (r record) leaseEnd() time.Time {
	return r.writtenAt.Add(time.Duration(r.Request.Claim.LeaseSeconds) * time.Second)
}

// replayRecords applies a transaction's claims, and the removal of inbox records, to a state.
func (o *oracle) replayRecords(e history.Event, s *state) {
	for _, w := range e.Writes {
		at := location{e.Partition, w.ID}
		d, old := decode(w), o.records[at]

		switch {
		case ordersSession(w.ID):
		case d.Type == "inboxRecord":
			m := o.authorOf(d, e.At)
			o.checkReplacement(e, old, d)
			o.records[at] = &record{d, m, e.At}
			o.versions = append(o.versions, version{e, *o.records[at]})

			delete(s.claimed, m.identity())
			if old != nil { // perhaps another shipment of the order
				delete(s.claimed, old.author.identity())
			}
			for _, r := range o.records { // after a migration, a key can have two
				if r.held() && (r.author.identity() == m.identity() || sharesOrder(r.author, m)) {
					s.claimed[r.author.identity()] = r.author.content
				}
			}
		case old != nil:
			delete(o.records, at)
			o.replayRemoval(e, *old, s)
		}
	}
}

// checkReplacement checks that an attempt replaces another's record only if that is a claim whose
// lease has ended. old is nil for the first version.
func (o *oracle) checkReplacement(e history.Event, old *record, next stored) {
	if old == nil {
		return
	}

	own := next.Request.Attempt == old.Request.Attempt
	switch {
	case old.committed() && (!own || next.claimed()):
		o.violations.add("commit replaced", "event %d overwrites the record of %v", e.Seq, old.author)
	case old.claimed() && !own && e.At.Before(old.leaseEnd()):
		o.violations.add("claim stolen", "event %d replaces the claim of %v, %v before its lease ends",
			e.Seq, old.author, old.leaseEnd().Sub(e.At))
	}
}

// A version is an inbox record as an event wrote it. After a removal it has only its author.
type version struct {
	event history.Event
	record
}

func (o *oracle) replayRemoval(e history.Event, old record, s *state) {
	expired := e.Op == history.ExpireDocument && o.recordsExpire
	switch {
	case old.committed() && expired:
		delete(s.inbox, old.author.identity())
		o.versions = append(o.versions, version{e, record{author: old.author}})
	case !old.Request.Claim.Released:
		o.violations.add("record lost", "event %d removes the record of %v", e.Seq, old.author)
	}
}

// checkExpiry checks that a default TTL applies to the handlers' documents and not to the store's,
// and that inbox records last as long as configured.
func (o *oracle) checkExpiry(e history.Event) {
	final := map[string]history.Write{}
	for _, w := range e.Writes {
		final[w.ID] = w
	}

	for id, w := range final {
		s := decode(w)
		right := !o.defaultTTL && s.TTL <= 0 || o.defaultTTL && ownedByStore(id) == (s.TTL == -1)

		switch {
		case len(w.Body) == 0, s.Type == "fence", ordersSession(id), s.Request.Claim.Released:
			continue
		case s.keptReply():
			right = s.TTL > 0 && time.Duration(s.TTL)*time.Second <= replayFor
		case s.committed() && o.recordsExpire && !s.committedInDoubt():
			right = time.Duration(s.TTL)*time.Second == recordTTL
		}

		if !right {
			o.violations.add("wrong expiry", "event %d writes %s with ttl %d", e.Seq, id, s.TTL)
		}
	}
}
