package servicebus

import (
	"cmp"
	"sync"

	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/internal/amqp"
)

func isNone(a fault.Action) bool { return a.Kind == fault.None && a.Delay == 0 && a.Do == nil }

// awaitFault waits for the action's Delay and calls its Do. It returns false if the broker is
// closed first.
func (b *Broker) awaitFault(a fault.Action) bool {
	if !b.sleep(a.Delay) {
		return false
	}
	if a.Do != nil {
		a.Do()
	}
	return true
}

// afterFault runs awaitFault and then f in a new goroutine. It skips f if the broker is closed
// first.
func (b *Broker) afterFault(a fault.Action, f func()) {
	b.spawn(func() {
		if b.awaitFault(a) {
			f()
		}
	})
}

// applyFault injects a fault on a link. refuse sends the error response for [fault.Refuse]; if it
// is nil, the link is detached instead.
func (b *Broker) applyFault(l *amqp.Link, a fault.Action, refuse func(fault.Action)) {
	switch a.Kind {
	case fault.Drop:
		l.Conn().Drop()
	case fault.None, fault.Silence: // None: the link detached during the delay
	case fault.Refuse:
		if refuse != nil {
			refuse(a)
			return
		}
		l.Detach(injectedError(a, amqp.InternalError))
	case fault.Detach:
		l.Detach(injectedError(a, amqp.DetachForced))
	case fault.EndSession:
		l.Session().End(injectedError(a, amqp.InternalError))
	case fault.CloseConnection:
		l.Conn().Close(injectedError(a, amqp.ConnectionForced))
	case fault.Garble:
		l.Conn().SendRaw([]byte{0, 0, 0, 12, 2, 0, 0, 0, 0xde, 0xad, 0xbe, 0xef})
	default:
		b.recordUnsupported("fault.Lag on a Service Bus operation: replica lag applies only to Cosmos DB")
	}
}

// injectedError returns the action's AMQP error, with condition as the default.
func injectedError(a fault.Action, condition string) *amqp.Error {
	return amqp.Errorf(cmp.Or(a.Condition, condition), "%s", cmp.Or(a.Body, "planned fault"))
}

// A step is one client operation that is subject to the fault plan.
type step struct {
	point fault.Point
	link  *amqp.Link
	// sequencer orders the steps of a link. It may be nil.
	sequencer *sequencer
	// do applies the operation and is called at most once. respond sends the result to the client,
	// and refuse sends an injected error.
	do      func()
	respond func()
	refuse  func(fault.Action)
}

// perform executes a step without blocking. A step that must wait continues in a new goroutine.
func (b *Broker) perform(s step) {
	s.point.Phase = fault.Before
	a := b.opts.Faults.At(s.point)
	wait := s.sequencer.enter(!isNone(a))
	if isNone(a) && wait == nil {
		b.finish(s)
		return
	}

	b.spawn(func() {
		alive := b.awaitFault(a)
		if wait != nil {
			defer close(wait.done)
			select {
			case <-wait.before:
			case <-b.done:
				return
			}
		}

		switch {
		case !alive:
		case a.Kind == fault.None:
			b.finish(s)
		default:
			b.applyFault(s.link, a, s.refuse)
		}
	})
}

// finish applies a step and responds, subject to the fault plan's After phase.
func (b *Broker) finish(s step) {
	s.do()
	s.point.Phase = fault.After
	a := b.opts.Faults.At(s.point)
	switch {
	case isNone(a):
		s.respond()
	case a.Kind == fault.None:
		b.afterFault(a, s.respond)
	default:
		b.afterFault(a, func() { b.applyFault(s.link, a, s.refuse) })
	}
}

// A sequencer applies the steps of one link in order, even if some are delayed. A nil sequencer imposes
// no order.
type sequencer struct {
	mu   sync.Mutex
	last chan struct{} // closed once the last queued step is applied; nil if there is none
}

// A ticket is a step's position in a sequencer. The step waits for before and closes done once it
// is applied.
type ticket struct {
	before <-chan struct{}
	done   chan struct{}
}

// enter queues a step that is delayed or follows a delayed step. It returns nil if the step can run
// immediately.
func (l *sequencer) enter(waits bool) *ticket {
	if l == nil {
		return nil
	}

	l.mu.Lock()
	defer l.mu.Unlock()

	before := l.last
	if before != nil {
		select {
		case <-before:
			before = nil
		default:
		}
	}
	if before == nil && !waits {
		l.last = nil
		return nil
	}

	p := &ticket{before: before, done: make(chan struct{})}
	if before == nil {
		free := make(chan struct{})
		close(free)
		p.before = free
	}

	l.last = p.done
	return p
}
