package worker

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/internal/pace"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/internal/drain"
	"github.com/orderworker/orderworker/worker/internal/grace"
	"github.com/orderworker/orderworker/worker/internal/steps"
	"github.com/orderworker/orderworker/worker/internal/supervise"
)

// leaseConfig is what the leases of a pipeline share.
type leaseConfig struct {
	store      Store
	calls      storeCalls
	renewEvery time.Duration
	onceOnly   bool
	grace      leaseGrace
}

// A lease keeps one claim on a message in the store, for one handler run. The transaction, the
// renewal goroutine and the handler's [Once] calls share it.
//
// Every write replaces the whole claim, with its steps, and is conditional on the ETag of the
// previous one. Suppose that replica A freezes until its lease has expired, and replica B takes the
// claim over. A's next write, be it a renewal, a step or the commit, finds B's record and changes
// nothing. Expiry is judged by the store's clock, so the replicas' clocks do not matter.
type lease struct {
	leaseConfig

	message Commit // identifies the message and the attempt
	ledger  *steps.Ledger

	// writing is a semaphore: each write needs the ETag that the previous one returned.
	writing chan struct{}
	// lost is cancelled when a write finds another record in place of the claim.
	lost     context.Context //nolint:containedctx // a signal for context.AfterFunc, not a request scope
	markLost context.CancelFunc
	// stopRenewing belongs to the transaction's goroutine.
	stopRenewing context.CancelFunc

	mu     sync.Mutex
	claim  ClaimRecord
	stored []steps.Step    // as the store has confirmed them
	stuck  <-chan struct{} // open while a store call that ignored its context is running
	cost   cost
}

func newLease(c leaseConfig, message Commit, claim ClaimRecord, history steps.History) *lease {
	l := &lease{
		leaseConfig:  c,
		message:      message.withoutEffects(),
		ledger:       steps.NewLedger(history, c.onceOnly),
		writing:      make(chan struct{}, 1),
		stopRenewing: func() {},
		claim:        claim,
		stored:       history.Steps,
	}
	l.lost, l.markLost = context.WithCancel(context.Background())
	return l
}

// exclusively calls write with the current claim and steps while no other write is in flight.
func (l *lease) exclusively(
	ctx context.Context,
	c Commit,
	write func(context.Context, Commit) (Outcome, error),
) (Outcome, error) {
	select {
	case l.writing <- struct{}{}:
		defer func() { <-l.writing }()
	case <-ctx.Done():
		return Outcome{}, &UnavailableError{Cause: ctx.Err()}
	}

	l.mu.Lock()
	state := l.ledger.State()
	c.Claim = new(l.claim)
	c.Claim.OnceOnly = state.OnceOnly
	c.Steps = exportSteps(state.Steps)
	l.mu.Unlock()

	o, err := write(ctx, c)
	if err == nil && o.Claim != nil {
		l.mu.Lock()
		l.claim.Number = o.Claim.Number
		l.claim.ETag = o.Claim.ETag
		l.stored = state.Steps
		l.mu.Unlock()
	}
	return o, err
}

// complete calls commit with c in place of the claim.
func (l *lease) complete(
	ctx context.Context,
	c Commit,
	commit func(context.Context, Commit) (Outcome, error),
) (Outcome, error) {
	return l.exclusively(ctx, c, func(ctx context.Context, c Commit) (Outcome, error) {
		c.Steps = exportSteps(l.ledger.ToCommit())
		return commit(ctx, c)
	})
}

// save writes the claim and its steps, which also renews it. It does not wait for the pacer.
func (l *lease) save(ctx context.Context) (Outcome, error) { return l.savePaced(pace.Urgent(ctx)) }

