// Package waitlist schedules the retries of failed messages and tracks downstream outages.
//
// A message waits either under its lock, in the goroutine that processes it, or deferred in the
// broker. Either way it is woken when it is due, when its outage ends, or to probe that outage. The
// package does no I/O.
//
// # Inferring an outage
//
// A handler reports an outage by returning Unavailable with the name of a dependency. A plain error
// does not say whether the message or a dependency is at fault, so the list infers a [Diagnosis]
// from the other messages of the route:
//
//   - Message book fails. Then message lamp starts to run, and commits. So book is poison. A lamp
//     that is ignored or a duplicate would prove nothing.
//   - Config.Threshold messages fail without such a commit. The list then suspects an outage. The
//     messages wait for up to [MaxSuspectedOutage], and then count as poison.
//   - Fewer fail. They stay undecided, and are retried and dead-lettered like poison.
//
// The count includes this replica's failed messages and all deferred ones that it has found.
//
// # Probing
//
// During an outage, one waiting message at a time is woken as a probe. Once a run succeeds, all are
// woken. For a reported outage, that is a run that returns effects, Ignore or Reject; for a
// suspected one, it is a commit. Each message is also retried when its own due time comes.
//
// # Calls in doubt
//
// A message whose claim is in doubt needs an operator, so an outage must reach few of them. Under
// worker.AtMostOnce, the failing step has a [pause]. Any other failure that dead-letters a claim in
// doubt counts towards an outage of its route, which then runs only one probe every costlyProbeWait.
//
// # Reporting
//
// A suspected outage is reported once it has lasted for reportAfter without a commit on its route.
// One that the handler reports is passed on at once, but no sooner than reportAfter after the
// dependency's last recovery.
package waitlist

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
)

// maxDeferred bounds the list's memory. Further deferred messages are left for a later scan.
const maxDeferred = 100_000

// Config configures a [List].
type Config struct {
	// Threshold is the number of undecided messages on a route that indicates an outage.
	Threshold int
	// Backoff is the wait between probes.
	Backoff backoff.Policy
	// NextProbe is how long one deferred message probes before a second joins it, in case the first
	// is poison. It doubles each time.
	NextProbe time.Duration
	// WaitBeforeProbe returns how long after its last failure a deferred message may spend the
	// given delivery on a probe. Nil means immediately.
	WaitBeforeProbe func(delivery uint32) time.Duration
	// Notify reports the start and end of outages, in order and without the list's lock held.
	Notify func(Change)
}

// A Message is a waiting message.
type Message struct {
	Note
	ID         string
	Deliveries uint32
	// Early is true if the message was woken regardless of its due time.
	Early bool

	misses uint32 // failed attempts to receive it
}

type state int

const (
	running  state = iota // being received or processed
	locked                // waiting in Wait
	deferred              // waiting in the broker
	due                   // deferred, and queued for Next
)

type entry struct {
	Message
	state   state
	since   time.Time   // when state was last set
	waiters []*waiter   // including any delivery that has lost its lock
	timer   *time.Timer // while deferred
	group   *group      // nil unless an outage may have caused its failure
	probe   bool
	// adopted is true if another replica deferred the message, and will receive it if it is alive.
	adopted bool
}

// A waiter is a delivery in [List.Wait].
type waiter struct {
	Message
	woken chan struct{}
}

func (e *entry) set(s state) {
	if e.timer != nil {
		e.timer.Stop()
		e.timer = nil
	}
	e.state = s
	e.since = time.Now()
}

// A List holds the failed messages that one worker knows of. It is safe for concurrent use.
type List struct {
	config Config
	ready  chan struct{} // signals Next

	mu           sync.Mutex
	entries      map[int64]*entry
	due          dueQueue
	groups       map[Scope]*group
	pauses       map[Scope]*pause
	successes    map[Scope]time.Time    // when the latest successful run began
	failingKinds map[string]failingKind // by kind
	clock        time.Time
	changes      []Change // not yet reported
	notifying    bool
}

// New returns an empty list.
func New(c Config) *List {
	return &List{
		config:       c,
		ready:        make(chan struct{}, 1),
		entries:      map[int64]*entry{},
		groups:       map[Scope]*group{},
		pauses:       map[Scope]*pause{},
		successes:    map[Scope]time.Time{},
		failingKinds: map[string]failingKind{},
	}
}

// Close stops all timers.
func (l *List) Close() {
	l.mu.Lock()
	defer l.unlock()

	for _, e := range l.entries {
		e.set(running)
	}
	for _, g := range l.groups {
		g.stop()
	}
	for _, p := range l.pauses {
		p.stop()
	}
}

