package devenv

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/testenv/traffic"
)

// maxBacklog is the queue length at which sending pauses, so that every round can drain.
const maxBacklog = 2000

// A stream generates the messages of a round.
type stream interface {
	Next() traffic.Message
	Poison() traffic.Message
}

// round is one environment with workers under faults.
type round struct {
	*env
	sys     system
	options tortureOptions
	seed    uint64
	started time.Time
	// bursts is true if a [round.burst] precedes each kill and stop.
	bursts bool
	// request sends an HTTP request in the background.
	request func(traffic.Message)

	streamMu sync.Mutex
	stream   stream // guarded by streamMu once messages are being sent

	mu              sync.Mutex
	endedAhead      int                       // kills and stops while a worker received ahead; guarded by mu
	sent            map[int64]traffic.Message // by sequence number; guarded by mu
	killed, stopped int                       // guarded by mu
	exitErrs        error                     // guarded by mu
}

// run injects faults for a while, drains the queues and checks the history. It stops all workers.
func (r *round) run(ctx context.Context, length time.Duration, sum *tally) (err error) {
	defer func() { err = errors.Join(err, r.Close(), r.provider.close()) }()
	r.started = time.Now()

	// The client keeps trying while the queues drain, also after a Ctrl-C.
	requests, cancel := context.WithCancel(context.WithoutCancel(ctx))
	r.request = func(m traffic.Message) { r.client.Start(requests, m) }
	defer r.client.Wait()
	defer cancel()

	if err := r.load(ctx, length); err != nil {
		return errors.Join(err, r.stop())
	}

	r.sys.printLine("Faults have ended; waiting for the queues to drain.")
	drained := r.drain(r.backlog)
	err = errors.Join(drained, r.stop(), r.exitErrs)
	if drained == nil {
		run, report := r.check(r.sent)
		sum.add(r, run, report)
		err = errors.Join(err, report.Err())
	}
	if err != nil {
		return r.withEvidence(err)
	}

	r.discard()
	return nil
}

// replenish replaces workers that have exited, including the downstream consumer's two.
func (r *round) replenish() error {
	err := r.fleet.replenish(r.options.workers)
	if r.next != nil {
		err = errors.Join(err, r.next.replenish(2))
	}
	return err
}

// load starts the workers, then sends messages, kills workers and injects outages. It waits for its
// goroutines before returning.
func (r *round) load(ctx context.Context, length time.Duration) error {
	if err := r.replenish(); err != nil {
		return err
	}
	if err := r.sendPoison(length); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, length)
	defer cancel()

	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return r.send(ctx) })
	group.Go(func() error { return r.killLoop(ctx) })
	group.Go(func() error { return r.progress(ctx) })
	group.Go(func() error { return r.outage(ctx, length/3) })

	defer r.clearFaults()
	return group.Wait()
}

// sendPoison puts poison at the head of the shop's queue, so that it is being retried throughout the
// outages and restarts. A short round has none: its retries would take longer than the round.
func (r *round) sendPoison(length time.Duration) error {
	if r.work == creates || length < 10*time.Second {
		return nil
	}

	// Ten would count as a downstream outage once the healthy traffic has ended.
	for range 8 {
		if err := r.sendOne(r.stream.Poison()); err != nil {
			return err
		}
	}

	return nil
}

// clearFaults ends all faults.
func (r *round) clearFaults() {
	r.Faults.Clear()
	if r.provider != nil {
		r.provider.Calm()
	}
}

// send sends the stream at its rate, in small bursts.
func (r *round) send(ctx context.Context) error {
	const interval = 50 * time.Millisecond
	due := 0.0
	_, err := poll(ctx, interval, func() (bool, error) {
		counts, err := r.Broker.Counts(r.Queue.Name)
		if err != nil || counts.Active+counts.Locked > maxBacklog || r.client.Pending() > maxPendingRequests {
			return false, err
		}
		for due += float64(r.options.rate) * interval.Seconds(); due >= 1; due-- {
			if err := r.sendNext(); err != nil {
				return false, err
			}
		}
		return false, nil
	})

	return err
}

// sendNext sends the next message of the stream.
func (r *round) sendNext() error {
	r.streamMu.Lock()
	defer r.streamMu.Unlock()
	return r.sendOne(r.stream.Next())
}

