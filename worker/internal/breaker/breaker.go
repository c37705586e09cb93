// Package breaker implements the store's circuit breaker. It pauses processing during an outage,
// ramps it up afterwards, and attributes failed writes to the message or the store.
//
// Each lookup, claim or commit needs a [Permit], and reports its result. While the store is
// healthy the breaker is [Closed], and grants each permit at once.
//
// After a start or an outage, the worker receives one message and waits for its commit before it
// receives more, so that a store that still fails costs few deliveries. A slow handler must not
// hold up the queue meanwhile, so each run that lasts slowAfter lets one more message in. [State]
// lists the stages.
//
// One bad message must not look like an outage. [history] explains how the two are told apart, and
// defines a lone failure.
package breaker

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
)

// MaxHint caps the retry-after delay that a store may request.
const MaxHint = 5 * time.Minute

// Config configures a [Breaker].
type Config struct {
	// Failures is the number of consecutive unavailable results that open the breaker.
	Failures int
	// Backoff is the wait before each probe while the breaker is open.
	Backoff backoff.Policy
	// Capacity is the in-flight limit while the breaker is closed.
	Capacity int
	// InFlight reports whether a sequence number is in flight. It is called with a lock held.
	InFlight func(message int64) bool
	// Wake is called, with a lock held, whenever the room for messages may have changed. It may be
	// nil.
	Wake func()
	// Notify is called for every change, without a lock held.
	Notify func(Change)
}

// A Breaker pauses processing during a store outage and ramps it up afterwards. Only store-wide
// failures count: an unstorable message proves that the store responds. It is safe for concurrent
// use.
type Breaker struct {
	config Config

	mu            sync.Mutex
	state         State
	epoch         int           // incremented on opening, so that older permits are ignored
	failures      int           // consecutive unavailable results while closed
	probes        int           // probes since the breaker opened
	retryAt       time.Time     // end of the store's retry-after delay
	limit         int           // in-flight limit during Ramp
	active        int           // permits of this epoch in use, except by slow runs
	waiting       int           // commits that wait for a permit
	misconfigured bool          // the incident needs an operator
	since         time.Time     // when the incident began; zero without one
	lastReport    time.Time     // when a commit or probe last finished
	changed       chan struct{} // closed at the next change
	history       history
	// proven is true once the store has responded to a commit. Until then, only one message at a
	// time may call it.
	proven bool
	// withoutStore counts the calls of WithoutStore while proven is false.
	withoutStore int
	// slow counts the handler runs that have lasted slowAfter.
	slow int
	// loneFailuresMayTry lets a lone failure run this trial, because no other message has.
	loneFailuresMayTry bool
}

// New returns a breaker that is [Starting].
func New(c Config) *Breaker {
	return &Breaker{
		config:  c,
		changed: make(chan struct{}),
		history: history{seen: map[int64]*failures{}, inFlight: c.InFlight},
	}
}

// Watch returns the state, and a channel that is closed when the state or limit may have changed.
func (b *Breaker) Watch() (State, <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.state, b.changed
}

// Waiting returns how many commits wait for a permit.
func (b *Breaker) Waiting() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.waiting
}

// Room returns how many more messages may start when inFlight are in flight. Lone failures are not
// counted, up to twice the capacity. ahead is the number of messages to receive ahead, which only a
// closed breaker allows.
func (b *Breaker) Room(inFlight, ahead int) int {
	b.mu.Lock()
	defer b.mu.Unlock()

	limit := 0
	switch b.state {
	case Closed:
		limit = b.config.Capacity + b.history.loneFailuresInFlight()
		inFlight -= ahead
	case Trial:
		limit = min(1+b.withoutStore+b.slow, b.config.Capacity) + b.history.waiting
	case Ramp:
		limit = min(b.limit+b.slow, b.config.Capacity) + b.history.loneFailuresInFlight()
	default:
		return 0
	}

	return min(limit, 2*b.config.Capacity) - inFlight
}

// WithoutStore records that a message finished or began waiting without calling the store. That
// proves nothing about the store, so one more message is let in.
func (b *Breaker) WithoutStore() {
	b.mu.Lock()
	defer b.mu.Unlock()

	if !b.proven && b.withoutStore < b.config.Capacity-1 {
		b.withoutStore++
		b.broadcastLocked()
	}
}

// broadcastLocked wakes all waiters.
func (b *Breaker) broadcastLocked() {
	close(b.changed)
	b.changed = make(chan struct{})
	if b.config.Wake != nil {
		b.config.Wake()
	}
}