// savePaced is save for a write that precedes an external call. It can wait for the pacer, because
// no result is lost while it does.
func (l *lease) savePaced(ctx context.Context) (Outcome, error) {
	o, err := callStore(ctx, l.calls, func(ctx context.Context) (Outcome, error) {
		return l.exclusively(ctx, l.message, l.store.Claim)
	})
	l.grace.note(ctx, err)
	if err == nil && o.Claim == nil {
		l.markLost()
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.cost.add(o.Calls, o.Charge)
	if stuck := supervise.Stuck(err); stuck != nil {
		l.stuck = stuck
	}
	return o, err
}

// saveEventually repeats save in the background until the store responds or d is over. A step
// stays in doubt if d ends first, or if a replica that is not in its [leaseGrace] finds the claim
// first.
func (l *lease) saveEventually(ctx context.Context, d *drain.Drain) {
	d.Retry(ctx, func(ctx context.Context) bool {
		_, err := l.save(ctx)
		if err == nil || !classify(err).outage() || supervise.Stuck(err) != nil {
			return true
		}

		if classify(err).cause == CauseMisconfigured { // it lasts until an operator acts, so retry slowly
			backoff.Sleep(ctx, l.renewEvery)
		}
		return false
	})
}

// unstored returns the names of the steps whose result only this process is known to have.
func (l *lease) unstored() (names []string) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for _, s := range steps.Completed(l.ledger.State().Steps) {
		if !slices.ContainsFunc(l.stored, func(o steps.Step) bool { return o.Name == s.Name && !o.Pending() }) {
			names = append(names, textfmt.Clip(s.Name, maxLabel))
		}
	}
	return names
}

// keepAlive renews the claim until ctx ends, stopRenewing is called or the claim is lost.
func (l *lease) keepAlive(ctx context.Context) {
	l.stopRenewing()
	ctx, l.stopRenewing = context.WithCancel(ctx)

	l.calls.pool.Go(func() {
		for l.lost.Err() == nil && backoff.Sleep(ctx, l.renewEvery) {
			_, _ = l.save(ctx) // if the claim is taken over meanwhile, the next write finds out
		}
	})
}

// An ending is the state of a message when its claim ends without a commit.
type ending struct {
	// committed is true if another attempt has committed the message.
	committed bool
	// deadLettered is true if a duplicate must not take over a claim in doubt.
	deadLettered bool
	// final is true if no retry follows.
	final bool
	// awaiting replaces [ClaimRecord.Awaiting], unless it is empty.
	awaiting Awaiting
}

// end expires the claim, so the next attempt need not wait for the lease. It is released, and then
// counts as no record, if it has nothing to remember or the message is committed elsewhere.
func (l *lease) end(ctx context.Context, how ending) error {
	l.stopRenewing()
	state := l.ledger.Close()

	l.mu.Lock()
	l.claim.Lease = 0
	l.claim.DeadLettered = how.deadLettered && state.InDoubt
	l.claim.Released = how.committed || state.Empty()
	l.claim.Final = how.final
	l.claim.Awaiting = cmp.Or(how.awaiting, l.claim.Awaiting)
	l.mu.Unlock()

	_, err := l.save(ctx)
	return err
}

// outlive keeps the claim until a handler that ignored its context returns, so that no second run
// starts beside it. The transaction must not use the lease afterwards.
func (l *lease) outlive(ctx context.Context, returned <-chan struct{}) {
	ctx = context.WithoutCancel(ctx)
	l.keepAlive(ctx)

	go func() {
		<-returned
		_ = l.end(ctx, ending{}) // on failure the lease runs out
	}()
}

func (l *lease) forHandler() admission.Claim {
	l.mu.Lock()
	defer l.mu.Unlock()
	return admission.Claim{Attempt: l.claim.Number, Previous: l.ledger.State().Previous, Origin: l.claim.Origin}
}

// waiting returns the claim's number and its [ClaimRecord.WaitingSince].
func (l *lease) waiting() (attempt int, since time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.claim.Number, l.claim.WaitingSince
}

// takeUsage returns the cost of the writes since the last call. stuck is nil, or stays open while
// the latest write that ignored its context is still running.
func (l *lease) takeUsage() (spent cost, stuck <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()

	spent = l.cost
	l.cost = cost{}
	return spent, l.stuck
}

const expiredInOutage = "The claim may have expired during a store outage, and its holder may still renew it."

// A leaseGrace applies the grace period after a store outage to store calls and claims.
type leaseGrace struct{ *grace.Period }

// note restarts the period if a store call that was made under ctx has met an outage.
func (g leaseGrace) note(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil && !errors.Is(err, ErrNotFound) && classify(err).outage() {
		g.Extend()
	}
}

// covers reports whether the holder of an expired claim may yet renew it. One that has ended its
// claim has set the lease to zero.
func (g leaseGrace) covers(c *ClaimRecord) bool { return c != nil && c.Lease > 0 && g.Active() }
