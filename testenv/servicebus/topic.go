package servicebus

import (
	"time"

	"github.com/orderworker/orderworker/testenv/history"
)

// publishLocked copies m to each subscription whose rules match. Each copy has its own sequence
// number, time to live, lock and delivery count; the topic's number becomes its enqueued sequence
// number. As in Azure, a message that matches no rule is dropped.
func (e *entity) publishLocked(m *message, now time.Time) {
	e.main.recordLocked(effect(history.Publish), m)
	for _, s := range e.subscriptions {
		for _, c := range s.rules.copies(m) {
			s.arriveLocked(c, now)
		}
		s.main.dispatchLocked(now)
	}
}
