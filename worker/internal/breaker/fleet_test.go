package breaker

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/internal/capacity"
	"github.com/orderworker/orderworker/worker/internal/flow"
)

// fleet is a discrete-event simulation of thousands of replicas, their queue, their scaler and the
// store's physical partitions. It runs on one goroutine in a synctest bubble, so it is
// deterministic. Each replica uses a real Breaker, whose private steps it calls because
// [Breaker.Run] and [Breaker.Acquire] would block, and a real [flow.Controller], which it asks only
// for slots and settlements that need no wait.
//
// It has no pacer: a throttled request is retried a few times and then fails, which is the worst
// case for the breaker. The TestThrottling tests of package worker show what the product does.
type fleet struct {
	tb     testing.TB
	load   capacity.Load
	random *rand.Rand
	// now and the keys of events are in ticks of one millisecond.
	now    int
	events map[int][]func()

	// queue holds the undelivered messages, in order.
	queue    []int32
	messages []message
	done     int
	// doneBy counts completions per second, and most is the peak backlog.
	doneBy []int
	most   int
	// units is the RU charge per message. partitions holds each partition's remaining RUs for this
	// second.
	units, throughput float64
	partitions        []float64
	// hot is the share of messages sent to partition 0. The rest are spread evenly.
	hot float64

	replicas []*worker
	idle     []*worker // replicas with a pending receive call
	scaler   scaler
	// busy sums the slots in use, ten times a second.
	busy int
}

type message struct {
	partition  int16
	deliveries uint8
	done       bool
}

// worker is one replica.
type worker struct {
	f                          *fleet
	b                          *Breaker
	flow                       *flow.Controller
	ahead                      int // as of the latest call of flow.Room
	slots, settlements         pool
	calling, stopping, probing bool
	waiting                    []*job // for a permit
}

// A pool queues the steps that would block on a slot or on the settlement limit.
type pool struct {
	used    int
	waiting []func()
}

// grant starts waiting steps while fewer than capacity are in use.
func (p *pool) grant(capacity int) {
	for p.used < capacity && len(p.waiting) > 0 {
		step := p.waiting[0]
		p.waiting = p.waiting[1:]
		p.used++
		step()
	}
}

// job is one delivery.
type job struct {
	w         *worker
	resources *flow.Resources
	id        int32
	began     int
	tries     int
}

const (
	sdkRetries   = 3 // retries by an unpaced client after a 429
	startTime    = 10_000
	maxDelivered = 10
)

// newFleet returns a fleet without replicas. throughput is the container's RU/s, or 0 for
// unlimited.
func newFleet(tb testing.TB, l capacity.Load, partitions int, throughput float64) *fleet {
	return &fleet{
		tb:         tb,
		load:       l,
		random:     rand.New(rand.NewPCG(1, 2)),
		events:     map[int][]func(){},
		units:      l.RequestUnits(),
		throughput: throughput,
		partitions: make([]float64, partitions),
	}
}

// run advances the simulation while rate messages arrive per second.
func (f *fleet) run(seconds int, rate float64) {
	arrived := 0.0
	for end := f.now + seconds*1000; f.now < end; f.now++ {
		if f.now%1000 == 0 {
			f.newSecond()
		}

		for arrived += rate / 1000; arrived >= 1; arrived-- {
			f.send()
		}

		f.feed()
		for _, event := range f.events[f.now] {
			event()
		}

		delete(f.events, f.now)
		f.most = max(f.most, len(f.queue))
		if f.now%100 == 0 {
			for _, w := range f.replicas {
				f.busy += w.slots.used
			}
		}

		time.Sleep(time.Millisecond)
		synctest.Wait() // for the controllers' timers
	}
}

func (f *fleet) newSecond() {
	f.doneBy = append(f.doneBy, 0)
	for i := range f.partitions {
		f.partitions[i] = f.throughput / float64(len(f.partitions))
	}
	if f.scaler.most > 0 && f.now%int(capacity.PollInterval.Milliseconds()) == 0 {
		f.scale()
	}
}

// after schedules event after the given number of ticks, at least one.
func (f *fleet) after(ticks int, event func()) {
	at := f.now + max(1, ticks)
	f.events[at] = append(f.events[at], event)
}

// latency returns a random round-trip time in ticks. Half of the mean is fixed, and half is
// exponentially distributed.
func (f *fleet) latency(mean time.Duration) int {
	ms := mean.Seconds() * 1000
	drawn := ms/2 + f.random.ExpFloat64()*ms/2
	whole := math.Floor(drawn)
	if f.random.Float64() < drawn-whole {
		whole++
	}
	return int(whole)
}

func (f *fleet) send() {
	m := message{}
	if f.random.Float64() >= f.hot {
		m.partition = int16(f.random.IntN(len(f.partitions)))
	}
	f.queue = append(f.queue, int32(len(f.messages)))
	f.messages = append(f.messages, m)
}

