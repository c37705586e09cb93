package servicebus

import (
	"maps"
	"slices"
	"time"
)

// sessions holds the sessions of a queue or subscription. Only a session's holder receives its
// messages, in sequence number order. Invariants:
//
//   - a session has at most one holder, and its messages are locked only while it has one;
//   - a session is in available exactly when it has deliverable messages and no holder;
//   - waiting and available are never both non-empty.
type sessions struct {
	byID      map[string]*session
	available []*session // sessions that can be accepted, oldest first
	waiting   []*waiter  // receivers waiting for any session, oldest first
}

// A session holds the messages and state for one session ID. It is deleted when it has no messages,
// state or holder.
type session struct {
	alarm // lock expiry
	store *store
	id    string

	messages    int                // stored messages in any state
	ready       heap[*message]     // deliverable messages
	held        map[int64]*message // messages locked by the holder, by sequence number
	holder      *consumer          // nil: the session is not locked
	lockedUntil time.Time
	sending     int // deliveries delayed by a fault; later ones wait, to preserve order

	state   []byte // nil: none
	updated time.Time
}

func newSessions() *sessions { return &sessions{byID: map[string]*session{}} }

// getOrCreate returns the session with the given ID, creating it if necessary.
func (ss *sessions) getOrCreate(s *store, id string) *session {
	n := ss.byID[id]
	if n == nil {
		n = &session{store: s, id: id, held: map[int64]*message{}, ready: newReady()}
		ss.byID[id] = n
	}
	return n
}

// readyLen returns the number of deliverable messages in all sessions.
func (ss *sessions) readyLen() int {
	n := 0
	for _, s := range ss.byID {
		n += s.ready.len()
	}
	return n
}

// list returns the ids of the sessions that f selects, in order.
func (ss *sessions) list(f func(*session) bool) []string {
	ids := slices.Sorted(maps.Keys(ss.byID))
	return slices.DeleteFunc(ids, func(id string) bool { return !f(ss.byID[id]) })
}

// refreshLocked updates a session's availability after a change, and deletes the session if it is
// unused.
func (ss *sessions) refreshLocked(n *session, now time.Time) {
	i := slices.Index(ss.available, n)
	available := n.holder == nil && n.ready.len() > 0
	switch {
	case available && i < 0:
		ss.available = append(ss.available, n)
		n.store.serveWaitingLocked(now)
	case !available && i >= 0:
		ss.available = slices.Delete(ss.available, i, i+1)
	}
	if n.holder == nil && n.messages == 0 && n.state == nil {
		delete(ss.byID, n.id)
	}
}

// beginLocked and doneLocked bracket a delivery that a fault delays. They do nothing on a nil
// session, because only sessions guarantee delivery order.
func (n *session) beginLocked() {
	if n != nil {
		n.sending++
	}
}

func (n *session) doneLocked() {
	if n != nil {
		n.sending--
	}
}

// heldInOrder returns the holder's locked messages, sorted by sequence number.
func (n *session) heldInOrder() []*message {
	ms := make([]*message, 0, len(n.held))
	for _, seq := range slices.Sorted(maps.Keys(n.held)) {
		ms = append(ms, n.held[seq])
	}
	return ms
}
