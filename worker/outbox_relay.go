package worker

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/internal/pace"
)

const (
	// overduePageSize and overdueTimeout bound one call of [Outbox.Overdue], which may have to
	// visit every partition of the store.
	overduePageSize = 500
	overdueTimeout  = 2 * time.Minute

	// windowOutboxes and windowBytes bound the outboxes that a sweep holds in memory.
	windowOutboxes = 1000
	windowBytes    = 8 << 20
	// maxLostRaces in one window show that another relay is at work there. A single one may be due
	// to a session or an operator.
	maxLostRaces = 3
	// sendsPerSlot lets a relay keep up with its replica's intake. An outbox takes three round
	// trips, to be taken up, sent and deleted, and an incoming message holds its slot for one.
	sendsPerSlot = 3
	// While a destination is down, a relay sweeps up to outageSweeps times per interval, as long as
	// that lists no more than outageListing outboxes.
	outageSweeps  = 4
	outageListing = 5000
	// After a window of which it could send nothing, a relay rests outageRest times as long as the
	// window took to list, but at most one interval. Otherwise it would list a large backlog as fast
	// as the store allows, and take the throughput of requests and messages.
	outageRest = 10
	// A relay that meets others before it has sent 1/manyRelaysShare of the listed outboxes is one
	// of many. That matters from costlyListing outboxes on, whose listing costs about 100 request
	// units.
	manyRelaysShare = 6
	costlyListing   = 500
)

// An outboxRelay sends the messages that no delivery sent. It does not need the incoming message,
// which may have expired, been purged, or been completed during a destination outage.
//
// # A sweep
//
// A sweep lists the unsent outboxes, and collects those that have been idle for SweepAfter into
// windows of at most [windowOutboxes] or [windowBytes]. It takes each one up, which reserves it by
// its ETag, and then sends it and marks it as sent. It works on [sendsPerSlot] outboxes per slot at
// a time.
//
// In Cosmos DB the listing costs one query per physical partition, whatever the container's size,
// if /outbox/unsent/? is indexed. A partition that cannot be read is skipped and reported as
// [EventSweepFailed]. All relays together send at most one page of the listing per round trip.
//
// # Several relays
//
// Suppose that relays A and B list the same window. Each begins at a random outbox, and has a
// stretch to itself until A reaches the outboxes that B has taken up. After [maxLostRaces], A
// leaves the rest of the window to B and reads on. [outboxSweep.pause] says when it lists them
// again.
//
// # Throttling
//
// After a 429, an outbox needs a token of the pacer before it is taken up, as a message does before
// its run. The listing needs none, and neither does marking an outbox as sent. A throttled page
// of the listing lets other requests go first; see [pace.Costly].
type outboxRelay struct {
	outboxes    *outboxes
	pacer       *pace.Pacer
	concurrency int
	observe     func(Event)
	oldest      *unsentAge
}

// run sweeps until ctx ends. The interval is jittered to keep replicas apart.
func (r outboxRelay) run(ctx context.Context) {
	c := r.outboxes.config
	if r.outboxes.store == nil || isNil(c.Sender) {
		return
	}

	for pause := c.SweepEvery; backoff.Sleep(ctx, pause/2+rand.N(pause+1)); {
		pause = r.sweep(ctx).pause()
	}
}

