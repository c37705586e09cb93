package model_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	providerOutage = 8 * time.Minute
	// longestProbeWait is how long a paused step may take to notice that its provider is back.
	longestProbeWait = 15 * time.Minute
)

// applyProviderOutage gives some programs with AtMostOnce a backlog whose calls end in doubt for
// minutes. It is large enough to pause the step in every replica, and every fourth message in it is
// healthy. The oracle needs no rule of its own: any second call without a finding is a violation.
func (d dice) applyProviderOutage(s *scenario) {
	calling := func(m *message) bool { return m.via == viaQueue && s.routes[m.route].call.usesOnce() }
	i := slices.IndexFunc(s.messages, calling)
	ownPartitions := s.layout == defaultKey || s.layout == idKey || s.migration != noMigration
	if !s.atMostOnce || i < 0 || ownPartitions || s.lifetimes || s.crashes || s.callTime > 0 || !d.percent(60) {
		return
	}

	s.providerOutage = true
	for n := range 24 * (s.replicas + 1) {
		m := *s.messages[i]
		m.key = fmt.Sprint("m", 200+n)
		m.Amount = 1 + d.Int64N(90)
		m.at = d.moment(5 * time.Second)
		m.Failure = providerDown
		if n%4 == 0 {
			m.route = d.IntN(len(s.routes))
			m.Failure = ""
		}

		s.messages = append(s.messages, &m)
		if d.percent(10) {
			s.messages = append(s.messages, new(m))
		}
	}
}

// pausedUntil returns until when a message may wait for a paused step, or zero.
func (c *checker) pausedUntil(t trace) time.Duration {
	if !c.scenario.providerOutage || t.via != viaQueue || !c.routes[t.route].call.usesOnce() {
		return 0
	}

	return providerOutage + longestProbeWait
}

func TestProviderOutage_ReachesThePause(t *testing.T) {
	t.Parallel()

	s := oneCharge()
	s.intervene = true
	s.onceOnly = true
	s.atMostOnce = true
	s.providerOutage = true
	for n := range 60 {
		m := *s.messages[0]
		m.key = fmt.Sprint("m", 200+n)
		m.Failure = providerDown
		s.messages = append(s.messages, &m)
	}

	o := observed(t, s)
	require.Empty(t, check(s, o).String())

	lost := 0
	for _, e := range o.events {
		if e.Op == opCallLost {
			lost++
		}
	}
	require.Greater(t, lost, 10)
	require.Less(t, lost, 35)
}
