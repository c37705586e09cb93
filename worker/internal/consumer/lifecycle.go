package consumer

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/worker/internal/policy"
	"github.com/orderworker/orderworker/worker/internal/receiver"
	"github.com/orderworker/orderworker/worker/internal/supervise"
)

const (
	// forceStopTimeout limits how long a cancelled delivery may take to end: the handler's grace
	// period plus the settlement.
	forceStopTimeout = supervise.Grace + forcedSettleTimeout + time.Second
	// finalCloseTimeout limits the final close of the connection.
	finalCloseTimeout = 3 * time.Second
)

// Run consumes until ctx ends or [Engine.Watch] returns an error, and then drains. It may be called
// only once.
func (c *Consumer) Run(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()

	// ctx controls receiving. Messages run under work, which outlives ctx so that they can drain.
	work, forceStop := context.WithCancelCause(context.WithoutCancel(ctx))
	defer forceStop(nil)

	c.engine.Observe(Event{Kind: EventStarted})

	var loops sync.WaitGroup
	loops.Go(func() { c.breaker.Run(ctx, c.engine.Probe, c.flow.Credits().InUse) })
	loops.Go(func() { c.reportWaiting(ctx) })
	if c.sessions == nil {
		loops.Go(func() { c.deferrals.scanLoop(ctx) })
		loops.Go(func() { c.deferrals.receiveLoop(ctx, work) })
		loops.Go(func() {
			c.receiver.Run(ctx, func(m []*azservicebus.ReceivedMessage, l *receiver.Link) {
				c.receive(work, m, l, c.flow.TrackReceived)
			})
		})
	} else {
		for range c.config.Concurrency {
			c.deliveries.Go(func() { c.acceptSessions(ctx, work) })
		}
	}

	loops.Go(func() { c.engine.Relay(ctx) })

	err := c.engine.Watch(ctx) // blocks until shutdown
	stop()

	c.shutdown(&loops, forceStop)
	return err
}

// shutdown drains the consumer and closes its connections. forceStop cancels the messages in
// flight.
func (c *Consumer) shutdown(loops *sync.WaitGroup, forceStop context.CancelCauseFunc) {
	begun := time.Now()
	c.health.set(partStopping, "the worker is stopping")

	// 1. Stop the loops and withdraw link credit, so no new message starts. Messages in transit
	// still arrive.
	stopLoops(loops)

	// 2. Drain in-flight messages, renewing their locks, and store the claims that an outage has
	// left. Waiting messages are abandoned only now: with credit outstanding they would come
	// straight back, using up a delivery each time.
	c.starting.Lock()
	c.drain.Begin(c.config.DrainTimeout)
	c.starting.Unlock()

	done := make(chan struct{})
	go func() { c.deliveries.Wait(); c.drain.Wait(); close(done) }()
	drained := waitFor(done, c.abort, c.config.DrainTimeout)
	c.drain.End()

	if !drained {
		// 3. Cancel the remaining handlers and abandon their messages while the connection is open.
		close(c.forceStop)
		forceStop(ErrStopping)
		waitFor(done, nil, forceStopTimeout)
	}

	left := c.flow.InFlight()

	// 4. Close the connection last, because settlement needs it.
	var closing sync.WaitGroup
	closing.Go(func() { c.deferrals.connection.Close(finalCloseTimeout) })
	c.receiver.Close(finalCloseTimeout)
	closing.Wait()

	c.waiting.Close()
	c.engine.Close()
	c.engine.Observe(Event{Kind: EventStopped, Duration: time.Since(begun), InFlight: left})
}

// Abort cuts the draining short.
func (c *Consumer) Abort() { c.abortOnce.Do(func() { close(c.abort) }) }

// stopLoops waits for the loops to exit. One may be stuck in a Service Bus client call.
func stopLoops(loops *sync.WaitGroup) {
	done := make(chan struct{})
	go func() { loops.Wait(); close(done) }()
	waitFor(done, nil, receiver.WithdrawTimeout)
}

// waitFor reports whether done is closed within d. It gives up early if abort is closed.
func waitFor(done, abort <-chan struct{}, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()

	select {
	case <-done:
		return true
	case <-abort:
	case <-timer.C:
	}
	return false
}

// abandonLate abandons messages from a receive call that returned too late.
func (c *Consumer) abandonLate(late []*azservicebus.ReceivedMessage) {
	for _, m := range late {
		c.newMessageLock(m, nil).settle(context.Background(), m, policy.Abandon, Note{})
	}
}

// reportWaiting reports the waiting messages every minute, so alerts can tell retries from a stall.
func (c *Consumer) reportWaiting(ctx context.Context) {
	for backoff.Sleep(ctx, time.Minute) {
		if waiting, overdue := c.waiting.Count(); waiting > 0 {
			c.engine.Observe(Event{Kind: EventRetriesWaiting, Messages: waiting, Overdue: overdue})
		}

		if !c.flow.ParkedAtLimit() {
			c.health.clear(partWaiting)
			continue
		}

		messages, bytes := c.flow.Parked()
		c.health.set(partWaiting, fmt.Sprintf(
			"receiving is paused because %d messages or sessions (%d MB) are waiting under a lock. Fix their cause, "+
				"set WORKER_RETRY_DEFER=true, or raise WORKER_RETRY_MAX_LOCKED",
			messages, bytes>>20))
	}
}

// stopping reports whether the consumer has begun to stop.
func (c *Consumer) stopping() bool { return supervise.Closed(c.stop) }