// feed distributes queued messages evenly over the pending receive calls.
func (f *fleet) feed() {
	for len(f.queue) > 0 && len(f.idle) > 0 {
		w := f.idle[0]
		f.idle = f.idle[1:]
		if w.calling && !w.stopping {
			w.deliver((len(f.queue) + len(f.idle)) / (len(f.idle) + 1))
		}
	}
}

// start adds n replicas.
func (f *fleet) start(n int) {
	for range n {
		w := &worker{f: f}
		w.flow = flow.New(flow.Config{
			Concurrency:  f.load.Slots,
			ReceiveAhead: !f.load.DisableReceiveAhead,
			MaxParked:    math.MaxInt,
			StoreRoom: func(inFlight, ahead int) int {
				w.ahead = ahead
				return w.b.Room(inFlight, ahead)
			},
		})
		w.b = New(Config{
			Failures: 5,
			Capacity: f.load.Slots,
			Backoff:  backoff.Policy{Base: time.Second, Max: 30 * time.Second, Floor: time.Second / 8},
			InFlight: w.flow.Has,
			Notify:   func(Change) {},
		})
		w.b.recordProbe(Report{Response: Responded})
		f.replicas = append(f.replicas, w)
		w.receive()
	}
}

// stop drains the last n replicas, which finish running messages and abandon waiting ones.
func (f *fleet) stop(n int) {
	kept := len(f.replicas) - n
	for _, w := range f.replicas[kept:] {
		w.stopping = true
		w.changed()
	}
	f.replicas = f.replicas[:kept:kept]
}

// receive makes a receive call for as many messages as there is room for, one call at a time.
func (w *worker) receive() {
	if w.calling || w.stopping || w.flow.Room() <= 0 {
		return
	}
	w.calling = true
	if len(w.f.queue) == 0 {
		w.f.idle = append(w.f.idle, w)
		return
	}
	w.deliver(math.MaxInt)
}

// deliver completes a receive call with up to n messages.
func (w *worker) deliver(n int) {
	f := w.f
	n = min(n, len(f.queue), max(0, w.flow.Room()))
	ids := f.queue[:n]
	f.queue = f.queue[n:]
	f.after(f.latency(f.load.Broker), func() {
		w.calling = false
		for _, id := range ids {
			f.messages[id].deliveries++
			if w.stopping { // arrived after shutdown began
				f.queue = append(f.queue, id)
				continue
			}

			j := &job{w: w, resources: w.flow.TrackReceived(int64(id), f.load.Size), id: id, began: f.now}
			j.inSlot(j.handle)
		}

		w.receive()
	})
}

// inSlot runs step once the job has a slot.
func (j *job) inSlot(step func()) {
	w := j.w
	w.slots.waiting = append(w.slots.waiting, func() {
		j.resources.AcquireSlot(w.f.tb.Context(), nil, flow.Fresh)
		step()
	})
	w.slots.grant(w.f.load.Slots)
}

// leaveSlot passes the job's slot on.
func (j *job) leaveSlot() {
	j.resources.ReleaseSlot()
	j.w.slots.used--
	j.w.slots.grant(j.w.f.load.Slots)
}

// handle runs the handler and commits.
func (j *job) handle() {
	if f := j.w.f; f.load.Handler > 0 {
		f.after(f.latency(f.load.Handler), j.commit)
		return
	}
	j.commit()
}

// commit calls the store, or gives up its slot to wait for a permit.
func (j *job) commit() {
	w := j.w
	switch p, ok := w.b.TryAcquire(int64(j.id)); {
	case ok:
		j.call(p, 0)
	case w.stopping:
		j.leaveSlot()
		j.abandon()
	default:
		w.waiting = append(w.waiting, j)
		w.count(j, 1)
		j.leaveSlot()
		w.watch()
	}
}

// count tells the breaker that a job waits for a permit, as Acquire does.
func (w *worker) count(j *job, n int) {
	w.b.mu.Lock()
	defer w.b.mu.Unlock()
	w.b.countWaitingLocked(w.b.history.failsAlone(int64(j.id)), n)
}

// call simulates one store request, which the client retries after a 429.
func (j *job) call(p Permit, throttled int) {
	f := j.w.f
	f.after(f.latency(f.load.Store), func() {
		left := &f.partitions[f.messages[j.id].partition]
		switch {
		case f.throughput == 0 || *left >= f.units:
			*left -= f.units
			j.w.b.Report(p, Report{Response: Wrote})
			j.leaveSlot()
			j.complete()
		case throttled < sdkRetries:
			f.after(f.retryAfter(), func() { j.call(p, throttled+1) })
		default:
			j.w.b.Report(p, Report{Response: Unavailable, RetryAfter: time.Duration(f.retryAfter()) * time.Millisecond})
			j.leaveSlot()
			j.pause()
		}

		j.w.changed()
	})
}

