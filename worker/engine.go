package worker

import (
	"context"
	"sync/atomic"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/internal/pace"
	"github.com/orderworker/orderworker/worker/internal/breaker"
	"github.com/orderworker/orderworker/worker/internal/consumer"
	"github.com/orderworker/orderworker/worker/internal/policy"
	"github.com/orderworker/orderworker/worker/internal/receiver"
	"github.com/orderworker/orderworker/worker/internal/supervise"
)

// An engine implements [consumer.Engine] over a pipeline. The consumer receives and settles
// messages, and calls the engine for everything that involves the handler or the store. The engine
// starts a [job] for each delivery, and reports what happens as events.
type engine struct {
	pipeline *Pipeline
	pools    pools
	// confirmed is true once the broker has shown that the source exists.
	confirmed atomic.Bool

	reporting
	conflicts *conflicts
	unsent    unsentAge
}

// pools holds the goroutines for each kind of call. A shared pool would grow every stack to the
// depth of a store call. The zero value starts a goroutine for each call.
type pools struct{ consumer, handler, store *supervise.Pool }

var _ consumer.Engine = (*engine)(nil)

// newEngine returns an engine that must be instrumented before it is used.
func newEngine(c Config, s Store, h Handler) (*engine, error) {
	e := &engine{
		pools:     pools{consumer: supervise.NewPool(), handler: supervise.NewPool(), store: supervise.NewPool()},
		conflicts: newConflicts(),
	}

	p, err := newPipeline(c, s, e.pools, func(event Event) { e.observers.observe(event) })
	if err != nil {
		return nil, err
	}

	e.pipeline = p
	return e, p.setHandler(h)
}

// instrument sets up logs, metrics and traces for a queue.
func (e *engine) instrument(queue string) error {
	var err error
	e.reporting, err = newReporting(e.pipeline, queue)
	return err
}

// consumerConfig returns the settings for a consumer that receives from b.
func (e *engine) consumerConfig(b Broker) consumer.Config {
	c := e.pipeline.config
	config := consumer.Config{
		Open: func(ctx context.Context) (receiver.Client, error) { return b.Open(ctx) },
		Policy: policy.Config{
			Attempts:      c.Retry.Attempts,
			Backoff:       backoff.Policy{Base: c.Retry.Base, Max: c.Retry.Max},
			HoldFor:       c.Retry.HoldFor,
			Spread:        c.Retry.Spread,
			MaxDeliveries: c.MaxDeliveryCount,
			Sessions:      c.Sessions,
		},
		Pool:            e.pools.consumer,
		Claims:          e.pipeline.claimsOn(),
		Concurrency:     c.Concurrency,
		ReceiveAhead:    !c.DisableReceiveAhead,
		RateLimit:       c.RateLimit,
		LockDuration:    c.LockDuration,
		StoreTimeout:    c.StoreTimeout,
		DrainTimeout:    c.DrainTimeout,
		Defer:           c.Retry.Defer,
		MaxLocked:       c.Retry.MaxLocked,
		BreakerFailures: c.Breaker.Failures,
		ProbeBackoff:    c.Breaker.backoff(),
		Silence:         c.Watchdog.Silence,
		Stuck:           c.Watchdog.Stuck,
		NotReceiving:    c.Watchdog.NotReceiving,
	}

	// A client does not tell its address, so package app adds it to its broker.
	if located, ok := b.(interface{ Address() string }); ok {
		config.Address = located.Address()
	}

	if sessions, ok := b.(SessionBroker); ok && c.Sessions {
		config.Sessions = &consumer.SessionConfig{
			Open: func(ctx context.Context) (consumer.Acceptor, error) {
				a, err := sessions.OpenSessions(ctx)
				return consumerAcceptor{a}, err
			},
			Idle:       c.SessionIdle,
			Stop:       c.StopSessions,
			MaxCrashes: c.SessionMaxCrashes,
		}
	}
	return config
}

