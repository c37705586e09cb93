package txmodel_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orderworker/orderworker/worker"
)

// maxLateness is how long a batch can be on its way. The engine assumes at most a minute.
const maxLateness = 45 * time.Second

var (
	errRefused       = &worker.UnavailableError{Cause: errors.New("the server accepts no connection")}
	errUnanswered    = &worker.UnavailableError{Ambiguous: true, Cause: errors.New("the commit had no response")}
	errSerialization = &worker.StateMovedError{Cause: errors.New("serialization failure")}
)

// faultRates are percentages.
type faultRates struct {
	cutStatement  int // the connection of an open transaction breaks
	lostBefore    int // a commit does not reach the server
	lostAfter     int // its response does not reach the client
	late          int // it arrives after the client has given up
	serialization int // a transaction with a handler's work conflicts with another
}

// weather is what all processes suffer. Its zero value has no faults.
type weather struct {
	faultRates

	calmAt time.Time
	// refusing and hanging count the outages in progress. Neither affects open transactions.
	refusing, hanging atomic.Int32
	// disturbed holds the document IDs that a fault has hit, and conflicted those of serialization
	// failures.
	disturbed, conflicted sync.Map
}

// A network connects one process with the database.
type network struct {
	*weather

	dead atomic.Bool

	mu     sync.Mutex
	claims map[string]int // writes in flight, by document ID
}

func (w *weather) strikes(percent int, id string) bool {
	hit := time.Now().Before(w.calmAt) && rand.N(100) < percent
	if hit {
		w.disturbed.Store(id, true)
	}
	return hit
}

// conflicts reports whether a handler's work meets a serialization failure.
func (w *weather) conflicts(id string) bool {
	hit := w.strikes(w.serialization, id)
	if hit {
		reach("serialization failure")
		w.conflicted.Store(id, true)
	}
	return hit
}

// travel takes time, so that calls interleave.
func travel() { time.Sleep(time.Millisecond + rand.N(4*time.Millisecond)) }

// connect precedes every call outside an open transaction.
func (n *network) connect(ctx context.Context) error {
	travel()
	if n.hanging.Load() > 0 {
		select {
		case <-ctx.Done():
		case <-time.After(10 * time.Second):
		}
		return errRefused
	}

	if n.dead.Load() || n.refusing.Load() > 0 || ctx.Err() != nil {
		return errRefused
	}
	return nil
}

// deliver has the server run commit, unless a fault intervenes. Only a batch that is a whole
// transaction can be late.
func (n *network) deliver(b batch, whole bool, commit func() error) error {
	defer travel()

	switch id := b.row.commit.DocumentID; {
	case n.dead.Load(), n.strikes(n.lostBefore, id):
		return errUnanswered
	case (!whole || len(b.queued) > 0) && n.conflicts(id):
		return errSerialization
	case whole && n.strikes(n.late, id):
		time.AfterFunc(rand.N(maxLateness)>>rand.N(12), func() {
			if commit() == nil && len(b.queued) > 0 {
				reach("late commit of queued work")
			}
		})
		return errUnanswered
	case n.strikes(n.lostAfter, id):
		if commit() == nil && !whole {
			reach("lost response to an open commit")
		}
		return errUnanswered
	}

	err := commit()
	if errors.Is(err, errCut) {
		return errUnanswered
	}
	return err
}

// claiming records a write of a claim until the result is called.
func (n *network) claiming(id string) (done func()) {
	add := func(delta int) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.claims[id] += delta
	}

	add(1)
	return func() { time.AfterFunc(time.Millisecond, func() { add(-1) }) } // a commit may be next
}

func (n *network) isClaiming(id string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.claims[id] > 0
}