// retryAfter returns the store's retry-after delay: the rest of this second, plus jitter.
func (f *fleet) retryAfter() int { return 1000 - f.now%1000 + f.random.IntN(50) }

// pause backs off before a retry as the worker does, or abandons the message after its hold time.
func (j *job) pause() {
	f := j.w.f
	j.tries++
	hold := backoff.Policy{Base: 10 * time.Minute, Max: 24 * time.Hour}.Bound(int(f.messages[j.id].deliveries) - 1)
	bound := backoff.Policy{Base: 500 * time.Millisecond, Max: 15 * time.Second}.Bound(j.tries - 1)
	wait := f.random.IntN(int(bound.Milliseconds()) + 1)
	held := time.Duration(f.now+wait-j.began) * time.Millisecond

	switch {
	case j.w.stopping, f.messages[j.id].deliveries < maxDelivered && held > hold:
		j.abandon()
	default:
		f.after(max(wait, f.retryAfter()), func() { j.inSlot(j.commit) })
	}
}

// settle calls settled once the broker has responded to a settlement.
func (j *job) settle(settled func()) {
	w := j.w
	w.settlements.waiting = append(w.settlements.waiting, func() {
		j.resources.BeginSettlement()
		w.f.after(w.f.latency(w.f.load.Broker), func() {
			j.resources.Close()
			settled()
			w.settlements.used--
			w.grantSettlements()
			w.receive()
		})
	})
	w.grantSettlements()
}

// grantSettlements starts one settlement at a time, because each may lower the limit.
func (w *worker) grantSettlements() {
	for len(w.settlements.waiting) > 0 {
		w.flow.Room()
		if w.settlements.used >= w.f.load.Slots+w.ahead {
			return
		}
		w.settlements.grant(w.settlements.used + 1)
	}
}

func (j *job) abandon() {
	f := j.w.f
	j.settle(func() { f.queue = append(f.queue, j.id) })
}

func (j *job) complete() {
	f := j.w.f
	j.settle(func() {
		require.False(f.tb, f.messages[j.id].done, "a message is completed twice")
		f.messages[j.id].done = true
		f.done++
		f.doneBy[len(f.doneBy)-1]++
	})
}

// changed retries the jobs that wait for a permit, and resumes receiving.
func (w *worker) changed() {
	waiting := w.waiting
	w.waiting = nil
	for _, j := range waiting {
		w.count(j, -1)
		j.inSlot(j.commit)
	}
	w.watch()
	w.receive()
}

// watch mirrors Run: it probes while the breaker is open, and ends an idle trial.
func (w *worker) watch() {
	b := w.b
	if w.probing || b.state != Open && (b.state != Trial || !b.incidentLocked()) {
		return
	}

	w.probing = true
	wait := trialWait
	if b.state == Open {
		wait = b.config.Backoff.Floor + time.Duration(w.f.random.Float64()*float64(b.config.Backoff.Bound(b.probes)))
		wait = max(wait, time.Until(b.retryAt))
		b.probes++
	}

	state := b.state
	w.f.after(int(wait.Milliseconds()), func() {
		w.probing = false
		if state == Open {
			b.recordProbe(Report{Response: Responded})
		} else {
			b.endIdleTrial(w.flow.Credits().InUse())
		}
		w.changed()
	})
}

// scaler models the templates' scale rule: one replica for every perReplica messages, with a
// maximum.
type scaler struct {
	most, perReplica int
	starting         int
	wanted           []int // desired counts within the five-minute scale-in window
}

func (f *fleet) scale() {
	s := &f.scaler
	active := len(f.messages) - f.done
	desired := min(s.most, (active+s.perReplica-1)/s.perReplica)
	s.wanted = append(s.wanted, desired)
	if keep := int(5 * time.Minute / capacity.PollInterval); len(s.wanted) > keep {
		s.wanted = s.wanted[1:]
	}

	has := len(f.replicas) + s.starting
	switch kept := slices.Max(s.wanted); {
	case desired > has:
		more := capacity.NextReplicas(has, desired) - has
		s.starting += more
		f.after(startTime, func() {
			s.starting -= more
			f.start(more)
		})
	case kept < len(f.replicas) && s.starting == 0:
		f.stop(len(f.replicas) - kept)
	}
}

// rate returns the mean completions per second over the last seconds.
func (f *fleet) rate(seconds int) float64 {
	sum := 0
	for _, n := range f.doneBy[len(f.doneBy)-seconds:] {
		sum += n
	}
	return float64(sum) / float64(seconds)
}

// requireNothingLost checks that every message was completed, and none was about to be
// dead-lettered.
func (f *fleet) requireNothingLost() {
	f.tb.Helper()
	require.Empty(f.tb, f.queue)
	require.Equal(f.tb, len(f.messages), f.done)
	for _, m := range f.messages {
		require.True(f.tb, m.done)
		require.Less(f.tb, int(m.deliveries), maxDelivered)
	}
}