// ErrNoPermit is returned when the wait for a permit is cancelled.
var ErrNoPermit = errors.New("worker: stopped waiting for the store to become available")

// A Permit allows one commit of a message. It must be returned by [Breaker.Report].
type Permit struct {
	epoch   int
	message int64
}

// UncountedPermit returns a permit that no breaker has given, so its report changes no breaker's
// state.
func UncountedPermit(message int64) Permit { return Permit{epoch: -1, message: message} }

// TryAcquire returns a permit if the message may be committed immediately.
func (b *Breaker) TryAcquire(message int64) (Permit, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.tryLocked(message)
}

func (b *Breaker) tryLocked(message int64) (Permit, bool) {
	// A lone failure would fail the trial and reopen the breaker, so it lets others try first. It
	// does so only after an outage, because only that trial has a deadline.
	yields := b.incidentLocked() && !b.loneFailuresMayTry && b.history.failsAlone(message)
	runsTrial := b.state == Trial && b.active == 0 && !yields
	withinRamp := b.state == Ramp && b.active < b.limit
	if b.state != Closed && !withinRamp && !runsTrial {
		return Permit{}, false
	}

	b.active++
	return Permit{epoch: b.epoch, message: message}, true
}

// Acquire waits for a permit to commit a message. It returns [ErrNoPermit] if ctx ends or stop is
// closed first.
func (b *Breaker) Acquire(ctx context.Context, stop <-chan struct{}, message int64) (Permit, error) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.state == Trial && b.history.failsAlone(message) {
		b.broadcastLocked() // its wait makes room for another message to run the trial
	}

	for {
		if p, ok := b.tryLocked(message); ok {
			return p, nil
		}

		select {
		case <-ctx.Done():
			return Permit{}, ErrNoPermit
		case <-stop:
			return Permit{}, ErrNoPermit
		default:
			b.waitLocked(ctx, stop, b.history.failsAlone(message))
		}
	}
}

// waitLocked releases the lock, waits for a change and reacquires the lock.
func (b *Breaker) waitLocked(ctx context.Context, stop <-chan struct{}, failsAlone bool) {
	changed := b.changed
	b.countWaitingLocked(failsAlone, 1)
	b.mu.Unlock()

	select {
	case <-changed:
	case <-ctx.Done():
	case <-stop:
	}

	b.mu.Lock()
	b.countWaitingLocked(failsAlone, -1)
}

func (b *Breaker) countWaitingLocked(failsAlone bool, n int) {
	b.waiting += n
	if failsAlone {
		b.history.waiting += n
	}
}

// Report releases a permit and records the store's response. For a failed write it returns who is
// at fault.
func (b *Breaker) Report(p Permit, r Report) AtFault {
	b.mu.Lock()
	b.lastReport = time.Now()

	// A failed write counts as an outage until the store has accepted the write of another message.
	tooFewToTell := false
	if r.Response == WriteFailed && !b.history.othersWroteSinceFirstFailure(p.message) {
		r.Response = Unavailable
		r.failedMessage = p.message
		tooFewToTell = b.history.tooFewToTell(p.message, min(b.config.Failures, 2*b.config.Capacity), b.lastReport)
	}

	responded := r.Response == Responded || r.Response == Wrote
	if responded {
		b.history.responded(p.message, r.Response == Wrote)
	}

	var change Change
	if p.epoch == b.epoch {
		b.active--
		switch {
		case responded:
			change = b.succeededLocked()
		case tooFewToTell:
			b.history.failed(p.message, true, b.lastReport)
			change = b.succeededLocked()
		case r.failed():
			change = b.failedLocked(p, r)
		}
		if b.state != Closed {
			b.broadcastLocked()
		}
	}

	atFault := Neither
	switch {
	case responded:
	case tooFewToTell:
		atFault = Either
	case r.Response == WriteFailed, r.failed() && b.history.messageAtFault(p.message, b.lastReport):
		atFault = Message
	case r.failed():
		atFault = Store
	}

	b.mu.Unlock()
	b.notify(change)
	return atFault
}

func (b *Breaker) notify(c Change) {
	if c.Opened || c.Closed {
		b.config.Notify(c)
	}
}

// failedLocked records a failed commit. A healthy breaker tolerates Config.Failures in a row, while
// one that is recovering reopens at the first.
func (b *Breaker) failedLocked(p Permit, r Report) Change {
	healthy := b.state == Closed || b.state == Trial && !b.incidentLocked()
	othersCommitted := b.history.failed(p.message, b.state == Trial && !healthy, b.lastReport)
	if othersCommitted && b.state != Trial {
		return Change{}
	}

	b.failures++
	if r.Response == Misconfigured || !healthy || b.failures >= b.config.Failures {
		return b.openLocked(r)
	}
	return Change{}
}

