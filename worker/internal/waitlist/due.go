package waitlist

import "math/rand/v2"

// adoptedEvery gives every fourth receive to the adopted messages, which other replicas deferred.
// Such a replica usually receives its messages itself, but it may have died.
const adoptedEvery = 4

// A dueQueue orders the deferred messages that are due. A replica's own go in order. Adopted ones
// go in random order, because every other replica has them too.
//
// An entry that is no longer due stays queued until pop comes across it.
type dueQueue struct {
	own     []*entry
	adopted []*entry
	popped  int
}

func (q *dueQueue) len() int { return len(q.own) + len(q.adopted) }

func (q *dueQueue) push(e *entry) {
	if e.adopted && !e.probe {
		q.adopted = append(q.adopted, e)
	} else {
		q.own = append(q.own, e)
	}
}

// pop returns the next entry that is due, or nil.
func (q *dueQueue) pop() *entry {
	for q.len() > 0 {
		from := &q.own
		if len(q.own) == 0 || len(q.adopted) > 0 && q.popped%adoptedEvery == adoptedEvery-1 {
			from = &q.adopted
			i := rand.N(len(q.adopted))
			q.adopted[0], q.adopted[i] = q.adopted[i], q.adopted[0]
		}

		e := (*from)[0]
		(*from)[0] = nil
		*from = (*from)[1:]
		if e.state == due {
			q.popped++
			return e
		}
	}
	return nil
}
