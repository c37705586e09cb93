package model_test

import (
	"time"

	"github.com/stretchr/testify/require"
)

// backlogRelayed is a time by which the relays have found the outboxes that the bursts have left.
const backlogRelayed = 3 * time.Minute

// applyThroughput limits the store's request units per second in some scenarios with store faults.
// A burst then needs several seconds, or at the lowest limit more than a store timeout.
func (d dice) applyThroughput(s *scenario) {
	if s.randomStoreFaults() && d.percent(40) {
		s.throughput = oneOf(d, 20, 50, 200)
	}
	if s.throttlesRelay() {
		s.incidents = append(s.incidents, incident{kind: destinationOutage, length: bursts * burstEvery})
	}
}

// throttlesRelay reports whether the bursts meet a destination outage, and the relays then have to
// send their outboxes within the limit.
func (f features) throttlesRelay() bool { return f.throughput > 0 && f.outbox && f.brokerFaults }

// faultsEnd returns when the random faults and the limit have ended. The limit lasts for as long as
// there are random faults, or a backlog to relay.
func (f features) faultsEnd() time.Duration {
	if f.throttlesRelay() {
		return backlogRelayed
	}

	return recoveryTime
}

func (w *world) limitThroughput() (ends *time.Timer) {
	require.NoError(w.t, w.account.LimitThroughput(w.throughput))

	return time.AfterFunc(w.faultsEnd(), func() { _ = w.account.LimitThroughput(0) })
}
