package servicebus

import (
	"time"
)

// duplicates tracks the message IDs seen within the duplicate detection window.
type duplicates struct {
	window time.Duration
	seen   map[string]time.Time // expiry by ID
	order  []string             // oldest first
}

// repeated reports whether id was seen within the window, and records it if not.
func (d *duplicates) repeated(id string, now time.Time) bool {
	for len(d.order) > 0 && !d.seen[d.order[0]].After(now) {
		delete(d.seen, d.order[0])
		d.order = d.order[1:]
	}
	if _, ok := d.seen[id]; ok {
		return true
	}
	d.seen[id] = now.Add(d.window)
	d.order = append(d.order, id)
	return false
}
