package flow

import (
	"context"
	"time"
)

// Resources is one delivery's share of the limits: a link credit from its arrival until it is
// parked or its settlement begins, a slot while it runs, and a place in the settlement limit while
// it is settled. One goroutine uses it at a time.
type Resources struct {
	flow     *Controller
	sequence int64
	size     int64
	place    chan struct{} // nil unless the message is in the [line]

	credit       func() // releases the credit; nil once called
	hasSlot      bool
	priority     Priority // with which the slot was acquired
	parked       bool
	settling     bool
	withoutStore bool

	// measured is true if the message's timing decides how many are received ahead.
	measured bool
	since    time.Time     // when it got its slot, or its settlement began
	running  time.Duration // how long it has had a slot
}

// Track counts a message with a body of size bytes as in flight. credit releases the link credit
// against which it was received. The caller must close the result.
func (f *Controller) Track(sequence int64, size int, credit func()) *Resources {
	f.inFlight.enter(sequence)
	return &Resources{flow: f, sequence: sequence, size: int64(size), credit: credit}
}

// TrackReceived is [Controller.Track] for a message from the receive loop, and takes its credit.
// With one slot, the message also joins the [line].
func (f *Controller) TrackReceived(sequence int64, size int) *Resources {
	f.credits.Take()
	f.ahead.arrived(int64(size))

	r := f.Track(sequence, size, f.ahead.free)
	r.measured = f.config.ReceiveAhead
	if f.config.Concurrency == 1 {
		r.place = f.line.join()
	}
	return r
}

// AwaitLine waits until no message is before this one in the [line]. It returns false if ctx ends
// or stop is closed while it waits.
func (r *Resources) AwaitLine(ctx context.Context, stop <-chan struct{}) bool {
	if r.place == nil {
		return true
	}

	select {
	case <-r.place:
	case <-ctx.Done():
	case <-stop:
	}

	select {
	case <-r.place:
		return true
	default:
		return false
	}
}

// LeaveLine lets later messages go ahead, if this one is in the [line]. Call it after the first
// pass, and before any earlier wait that a failure has caused.
func (r *Resources) LeaveLine() {
	if r.place != nil {
		r.flow.line.leave(r.place)
		r.place = nil
	}
}

// ExcludeFromReceiveAhead is for a message that might never be delivered again if it were returned.
// No messages are received ahead on its account, because they are likely to be in the same state,
// and a stop or a crash would return them.
func (r *Resources) ExcludeFromReceiveAhead() { r.measured = false }

// AcquireSlot waits for a slot, unless the delivery has one. It returns false if ctx ends or stop
// is closed first.
func (r *Resources) AcquireSlot(ctx context.Context, stop <-chan struct{}, p Priority) bool {
	return r.hasSlot || r.take(ctx, stop, p, p == Resumed)
}

// AcquireSlotFirst is [Resources.AcquireSlot] for a message that others may be waiting for. It goes
// to the head of its queue.
func (r *Resources) AcquireSlotFirst(ctx context.Context, stop <-chan struct{}, p Priority) bool {
	return r.hasSlot || r.take(ctx, stop, p, true)
}

func (r *Resources) take(ctx context.Context, stop <-chan struct{}, p Priority, first bool) bool {
	slots := &r.flow.slots
	if !slots.await(ctx, stop, p, slots.request(p, first)) {
		return false
	}

	r.hasSlot = true
	r.priority = p
	r.since = time.Now()
	return true
}

// Priority returns the priority with which the latest slot was acquired.
func (r *Resources) Priority() Priority { return r.priority }

// ReleaseSlot frees the slot, if the delivery has one.
func (r *Resources) ReleaseSlot() {
	if r.hasSlot {
		r.hasSlot = false
		r.running += time.Since(r.since)
		r.flow.slots.release(r.priority)
	}
}

// LeaveSlotToHungCall keeps the slot occupied by a call that ignored its context, until returned is
// closed. The call also takes a credit, so that no message is received for that slot.
func (r *Resources) LeaveSlotToHungCall(returned <-chan struct{}) {
	if !r.hasSlot {
		return
	}

	f, p := r.flow, r.priority
	r.hasSlot = false
	f.credits.Take()
	f.hung.add(1)
	r.WithoutStore()

	go func() {
		<-returned
		f.hung.add(-1)
		f.slots.release(p)
		f.credits.Free()
	}()
}

// Park releases the credit, so the next message is received, and counts the message among those
// that wait under a lock until [Resources.Close].
func (r *Resources) Park() {
	if !r.parked {
		r.parked = true
		r.flow.parked.messages.Add(1)
		r.flow.parked.bytes.Add(r.size)
	}

	r.WithoutStore()
	r.releaseCredit()
}

// Parked reports whether the message has been parked.
func (r *Resources) Parked() bool { return r.parked }

// SetBodySize records that the message now holds a body of size bytes.
func (r *Resources) SetBodySize(size int) {
	if r.parked {
		r.flow.parked.bytes.Add(int64(size) - r.size)
	}
	r.size = int64(size)
}

// WithoutStore records that the delivery ends or waits without having called the store. A new
// process receives one message at a time until its first commit. Such a delivery cannot provide
// that commit, so one more message is let in.
func (r *Resources) WithoutStore() {
	if !r.withoutStore {
		r.withoutStore = true
		r.flow.config.WithoutStore()
	}
}

// BeginSettlement waits for a place in the settlement limit, and then releases the credit. The next
// message is thus received while this one is settled, but settlements cannot pile up behind a slow
// broker.
func (r *Resources) BeginSettlement() {
	r.flow.settling.acquire(context.Background(), nil, Fresh)
	r.settling = true
	r.since = time.Now()
	r.releaseCredit()
}

// Close ends the delivery. It does not release the credit, which a session keeps for its next
// message.
func (r *Resources) Close() {
	r.LeaveLine()

	f := r.flow
	if r.settling {
		f.settling.release(Fresh)
	}
	if r.settling && r.measured && !r.parked { // a message that parks makes room by itself
		f.ahead.finished(r.running, time.Since(r.since))
	}
	if r.parked {
		f.parked.messages.Add(-1)
		f.parked.bytes.Add(-r.size)
	}

	f.inFlight.leave(r.sequence)
	f.credits.nudge()
}

func (r *Resources) releaseCredit() {
	if r.credit != nil {
		r.credit()
		r.credit = nil
	}
}