// sweep sends the idle outboxes and reports those that remain.
func (r outboxRelay) sweep(ctx context.Context) *outboxSweep {
	s := &outboxSweep{relay: r, began: time.Now(), slots: make(chan struct{}, r.concurrency)}
	s.sends.SetLimit(sendsPerSlot * r.concurrency)

	// The listing needs no token, because it reads on only as its outboxes are sent, or after a
	// rest. Its 429s must not slow the replica: it visits every physical partition, so any hot one
	// would cause them.
	listing := pace.Costly(r.pacer.WithTracker(ctx))

	var window []Unsent
	size, windowBegan := 0, time.Now()
	after := r.outboxes.config.SweepAfter
	for u, err := range r.scan(listing) {
		if ctx.Err() != nil {
			break
		}

		s.listed++
		s.outage = s.outage || r.outboxes.dispatcher.AnyDown(u.destinations())
		switch {
		case err != nil:
			r.observe(Event{Kind: EventSweepFailed, Err: err})
		case u.Idle >= after:
			window = append(window, u)
			size += u.size()
		case u.Age >= after:
			// Another relay or a session is retrying it, which must not hide it from the alert.
			s.remaining.add(u, errors.New(cmp.Or(u.LastError, "another attempt to send is in progress")))
		}

		if len(window) == windowOutboxes || size >= windowBytes {
			took, sentBefore := time.Since(windowBegan), s.sent.Load()
			s.sendWindow(ctx, window)

			if s.outage && s.sent.Load() == sentBefore {
				backoff.Sleep(ctx, min(outageRest*took, r.outboxes.config.SweepEvery))
			}

			window = nil
			size, windowBegan = 0, time.Now()
		}
	}
	s.sendWindow(ctx, window)
	_ = s.sends.Wait() // failures are in remaining

	if left := &s.remaining; left.count > 0 && ctx.Err() == nil {
		r.oldest.record(time.Now(), left.oldest)
		r.observe(Event{Kind: EventWaiting, Lag: left.oldest, Messages: left.count, Err: left.cause})
	}
	return s
}

// scan yields every unsent outbox, through Overdue if the store is not an [OutboxScanner].
func (r outboxRelay) scan(ctx context.Context) iter.Seq2[Unsent, error] {
	if scanner, ok := r.outboxes.store.(OutboxScanner); ok {
		return scanner.ScanOutboxes(ctx)
	}

	return func(yield func(Unsent, error) bool) {
		var seen sync.Map // a call that timed out may still be reading it
		unseen := func(u Unsent) bool {
			_, found := seen.Load([2]string{u.Partition, u.DocumentID})
			return !found
		}

		// Overdue need not set Idle. The first round finds the outboxes to send, and the second
		// finds the rest, which count towards the backlog.
		for _, idle := range []time.Duration{r.outboxes.config.SweepAfter, 0} {
			for more := true; more; {
				page, err := r.overdue(ctx, idle, unseen)
				for _, u := range page {
					seen.Store([2]string{u.Partition, u.DocumentID}, true)
					u.Idle = max(u.Idle, idle)
					if !yield(u, nil) {
						return
					}
				}

				if err != nil {
					yield(Unsent{}, err)
					return
				}
				more = len(page) == overduePageSize
			}
		}
	}
}

func (r outboxRelay) overdue(ctx context.Context, idle time.Duration, wanted func(Unsent) bool) ([]Unsent, error) {
	calls := storeCalls{timeout: overdueTimeout, pool: r.outboxes.calls.pool}
	return callStore(ctx, calls, func(ctx context.Context) ([]Unsent, error) {
		return r.outboxes.store.Overdue(ctx, idle, overduePageSize, wanted)
	})
}

// An outboxSweep is one search of the store by a relay.
type outboxSweep struct {
	relay outboxRelay
	began time.Time
	sends errgroup.Group
	// slots limits the outboxes that wait to be taken up to the number of handler slots, so that a
	// backlog of outboxes and one of messages get equal shares of the pacer's tokens.
	slots     chan struct{}
	remaining outboxBacklog
	sent      atomic.Int64
	// paced is true once an outbox has waited for a token of the pacer.
	paced atomic.Bool
	// skipped is true once an outbox was left to another relay without a try.
	skipped atomic.Bool
	// listed counts the outboxes found, and outage is true if a destination of one was down.
	listed int
	outage bool
}

// pause returns the mean wait before the next sweep.
func (s *outboxSweep) pause() time.Duration {
	every := s.relay.outboxes.config.SweepEvery
	sent := int(s.sent.Load())
	outdated := s.skipped.Load() || time.Since(s.began) >= s.relay.outboxes.config.SweepAfter
	oneOfMany := s.skipped.Load() && sent*manyRelaysShare < s.listed

	switch {
	case oneOfMany && s.paced.Load() && s.listed >= costlyListing:
		// The others can use all the throughput, and another listing would only take some of it.
		return every
	case outdated && sent > 0:
		// A new listing shows what the others have left, and what has become due during a long
		// sweep. A relay that sent nothing waits, so a stale listing cannot make it spin.
		return 0
	case s.outage:
		// The replicas can share a backlog only if they notice the recovery at about the same time.
		return every / time.Duration(min(max(outageListing/s.listed, 1), outageSweeps))
	}
	return every
}

