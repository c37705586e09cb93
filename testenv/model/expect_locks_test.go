package model_test

import (
	"slices"

	"github.com/orderworker/orderworker/testenv/history"
)

// checkLocks checks that no lock expires, unless a replica dies or the broker fails. Outages of
// anything else are no reason, and neither is a graceful stop.
func (c *checker) checkLocks() {
	if slices.ContainsFunc(c.events, isKill) || c.scenario.crashes || c.scenario.brokerFaults {
		return
	}

	for _, e := range c.events {
		expired := e.Op == history.LockExpired || e.Op == history.SessionLockExpired
		if e.Entity == queue && expired {
			c.misses.add("lock expired", "event %d ends the lock of message %d, key %q", e.Seq, e.Sequence, e.Key)
		}
	}
}
