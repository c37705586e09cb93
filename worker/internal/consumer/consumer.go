// Package consumer receives messages from Service Bus, decides when each runs, and settles it. It
// alone renews locks and settles messages. Handling and committing a message is up to the [Engine],
// which package worker implements.
//
// Start with delivery.go, which takes one message through receive, pass, decide and settle. Each
// optional mechanism is explained at its type:
//
//   - [deferrals] leaves long waits to Service Bus, and receives the messages when they are due.
//   - [crashIsolation] finds the message that kills the process.
//   - [session] processes the messages of a session in order. [crashCounter] counts their crashes,
//     and [sessionMark] stops a session at a dead letter.
//
// Package policy decides on retries, package flow limits the work in flight, package waitlist wakes
// waiting messages, and package breaker pauses the work during a store outage.
//
// # Terms
//
// These add to the terms of package worker.
//
//   - A link credit, or credit, is permission to receive one message. It is unrelated to the
//     Service Bus credits in which a Standard namespace counts operations.
//   - A message is parked while it waits under its lock without a credit, so that another message
//     is received in its place.
//   - To return a message is to end its delivery without removing it from the queue, which spends
//     one of its deliveries.
//   - The retry note is the [waitlist.Note] that a returned message carries in an application
//     property.
//   - The drain is the part of a shutdown in which the messages in flight may finish.
package consumer

import (
	"context"
	"sync"
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/worker/internal/breaker"
	"github.com/orderworker/orderworker/worker/internal/drain"
	"github.com/orderworker/orderworker/worker/internal/flow"
	"github.com/orderworker/orderworker/worker/internal/policy"
	"github.com/orderworker/orderworker/worker/internal/receiver"
	"github.com/orderworker/orderworker/worker/internal/supervise"
	"github.com/orderworker/orderworker/worker/internal/waitlist"
)

// Config configures a [Consumer]. Fields without a comment are as in worker.Config, with defaults
// applied.
type Config struct {
	// Open returns a new receiver on a dedicated connection.
	Open func(context.Context) (receiver.Client, error)
	// Address is where Open connects, for problems. It may be empty.
	Address string
	// Sessions is nil unless the queue has sessions.
	Sessions *SessionConfig
	// Policy chooses the next step for each message.
	Policy policy.Config
	// Pool runs deliveries and broker calls.
	Pool *supervise.Pool
	// Claims is true if messages are claimed before their handlers run.
	Claims bool

	Concurrency  int
	ReceiveAhead bool
	RateLimit    float64
	LockDuration time.Duration
	StoreTimeout time.Duration
	DrainTimeout time.Duration

	Defer     bool
	MaxLocked int

	BreakerFailures int
	ProbeBackoff    backoff.Policy

	Silence      time.Duration
	Stuck        time.Duration
	NotReceiving time.Duration
}

// A Consumer consumes one queue or subscription.
type Consumer struct {
	config Config
	engine Engine
	health *health

	flow           *flow.Controller
	breaker        *breaker.Breaker
	waiting        *waitlist.List
	receiver       *receiver.Receiver
	deferrals      *deferrals
	crashIsolation crashIsolation
	sessions       *sessions // nil without sessions

	registered   chan struct{} // closed once the engine has recorded the consumer
	registerOnce sync.Once

	drain     *drain.Drain
	stop      <-chan struct{} // closed when draining begins
	forceStop chan struct{}   // closed when draining times out or is aborted
	abort     chan struct{}   // closed by Abort
	abortOnce sync.Once
	// deliveries tracks in-flight messages and their lock renewals. starting is held to start a
	// delivery and to begin the drain, so none starts after shutdown begins.
	deliveries sync.WaitGroup
	starting   sync.Mutex
}

