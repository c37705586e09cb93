package model_test

import "time"

const (
	day       = 24 * time.Hour
	recordTTL = 6 * time.Hour
)

// applyQuietDay chooses the messages that senders repeat after a quiet day.
func (d dice) applyQuietDay(s *scenario) {
	if !s.quietDay {
		return
	}

	for range 4 {
		m := d.copyOf(*oneOf(d, s.messages...), s)
		m.fixed = true
		s.repeats = append(s.repeats, m)
	}
}

// passQuietDay lets everything expire that can. No replica runs meanwhile, which saves CPU time.
func (w *world) passQuietDay() {
	w.stopFleet()
	time.Sleep(day + time.Hour)
	w.account.Purge()
	w.afterQuietDay = w.account.Documents(database, container)

	for _, m := range w.arrived() {
		if _, claimed := w.claimOf(m); w.recordsExpire && !claimed { // its key is new again
			w.provider.forget(m)
		}
	}
	for _, partition := range w.usedPartitions() {
		w.store(partition, total, 0)
	}

	w.startFleet()
	for _, m := range w.repeats {
		w.send(m)
	}
	w.settle()
}
