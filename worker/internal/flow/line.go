package flow

import (
	"slices"
	"sync"
)

// A line makes the messages of a consumer with one slot take their first passes in the order of
// their arrival. It is safe for concurrent use.
//
// The slot alone would not. Suppose that messages paid and shipped arrive in quick succession, and
// each gets a goroutine. If paid takes longer to hash, shipped asks for the slot first, and paid then
// overwrites its status. The same happens if paid gives up the slot while its partition is throttled.
type line struct {
	mu sync.Mutex
	// places has a channel for each message. Only the first is closed.
	places []chan struct{}
}

// join adds a message at the end. Its place is closed once those before it have left.
func (l *line) join() (place chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()

	place = make(chan struct{})
	l.places = append(l.places, place)
	if len(l.places) == 1 {
		close(place)
	}
	return place
}

// leave removes a message, which need not be the first.
func (l *line) leave(place chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()

	i := slices.Index(l.places, place)
	l.places = slices.Delete(l.places, i, i+1)
	if i == 0 && len(l.places) > 0 {
		close(l.places[0])
	}
}