// unlock releases the lock and reports pending changes. One goroutine reports at a time, which
// keeps them in order.
func (l *List) unlock() {
	for len(l.changes) > 0 && !l.notifying {
		changes := l.changes
		l.changes = nil
		l.notifying = true
		l.mu.Unlock()

		for _, c := range changes {
			l.config.Notify(c)
		}

		l.mu.Lock()
		l.notifying = false
	}
	l.mu.Unlock()
}

// Now returns a strictly increasing time, so runs and failures are ordered even on a coarse clock.
func (l *List) Now() time.Time {
	l.mu.Lock()
	defer l.unlock()

	return l.nowLocked()
}

func (l *List) nowLocked() time.Time {
	now := time.Now().UTC()
	if !now.After(l.clock) {
		now = l.clock.Add(time.Nanosecond)
	}
	l.clock = now
	return now
}

func (l *List) entryLocked(sequence int64) *entry {
	e := l.entries[sequence]
	if e == nil {
		e = &entry{}
		l.entries[sequence] = e
	}
	return e
}

// Wait blocks until a locked message should be retried. It returns false if ctx ends or stop is
// closed first.
func (l *List) Wait(ctx context.Context, stop <-chan struct{}, m Message) bool {
	w := &waiter{m, make(chan struct{})}
	timer := time.NewTimer(time.Until(m.Due))
	defer timer.Stop()

	l.mu.Lock()
	e := l.entryLocked(m.Sequence)
	e.Message = m
	e.waiters = append(e.waiters, w)
	e.set(locked)
	l.reviewLocked(e)
	l.unlock()

	retry := false
	select {
	case <-timer.C:
		retry = true
	case <-w.woken:
		retry = true
	case <-ctx.Done():
	case <-stop:
	}

	l.mu.Lock()
	defer l.unlock()

	e.waiters = slices.DeleteFunc(e.waiters, func(other *waiter) bool { return other == w })
	if e.state == locked && len(e.waiters) == 0 {
		e.set(running)
	}
	return retry && ctx.Err() == nil
}

// Schedule records a deferred message, for [List.Next] to return when it is due.
func (l *List) Schedule(m Message) {
	l.mu.Lock()
	defer l.unlock()

	l.entryLocked(m.Sequence).adopted = false
	l.reviewLocked(l.scheduleLocked(m, time.Until(m.Due)))
}

// Postpone returns a message that could not be received to the list, for at least d.
func (l *List) Postpone(m Message, d time.Duration) {
	l.mu.Lock()
	defer l.unlock()

	// A message that the end of an outage woke early stays due. One that was woken only to probe
	// goes back to its due time.
	if !m.Early || l.entryLocked(m.Sequence).probe {
		d = max(time.Until(m.Due), d)
	}

	m.misses++ // another replica may hold it, so prefer other probes
	l.scheduleLocked(m, d)
}

// Adopt schedules a deferred message that a scan found. The replica that deferred it may have
// scheduled it too, and gets a head start of grace.
func (l *List) Adopt(m Message, grace time.Duration) {
	l.mu.Lock()
	defer l.unlock()

	e := l.entries[m.Sequence]
	switch {
	case e == nil:
	case e.state != deferred:
		return
	case m.Due.Equal(e.Due), m.LastFailure.Before(e.LastFailure):
		e.since = time.Now()
		l.reviewLocked(e)
		return
	}

	l.adoptLocked(m, grace)
}

// AdoptAgain is [List.Adopt] for a message from [List.Next] that another replica has retried and
// deferred anew.
func (l *List) AdoptAgain(m Message, grace time.Duration) {
	l.mu.Lock()
	defer l.unlock()

	l.adoptLocked(m, grace)
}

func (l *List) adoptLocked(m Message, grace time.Duration) {
	l.entryLocked(m.Sequence).adopted = true
	l.reviewLocked(l.scheduleLocked(m, max(time.Until(m.Due), 0)+grace))
}

// scheduleLocked marks m as deferred and starts its timer. It returns nil if the list is full.
func (l *List) scheduleLocked(m Message, after time.Duration) *entry {
	e := l.entryLocked(m.Sequence)
	e.Message = m
	if len(l.entries) > maxDeferred {
		l.removeLocked(e)
		return nil
	}

	e.Early = false
	e.probe = false
	e.set(deferred)
	e.timer = time.AfterFunc(after, func() {
		l.mu.Lock()
		defer l.unlock()

		if e.state == deferred {
			l.queueLocked(e)
		}
	})
	return e
}

func (l *List) queueLocked(e *entry) {
	e.set(due)
	l.due.push(e)
	select {
	case l.ready <- struct{}{}:
	default:
	}
}

