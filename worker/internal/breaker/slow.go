package breaker

import "time"

// slowAfter is how long a handler run may keep other messages out of a trial or a ramp.
const slowAfter = time.Second

// Running records that a message is in its handler, until done is called. A slow run says nothing
// about the store, so it makes room for one more message.
func (b *Breaker) Running() (done func()) { return b.running(nil) }

// RunningWith is [Breaker.Running] for a run that holds a permit. While the run is slow, another
// message may use the permit's place.
func (b *Breaker) RunningWith(p Permit) (done func()) { return b.running(&p) }

func (b *Breaker) running(held *Permit) (done func()) {
	// Each call changes the count once, in either order, if the timer fires at all.
	timer := time.AfterFunc(slowAfter, func() { b.countSlow(1, held) })
	return func() {
		if !timer.Stop() {
			b.countSlow(-1, held)
		}
	}
}

func (b *Breaker) countSlow(n int, held *Permit) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if held != nil && held.epoch == b.epoch {
		b.active -= n
	}

	// The end of a run is not announced: that would cancel a receive call just before the commit
	// that makes room again.
	b.slow += n
	if n > 0 && b.state != Closed {
		b.broadcastLocked()
	}
}