// succeededLocked records a healthy response.
func (b *Breaker) succeededLocked() Change {
	b.failures = 0
	b.proven = true
	b.withoutStore = 0
	if b.state == Ramp {
		b.limit++
	}

	switch {
	case b.state == Trial && b.incidentLocked():
		return b.rampLocked()
	case b.state == Trial, // a new process has no outage to ramp up from
		b.state == Ramp && b.limit >= b.config.Capacity:
		b.closeLocked()
	}

	return Change{}
}

func (b *Breaker) closeLocked() {
	b.state = Closed
	b.probes = 0
	b.broadcastLocked()
}

func (b *Breaker) rampLocked() Change {
	change := b.endIncidentLocked()
	b.state = Ramp
	b.limit = 1
	b.broadcastLocked()
	return change
}

// incidentLocked reports whether the breaker opened and its closing has not been reported yet.
func (b *Breaker) incidentLocked() bool { return !b.since.IsZero() }

// endIncidentLocked ends the incident, if any, and returns the change to report.
func (b *Breaker) endIncidentLocked() Change {
	if !b.incidentLocked() {
		return Change{}
	}

	change := Change{Closed: true, Lasted: time.Since(b.since)}
	b.since = time.Time{}
	b.misconfigured = false
	return change
}

// openLocked opens the breaker, or keeps it open with another cause.
func (b *Breaker) openLocked(r Report) Change {
	fresh := !b.incidentLocked()
	misconfigured := r.Response == Misconfigured
	if b.state == Closed || b.state == Starting {
		b.probes = 0
	}

	b.state = Open
	b.failures = 0
	b.active = 0
	b.epoch++
	if r.RetryAfter > 0 {
		b.retryAt = time.Now().Add(min(r.RetryAfter, MaxHint))
	}

	worse := misconfigured && !b.misconfigured
	b.misconfigured = misconfigured
	if fresh {
		b.since = time.Now()
	}

	b.broadcastLocked()
	if !fresh && !worse {
		return Change{}
	}

	return Change{Opened: true, Misconfigured: misconfigured, FailedMessage: r.failedMessage, Cause: r.Err}
}

// A Response classifies a call as evidence of store health.
type Response int

// The responses.
const (
	// NoEvidence: the call was not made, or its result is specific to the message.
	NoEvidence Response = iota
	// Responded: the store gave a healthy response but wrote nothing.
	Responded
	// Wrote: the store accepted a write.
	Wrote
	// WriteFailed: the store answered this write with an error but passes probes, so the message or
	// the store may be at fault.
	WriteFailed
	// Unavailable: the store is temporarily unavailable.
	Unavailable
	// Misconfigured: the store is unusable until an operator fixes its configuration.
	Misconfigured
)

// A Report is the outcome of one call or probe.
type Report struct {
	Response Response
	// RetryAfter is the delay that the store requested.
	RetryAfter time.Duration
	Err        error

	failedMessage int64 // see [Change.FailedMessage]
}

func (r Report) failed() bool { return r.Response == Unavailable || r.Response == Misconfigured }

// AtFault attributes a failed write to the message or the store.
type AtFault int

// The values of AtFault.
const (
	Neither AtFault = iota
	Store
	Message
	// Either: the message waits as if the store were at fault, while others go on as if it were
	// not.
	Either
)

// A Change reports that the breaker opened or closed.
type Change struct {
	Opened, Closed bool
	// Misconfigured is true if an operator must fix the configuration.
	Misconfigured bool
	// FailedMessage is the sequence number of the message whose failed write opened the breaker, or
	// 0.
	FailedMessage int64
	Cause         error
	// Lasted is the duration of the incident that ended, or zero at startup.
	Lasted time.Duration
}

// A State is a [Breaker] state.
type State int

// The states.
const (
	// Starting: the store has not been probed yet. Nothing is received.
	Starting State = iota
	// Closed: the store works, and nothing is limited.
	Closed
	// Open: receiving and commits are paused until a probe succeeds.
	Open
	// Trial: a probe succeeded, and one commit may confirm it. A process also starts this way, with
	// one message in flight until its first commit, so a shutdown while writes hang abandons only
	// one.
	Trial
	// Ramp: the trial succeeded, and the in-flight limit grows with each success.
	Ramp
)

func (s State) String() string {
	return [...]string{"starting", "closed", "open", "trial", "ramp"}[s]
}
