package model_test

import (
	"fmt"
	"slices"
	"time"

	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
)

const (
	rushSize = 24
	// rushLead is how long before a burst the rush arrives. Workers then receive ahead when the
	// burst's incidents strike.
	rushLead = 250 * time.Millisecond
)

// applyRush gives some scenarios a distant broker and a run of healthy messages, so that workers
// receive ahead. In some, one of those messages kills every process that runs it.
func (d dice) applyRush(s *scenario) {
	plain := func(m *message) bool { return m.via == viaQueue && m.Failure == "" }
	i := slices.IndexFunc(s.messages, plain)
	ownPartitions := s.layout == defaultKey || s.layout == idKey || s.migration != noMigration
	if i < 0 || s.sessions || s.focus != "" || s.lifetimes || ownPartitions || !d.percent(30) {
		return
	}

	s.rush = true
	s.brokerMillis = oneOf(d, 20, 50)
	if s.stall == noStall {
		s.concurrency = min(s.concurrency, 2)
	}

	at := d.moment(time.Millisecond) - rushLead
	for n := range rushSize {
		m := *s.messages[i]
		m.key = fmt.Sprint("m", 100+n)
		m.route = d.IntN(len(s.routes))
		m.partition = d.IntN(s.partitions)
		m.Amount = 1 + d.Int64N(90)
		m.at = at
		s.messages = append(s.messages, &m)
	}

	// A message that waits for a retry under its lock loses a delivery with every crash, and an
	// operator would run the culprit again.
	failing := slices.ContainsFunc(s.messages, func(m *message) bool { return m.Failure != "" })
	if !failing && !s.operator && s.stall == noStall && d.percent(50) {
		s.crashes = true
		s.messages[len(s.messages)-1-d.IntN(rushSize/2)].Failure = fatal
	}
}

// occupy counts a handler of the worker as running until done is called. Only its own work counts,
// because a handler gives up its slot while it waits for its turn in a read.
func (u *run) occupy() (done func()) {
	r := u.replica
	if u.arrival.via == viaHTTP || u.arrival.via == viaReprocess {
		return func() {}
	}

	if n := r.running.Add(1); int(n) > r.world.concurrency {
		r.world.t.Errorf("seed %d: %s runs %d handlers in %d slots", r.world.seed, r.name, n, r.world.concurrency)
	}

	return func() { r.running.Add(-1) }
}

// brokerLatency delays deliveries and completions, for as long as there are faults. Delaying the
// connection would freeze simulated time, because the client holds a mutex while it reconnects.
func (s *scenario) brokerLatency() []fault.Choice {
	if s.brokerMillis == 0 {
		return nil
	}

	wait := fault.Wait(time.Duration(s.brokerMillis) * time.Millisecond)

	return []fault.Choice{
		{Op: history.Lock, Phase: fault.Before, Probability: 1, Action: wait},
		{Op: history.Complete, Phase: fault.Before, Probability: 1, Action: wait},
	}
}
