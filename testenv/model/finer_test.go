package model_test

import (
	"fmt"
	"slices"
	"time"

	"github.com/orderworker/orderworker/testenv/history"
)

// furtherShipment separates the key of an order's first message from the number of a later one.
const furtherShipment = "-shipment"

// applyFinerKey gives some orders further shipments, which are conflicts until a migration tells
// them apart. The model has no default partition for their keys.
func (d dice) applyFinerKey(s *scenario) {
	keepsPartitions := s.migration != noMigration && !s.migration.movesClaims() && s.layout != defaultKey
	if !keepsPartitions || s.quietDay || s.claimsRollOut || !d.percent(50) {
		return
	}

	s.migration = oneOf(d, orderToComposite, orderToMessageID)
	s.operator = true

	queued := slices.DeleteFunc(slices.Clone(s.messages), func(m *message) bool { return m.via != viaQueue })
	for i, m := range queued[:min(len(queued), 4)] {
		next := *m
		next.key = fmt.Sprint(m.key, furtherShipment, i)
		next.Amount += int64(1000 * (i + 1)) // equal content would be a duplicate under the former key
		next.Failure = ""
		next.at += oneOf(d, d.duration(100*time.Millisecond), d.duration(2*burstEvery))
		s.messages = append(s.messages, &next)

		if d.percent(50) {
			again := next
			again.Amount += oneOf[int64](d, 0, 0, 1)
			again.at += oneOf(d, 0, burstEvery)
			s.messages = append(s.messages, &again)
		}
	}
}

// sharesOrder reports whether two messages differ only by the finer key.
func sharesOrder(a, b *message) bool {
	queued := a.via != viaHTTP && b.via != viaHTTP
	return queued && a.partition == b.partition && a.key != b.key && orderOf(a.key) == orderOf(b.key)
}

func (o *oracle) otherShipments(t trace) []trace {
	return slices.DeleteFunc(slices.Clone(o.traces), func(other trace) bool {
		return !sharesOrder(other.message, t.message)
	})
}

// orderTaken reports whether another shipment holds a message's former key in a state, and so makes
// it a conflict. A commit does so only until the migration, and a claim until it ends.
func (o *oracle) orderTaken(s state, t trace) bool {
	var holder version
	for _, v := range o.versions {
		sameKey := v.Request.Key == orderOf(t.key) && v.author.partition == t.partition
		if sameKey && v.event.Seq <= s.since {
			holder = v
		}
	}
	if holder.author == nil || !sharesOrder(holder.author, t.message) {
		return false
	}

	return holder.held() || holder.committed() && !o.migratedBy(t.settledBy)
}

// beganAsOrder reports whether a message runs under a key that other shipments share: before the
// migration, or with a claim from then.
func (o *oracle) beganAsOrder(t trace, seq int) bool {
	claimedEarlier := slices.ContainsFunc(o.versionsOf(t, 0), func(v version) bool {
		return !o.migratedBy(v.event.Seq)
	})
	return len(o.otherShipments(t)) > 0 && (claimedEarlier || !o.migratedBy(seq))
}

func (o *oracle) migratedBy(seq int) bool {
	return slices.ContainsFunc(o.events[:seq], func(e history.Event) bool { return e.Op == opMigrated })
}