// Probe reports whether the store works and the manifest allows the worker's settings. Until
// Register has been called it only reads the manifest. After that it also repeats the registration,
// so that a store that cannot write it keeps failing its probes.
func (e *engine) Probe(ctx context.Context) breaker.Report {
	p := e.pipeline
	return e.tryStore(ctx, func(ctx context.Context) error {
		if err := p.store.Ready(ctx); err != nil {
			return err
		}
		if !e.confirmed.Load() {
			return p.manifest.verify(ctx)
		}
		return p.manifest.register(ctx)
	})
}

// Register records the worker's settings in the manifest.
func (e *engine) Register(ctx context.Context) breaker.Report {
	e.confirmed.Store(true)
	if e.pipeline.manifest.store == nil {
		return breaker.Report{Response: breaker.NoEvidence}
	}
	return e.tryStore(ctx, e.pipeline.manifest.register)
}

// tryStore makes store calls that belong to no message, and reports what they show of its health.
func (e *engine) tryStore(ctx context.Context, calls func(context.Context) error) breaker.Report {
	p := e.pipeline
	_, err := callStore(pace.Urgent(p.pacer.WithTracker(ctx)), p.calls,
		func(ctx context.Context) (struct{}, error) { return struct{}{}, calls(ctx) })
	if err == nil {
		return breaker.Report{Response: breaker.Responded}
	}

	p.leases.grace.Extend()

	failure := classify(err)
	if failure.cause == CauseMisconfigured {
		return breaker.Report{Response: breaker.Misconfigured, Err: err}
	}

	// Any other failure is an outage, because no message can have caused it.
	return breaker.Report{Response: breaker.Unavailable, RetryAfter: failure.retryAfter, Err: err}
}

func (e *engine) Relay(ctx context.Context) {
	relay := outboxRelay{
		outboxes:    e.pipeline.outboxes,
		pacer:       e.pipeline.pacer,
		concurrency: e.pipeline.config.Concurrency,
		observe:     e.observers.observe,
		oldest:      &e.unsent,
	}
	relay.run(ctx)
}

func (e *engine) Watch(ctx context.Context) error {
	return e.pipeline.manifest.watch(ctx, e.pipeline.leases.grace)
}

func (e *engine) Close() {
	e.pipeline.outboxes.close()
	e.pools.consumer.Close()
	e.pools.handler.Close()
	e.pools.store.Close()
}

// consumerEvents maps the consumer's events to the public ones.
var consumerEvents = [consumer.EventKinds]EventKind{
	consumer.EventStarted:           EventStarted,
	consumer.EventStopped:           EventStopped,
	consumer.EventReady:             EventReady,
	consumer.EventNotReady:          EventNotReady,
	consumer.EventBreakerOpened:     EventBreakerOpened,
	consumer.EventBreakerClosed:     EventBreakerClosed,
	consumer.EventHandlerOutage:     EventHandlerOutage,
	consumer.EventHandlerRecovered:  EventHandlerRecovered,
	consumer.EventRetriesWaiting:    EventRetriesWaiting,
	consumer.EventRetryScanFailed:   EventRetryScanFailed,
	consumer.EventReceiverReplaced:  EventReceiverReplaced,
	consumer.EventReceivePanicked:   EventReceivePanicked,
	consumer.EventReceiveUnreadable: EventReceiveUnreadable,
	consumer.EventThinLine:          EventThinLine,
	consumer.EventSessionStopped:    EventSessionStopped,
	consumer.EventSessionResumed:    EventSessionResumed,
}

func (e *engine) Observe(event consumer.Event) {
	if event.Kind == consumer.EventArrived {
		e.logs.endIncident()
		return
	}
	if event.Kind == consumer.EventBreakerOpened || event.Kind == consumer.EventBreakerClosed {
		e.pipeline.pacer.Reset()
	}

	e.observers.observe(Event{
		Kind:           consumerEvents[event.Kind],
		Cause:          Cause(event.Cause),
		Reason:         event.Reason,
		Detail:         event.Detail,
		Err:            event.Err,
		Stack:          event.Stack,
		Duration:       event.Duration,
		Messages:       event.Messages,
		Overdue:        event.Overdue,
		InFlight:       event.InFlight,
		Session:        event.Session,
		SequenceNumber: event.SequenceNumber,
	})
}
