package model_test

import (
	"slices"
	"time"
)

// applyOvertakenLookups lets a message commit while a copy of another type is looking for its
// record, one document at a time. The copy looks because another service has outdated its read.
func (d dice) applyOvertakenLookups(s *scenario) {
	if !s.embedded || s.mixedRecords || s.sessions || s.migration != noMigration || !s.outbox || !d.percent(60) {
		return
	}

	s.overtakenLookups = true
	s.replicas = max(s.replicas, 2)
	for i := range s.routes {
		r := &s.routes[i]
		r.reads = []string{accounts[i%len(accounts)]}
		r.rules = []rule{{always, action{verb: commit, create: true, send: true}}}
	}

	for _, m := range slices.Clone(s.messages) {
		other := *m
		other.route = (m.route + 1) % len(s.routes)
		s.messages = append(s.messages, &other)

		for range 3 {
			s.incidents = append(s.incidents, incident{
				at:     m.at + d.duration(100*time.Millisecond),
				kind:   foreignWrite,
				target: m.partition,
				id:     s.routes[other.route].reads[0],
			})
		}
	}
}