func (l *List) wakeLocked(e *entry) {
	e.Early = true
	switch e.state {
	case locked:
		e.set(running)
		for _, w := range e.waiters {
			close(w.woken)
		}
		e.waiters = nil
	case deferred:
		l.queueLocked(e)
	case running, due:
	}
}

// Ready receives a value when [List.Next] may have a message.
func (l *List) Ready() <-chan struct{} { return l.ready }

// Next returns a deferred message that should be received now. The caller must eventually schedule,
// postpone or forget it.
func (l *List) Next() (Message, bool) {
	l.mu.Lock()
	defer l.unlock()

	return take(l.due.pop())
}

// Take is like [List.Next] for the message with the given sequence number.
func (l *List) Take(sequence int64) (Message, bool) {
	l.mu.Lock()
	defer l.unlock()

	return take(l.entries[sequence])
}

func take(e *entry) (Message, bool) {
	if e == nil || e.state != due {
		return Message{}, false
	}

	e.set(running)
	return e.Message, true
}

// Queued returns at least the number of messages that [List.Next] has ready.
func (l *List) Queued() int {
	l.mu.Lock()
	defer l.unlock()

	return l.due.len()
}

// Adopted returns how many of the messages other replicas deferred.
func (l *List) Adopted() int {
	l.mu.Lock()
	defer l.unlock()

	n := 0
	for _, e := range l.entries {
		if e.adopted {
			n++
		}
	}
	return n
}

// Forget removes a message, unless another delivery of it is waiting. Suppose that delivery 1 has
// lost its lock but is still running, and delivery 2 fails and waits. When delivery 1 ends, the
// entry must stay, with the note of delivery 2.
func (l *List) Forget(sequence int64) {
	l.mu.Lock()
	defer l.unlock()

	switch e := l.entries[sequence]; {
	case e == nil:
	case e.state == running:
		l.removeLocked(e)
	case e.state == locked:
		e.Message = e.waiters[len(e.waiters)-1].Message
		l.reviewLocked(e)
	}
}

// Prune removes the deferred messages that a complete scan, begun at the given time, did not find.
func (l *List) Prune(began time.Time) {
	l.mu.Lock()
	defer l.unlock()

	for _, e := range l.entries {
		if e.state == deferred && e.since.Before(began) {
			l.removeLocked(e)
		}
	}
}

// PruneBetween removes the deferred messages between two sequence numbers, exclusive, where a peek
// that began at the given time found none.
func (l *List) PruneBetween(low, high int64, began time.Time) {
	l.mu.Lock()
	defer l.unlock()

	prune := func(e *entry) {
		if e != nil && (e.state == deferred || e.state == due) && e.since.Before(began) {
			l.removeLocked(e)
		}
	}

	if high-low < int64(len(l.entries)) { // most gaps are short, and the list may be long
		for sequence := low + 1; sequence < high; sequence++ {
			prune(l.entries[sequence])
		}
		return
	}

	for sequence, e := range l.entries {
		if low < sequence && sequence < high {
			prune(e)
		}
	}
}

func (l *List) removeLocked(e *entry) {
	e.set(running)
	l.leaveLocked(e)
	delete(l.entries, e.Sequence)
}

// Wake retries the given messages now, or all if none are given. It returns how many were waiting.
// Of those that wait for a pause, it wakes one as a probe.
func (l *List) Wake(sequences ...int64) int {
	l.mu.Lock()
	defer l.unlock()

	n := 0
	probed := map[*pause]bool{}
	for _, e := range l.entries {
		selected := len(sequences) == 0 || slices.Contains(sequences, e.Sequence)
		if e.state == running || !selected {
			continue
		}

		n++
		switch p := l.pauses[e.scope()]; {
		case !p.active():
			l.wakeLocked(e)
		case !probed[p]:
			probed[p] = true
			p.allowProbe()
			l.wakeLocked(e)
		}
	}
	return n
}

// Messages returns the waiting messages in sequence order.
func (l *List) Messages() []Message {
	l.mu.Lock()
	defer l.unlock()

	var all []Message
	for _, e := range l.entries {
		if e.state != running {
			all = append(all, e.Message)
		}
	}
	slices.SortFunc(all, func(a, b Message) int { return cmp.Compare(a.Sequence, b.Sequence) })
	return all
}

// overdueAfter is how long after its due time a retry counts as overdue.
const overdueAfter = 5 * time.Minute

// Count returns how many messages are waiting, and how many of those are overdue.
func (l *List) Count() (waiting, overdue int) {
	l.mu.Lock()
	defer l.unlock()

	limit := time.Now().Add(-overdueAfter)
	for _, e := range l.entries {
		if e.state != running {
			waiting++
		}
		if e.state == due && e.since.Before(limit) {
			overdue++
		}
	}
	return waiting, overdue
}