// sendWindow starts to send consecutive outboxes of a scan. All relays list them in the same order,
// so each begins at a random one and has a stretch to itself until it reaches that of another.
func (s *outboxSweep) sendWindow(ctx context.Context, window []Unsent) {
	if len(window) == 0 {
		return
	}

	var lost atomic.Int64
	start := rand.N(len(window))
	for _, u := range slices.Concat(window[start:], window[:start]) {
		switch {
		case ctx.Err() != nil:
			return
		case s.relay.outboxes.dispatcher.AnyDown(u.destinations()):
			// Wait for the probe. Otherwise the sweep would skip the backlog while it is in flight.
			s.remaining.add(u, s.send(ctx, u, &lost))
		default:
			s.sends.Go(func() error {
				s.remaining.add(u, s.send(ctx, u, &lost))
				return nil
			})
		}
	}
}

// send relays one outbox, and counts the lost races of its window. It returns nil if the outbox is
// left to another relay.
func (s *outboxSweep) send(ctx context.Context, u Unsent, lost *atomic.Int64) error {
	r := s.relay
	if err := r.outboxes.dispatcher.Blocked(u.destinations()); err != nil {
		return err
	}

	ctx = r.pacer.WithTracker(ctx)
	taken, ok, err := s.takeUp(ctx, u, lost)
	if !ok {
		return err
	}
	if err := r.outboxes.sendAndMark(ctx, taken); err != nil {
		return err
	}

	s.sent.Add(1)
	r.observe(Event{Kind: EventRelayed, DocumentID: taken.DocumentID, Messages: len(taken.Messages)})
	return nil
}

// takeUp waits for the pacer's token, and then takes u up. An outbox that waits is thus still free
// for other relays, and a stop leaves it as it was.
func (s *outboxSweep) takeUp(ctx context.Context, u Unsent, lost *atomic.Int64) (taken Unsent, ok bool, err error) {
	s.slots <- struct{}{}
	defer func() { <-s.slots }()

	skip := func() bool { return ctx.Err() != nil || lost.Load() >= maxLostRaces }
	if !skip() {
		s.awaitToken(ctx, u)
	}
	if skip() {
		s.skipped.Store(true)
		return u, false, nil
	}

	taken, err = s.relay.outboxes.takeUp(ctx, u)
	if _, moved := errors.AsType[*StateMovedError](err); moved {
		lost.Add(1)
		return u, false, nil
	}
	return taken, err == nil, err
}

// awaitToken waits until a throttled store has room for u, or ctx ends.
func (s *outboxSweep) awaitToken(ctx context.Context, u Unsent) {
	if token := pace.From(ctx).Start(u.Partition); token != nil {
		s.paced.Store(true)
		awaitToken(ctx, openGate{}, token)
	}
}

// size returns the bytes of the messages that u holds.
func (u Unsent) size() int {
	n := 0
	for _, m := range slices.Concat(u.Messages, u.Omitted) {
		n += len(m.Line)
	}
	return n
}

// outboxBacklog summarises the outboxes that a sweep left unsent.
type outboxBacklog struct {
	mu     sync.Mutex
	count  int
	oldest time.Duration
	cause  error // of the oldest
}

// add counts u unless cause is nil. It is safe for concurrent use.
func (b *outboxBacklog) add(u Unsent, cause error) {
	if cause == nil {
		return
	}

	b.mu.Lock()
	defer b.mu.Unlock()

	b.count++
	if u.Age >= b.oldest {
		b.oldest = u.Age
		b.cause = cause
	}
}

// unsentAge tracks the oldest unsent outbox between sweeps, for the metric.
type unsentAge struct {
	mu        sync.Mutex
	committed time.Time
	seen      time.Time
}

func (a *unsentAge) record(now time.Time, age time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()

	a.committed = now.Add(-age)
	a.seen = now
}

// age returns the age of the oldest outbox, or zero if no sweep saw one within window.
func (a *unsentAge) age(now time.Time, window time.Duration) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()

	if a.seen.IsZero() || now.Sub(a.seen) > window {
		return 0
	}
	return now.Sub(a.committed)
}