func (r *round) sendOne(m traffic.Message) error {
	if m.Before != "" {
		if err := r.Account.Seed(r.Database, r.Container, m.Before); err != nil {
			return err
		}
	}

	if m.Request {
		r.request(m)
		return nil
	}

	kind := servicebus.Symbol("application/json")
	r.mu.Lock()
	defer r.mu.Unlock()

	seq, err := r.Broker.Send(r.Queue.Name, servicebus.Message{
		Properties:            &servicebus.Properties{MessageID: m.ID, ContentType: &kind, Subject: &m.Type},
		ApplicationProperties: servicebus.Map{{Key: traffic.EntityProperty, Value: m.Entity}},
		BodyKind:              servicebus.BodyData, Data: [][]byte{m.Body},
	})
	if err != nil {
		return err
	}

	r.sent[seq] = m
	return nil
}

// killLoop kills or stops random workers and replaces them.
func (r *round) killLoop(ctx context.Context) error {
	rng := rand.New(rand.NewPCG(r.seed, 0xdead))
	for {
		if !sleep(ctx, 500*time.Millisecond+time.Duration(rng.IntN(3000))*time.Millisecond) {
			return nil
		}

		if err := r.prepareEnd(ctx); err != nil {
			return err
		}

		var all []*process
		for _, f := range r.fleets() {
			alive, err := f.alive()
			if err != nil {
				return err
			}
			all = append(all, alive...)
		}

		if len(all) > 0 {
			r.end(all[rng.IntN(len(all))], rng.IntN(3) == 0)
		}
		if err := r.replenish(); err != nil {
			return err
		}
	}
}

// prepareEnd makes workers receive ahead, if the round has bursts, and counts its successes.
func (r *round) prepareEnd(ctx context.Context) error {
	if !r.bursts {
		return nil
	}

	ahead, err := r.burst(ctx)
	if ahead {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.endedAhead++
	}
	return err
}

// outage waits, and then takes down a destination, the payment provider and the store in turn.
func (r *round) outage(ctx context.Context, after time.Duration) error {
	if !sleep(ctx, after) {
		return nil
	}
	r.Faults.Add(
		fault.On(history.Send).Entity(traffic.Deliveries).Times(8).Before(fault.Reject("com.microsoft:server-busy")))
	if r.provider != nil {
		r.provider.SetAway(true)
		sleep(ctx, after/2)
		r.provider.SetAway(false)
	}

	r.Faults.Add(fault.On("cosmosdb.*").Times(int(after / (50 * time.Millisecond))).Before(fault.Reply(503, 0)))

	return nil
}

// sleep returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// end kills a worker, or stops it gracefully within its drain timeout.
func (r *round) end(p *process, gracefully bool) {
	var err error
	ended := &r.killed
	if gracefully {
		err, ended = p.stop(), &r.stopped
	} else {
		p.kill()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	*ended++
	r.exitErrs = errors.Join(r.exitErrs, err)
}

// drain keeps workers running until the backlog is zero. It has its own timeout, so messages sent
// before a Ctrl-C are still checked.
func (r *round) drain(backlog func() (int, error)) error {
	ctx, cancel := context.WithTimeout(context.Background(), drainLimit)
	defer cancel()
	left := 0
	drained, err := poll(ctx, 100*time.Millisecond, func() (done bool, err error) {
		left, err = backlog()
		return left == 0, errors.Join(err, r.replenish())
	})
	if err == nil && !drained {
		return fmt.Errorf("%d messages or requests are still waiting %v after the last fault", left, drainLimit)
	}
	return err
}

// backlog returns the number of messages in queues or outboxes, and of unanswered requests.
func (r *round) backlog() (int, error) {
	c, err := r.Broker.Counts(r.Queue.Name)
	left := c.Active + c.Locked + c.Deferred + c.Scheduled + r.client.Pending()
	if r.next == nil || err != nil || left > 0 {
		return left, err
	}
	for _, id := range r.Stored() {
		if traffic.IsOutbox(id) {
			left++
		}
	}
	c, err = r.Broker.Counts(traffic.Deliveries)
	return left + c.Active + c.Locked + c.Deferred + c.Scheduled, err
}

func (r *round) progressInterval() time.Duration {
	if r.sys.terminal() {
		return time.Second
	}
	return 10 * time.Second
}

// progress prints a status line, more often on a terminal.
func (r *round) progress(ctx context.Context) error {
	_, err := poll(ctx, r.progressInterval(), func() (bool, error) {
		counts, err := r.Broker.Counts(r.Queue.Name)
		r.mu.Lock()
		defer r.mu.Unlock()
		if len(r.sent) == 0 {
			return false, err
		}
		r.sys.printLine(
			"%3.0fs  sent %d, on the queue %d, dead-lettered %d, documents %d, faults %d, "+
				"workers killed %d and stopped %d",
			time.Since(r.started).Seconds(),
			len(r.sent),
			counts.Active+counts.Locked,
			counts.DeadLettered,
			len(r.Stored()),
			r.Faults.Applied(),
			r.killed,
			r.stopped,
		)
		return false, err
	})

	return err
}
