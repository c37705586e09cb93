package receiver

import (
	"context"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/worker/internal/supervise"
)

// WithdrawTimeout limits the wait for the messages in transit when receiving pauses or stops.
const WithdrawTimeout = 3 * time.Second

// withdrawCredit retires the link if it has outstanding credit, which cannot be withdrawn any other
// way. It waits for the messages in transit, so that the next request accounts for them.
func (r *Receiver) withdrawCredit() {
	l := r.last
	if l == nil || l.outstanding() == 0 {
		return
	}

	r.last = nil
	r.retire(l)

	select {
	case <-l.closed:
	case <-time.After(WithdrawTimeout):
	}
}

// discardCredit retires the link if it has outstanding credit, and reports whether it did. The
// messages in transit stay locked, so it is only for a link that cannot deliver them.
func (r *Receiver) discardCredit() bool {
	l := r.last
	return l != nil && l.credit.Swap(0) > 0 && r.retire(l)
}

// closeAndCollect closes a link that has outstanding credit, and starts the messages in transit.
//
// The broker locks and sends messages until it sees the detach, and the client drops those that no
// receive call takes. They would stay locked until their locks expire. So the link closes during a
// last receive call, which then takes all that arrived before the broker confirmed the detach.
func (r *Receiver) closeAndCollect(l *Link) {
	// The call must not have to attach the links, because it would block Close while it is held.
	if r.ping(context.Background(), l) != nil {
		r.closeClient(l.client, closeTimeout)
		return
	}

	ctx, cancel := context.WithCancel(context.Background())
	held := newHeldContext(ctx)

	var receiving sync.WaitGroup
	defer receiving.Wait()
	defer cancel()

	receive := func(ctx context.Context) ([]*azservicebus.ReceivedMessage, error) {
		defer held.reach()

		messages, err := l.client.ReceiveMessages(held, l.outstanding(), nil)
		held.reach()

		// Each call leaves a goroutine that releases messages, which can busy-loop on a detached
		// link. A call on the closed client ends it, and starts no other.
		<-ctx.Done()
		more, _ := l.client.ReceiveMessages(ctx, 1, nil)
		return append(messages, more...), err
	}
	receiving.Go(func() {
		late := func(messages []*azservicebus.ReceivedMessage, _ error) { r.config.Late(messages) }
		messages, _ := supervise.Call(ctx, nil, r.config.Stuck, receive, late)
		r.start(messages, l)
	})

	select {
	case <-held.reached:
	case <-time.After(AttemptTimeout):
	}
	r.closeClient(l.client, closeTimeout)
}

// A heldContext holds a receive call at its first wait, by blocking Done until its parent ends.
//
// By then the call has the link, and has stopped the client from releasing messages. Nothing else
// shows when that is. An ordinary call would also return after its first batch, or else contend
// with Close for a mutex, which stops the clock of a test in simulated time.
//
// This breaks the contract of [context.Context], and depends on when the SDK first calls Done. It
// is the code most likely to break when the SDK is upgraded, so keep it to this one use.
type heldContext struct {
	context.Context //nolint:containedctx // it is a context

	// reached is closed by reach, once the call is held or has returned.
	reached chan struct{}
	reach   func()
}

func newHeldContext(parent context.Context) *heldContext {
	reached := make(chan struct{})
	return &heldContext{Context: parent, reached: reached, reach: sync.OnceFunc(func() { close(reached) })}
}

func (c *heldContext) Done() <-chan struct{} {
	c.reach()
	<-c.Context.Done()
	return c.Context.Done()
}