// New returns a consumer that has not been started. It does no I/O.
func New(config Config, e Engine) *Consumer {
	c := &Consumer{
		config:         config,
		engine:         e,
		health:         newHealth(e.Observe),
		crashIsolation: crashIsolation{places: map[chan struct{}]int64{}},
		registered:     make(chan struct{}),
		drain:          drain.New(),
		forceStop:      make(chan struct{}),
		abort:          make(chan struct{}),
	}
	c.stop = c.drain.Begun()
	c.health.brokerAddress = config.Address

	c.flow = flow.New(flow.Config{
		Concurrency:  config.Concurrency,
		ReceiveAhead: config.ReceiveAhead,
		MaxParked:    config.MaxLocked,
		RateLimit:    config.RateLimit,
		StoreRoom:    func(inFlight, ahead int) int { return c.breaker.Room(inFlight, ahead) },
		WithoutStore: func() { c.breaker.WithoutStore() },
		Hung:         c.health.hungChanged,
	})

	c.breaker = breaker.New(breaker.Config{
		Failures: config.BreakerFailures,
		Backoff:  config.ProbeBackoff,
		Capacity: config.Concurrency,
		InFlight: c.flow.Has,
		Notify:   c.health.breakerChanged,
		Wake:     c.flow.StoreChanged,
	})

	c.waiting = waitlist.New(waitlist.Config{
		Threshold:       2 * config.BreakerFailures,
		Backoff:         config.ProbeBackoff,
		WaitBeforeProbe: config.Policy.WaitBeforeProbe,
		NextProbe:       config.Policy.HoldFor,
		Notify: func(change waitlist.Change) {
			if !c.stopping() { // returning the waiting messages is no recovery
				c.health.outageChanged(change)
			}
		},
	})

	c.deferrals = newDeferrals(c)
	c.receiver = receiver.New(receiver.Config{
		Open:         c.deferrals.open,
		Register:     c.register,
		Peeked:       c.deferrals.peeked,
		LockDuration: config.LockDuration,
		Concurrency:  config.Concurrency,
		Silence:      config.Silence,
		Stuck:        config.Stuck,
		NotReceiving: config.NotReceiving,
		HoldFor:      config.Policy.HoldLimit,
		Room:         c.flow.Room,
		Changed:      c.flow.Changed,
		Freed:        c.flow.Credits().Freed(),
		InFlight:     c.flow.InFlight,
		Has:          c.flow.Has,
		Late:         c.abandonLate,
		Notify:       c.health.noticed,
		Pool:         config.Pool,
	})

	if config.Sessions != nil {
		c.sessions = newSessions(*config.Sessions)
	}
	return c
}

// A State is a snapshot of a consumer.
type State struct {
	// Started is true once the consumer has reached both the store and the broker.
	Started  bool
	Problems []Problem
	Breaker  breaker.State
	// InFlight counts the messages in flight, and Held those of them that wait for the store.
	InFlight int
	Held     int
	// Waiting counts the messages that wait for a retry, and Overdue those long past their due
	// time.
	Waiting int
	Overdue int

	StoppedSessions int
	// LastMessage is when a message was last received, or zero.
	LastMessage time.Time
}

// State returns the current state. It is safe for concurrent use, even before and after Run.
func (c *Consumer) State() State {
	s := State{
		Problems:    c.health.list(),
		Started:     c.health.started.Load(),
		InFlight:    c.flow.InFlight(),
		Held:        c.breaker.Waiting(),
		LastMessage: c.health.lastMessage(),
	}

	s.Breaker, _ = c.breaker.Watch()
	s.Waiting, s.Overdue = c.waiting.Count()
	if c.sessions != nil {
		s.StoppedSessions = int(c.sessions.stopped.Load())
	}
	return s
}

// Waiting returns the messages that wait for a retry, in sequence order.
func (c *Consumer) Waiting() []waitlist.Message { return c.waiting.Messages() }

// Wake retries the given messages now, or all if none are given. It returns how many were waiting.
func (c *Consumer) Wake(sequences ...int64) int { return c.waiting.Wake(sequences...) }
