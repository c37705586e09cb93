package worker

import (
	"context"
	"slices"
	"sync"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/internal/supervise"
)

// A lease is one claim on a message, for one handler run. The delivery, the renewal goroutine and
// the handler's [Once] calls share it.
type lease struct {
	pipeline *Pipeline
	message  Commit // identifies the message and the attempt

	// writing is a semaphore: each write needs the ETag that the previous one returned.
	writing chan struct{}
	// lost is cancelled when a write finds another record in place of the claim.
	lost     context.Context //nolint:containedctx // a signal for context.AfterFunc, not a request scope
	markLost context.CancelFunc
	// stopRenewing belongs to the delivery's goroutine.
	stopRenewing context.CancelFunc

	mu       sync.Mutex
	claim    ClaimRecord
	history  claimHistory
	started  map[string]bool // steps that this run has called and that may have taken effect
	reached  map[string]bool // steps whose result this run has received
	usesOnce bool            // the run's steps are its only external effects
	acted    bool            // this run may have had an external effect
	stuck    <-chan struct{} // open while a store call that ignored its context is running
	cost     cost
}

// claimHistory is the state that a claim inherits from earlier attempts.
type claimHistory struct {
	steps []Step
	// inDoubt is true if an earlier attempt may have had an effect that is not recorded.
	inDoubt bool
	// supplied names the steps whose results an operator or a reconciler has just provided.
	supplied []string
}

func (p *Pipeline) newLease(message Commit, claim ClaimRecord, history claimHistory) *lease {
	l := &lease{
		pipeline:     p,
		message:      message.withoutEffects(),
		writing:      make(chan struct{}, 1),
		stopRenewing: func() {},
		claim:        claim,
		history:      history,
		started:      map[string]bool{},
		reached:      map[string]bool{},
		usesOnce:     p.claims.OnceOnly,
	}
	l.history.steps = slices.Clone(history.steps)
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
	c.Claim = new(l.claim)
	c.Claim.OnceOnly = l.pipeline.claims.OnceOnly && !l.acted && !l.history.inDoubt
	c.Steps = slices.Clone(l.history.steps)
	l.mu.Unlock()

	o, err := write(ctx, c)
	if err == nil && o.Claim != nil {
		l.mu.Lock()
		l.claim.Number = o.Claim.Number
		l.claim.ETag = o.Claim.ETag
		l.mu.Unlock()
	}
	return o, err
}

// save writes the claim and its steps, which also renews it.
func (l *lease) save(ctx context.Context) (Outcome, error) {
	o, err := callStore(ctx, l.pipeline, func(ctx context.Context) (Outcome, error) {
		return l.exclusively(ctx, l.message, l.pipeline.store.Claim)
	})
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

// complete commits c in place of the claim.
func (l *lease) complete(ctx context.Context, c Commit) (Outcome, error) {
	return l.exclusively(ctx, c, l.pipeline.store.Commit)
}

// keepAlive renews the claim until ctx ends, stopRenewing is called or the claim is lost.
func (l *lease) keepAlive(ctx context.Context) {
	l.stopRenewing()
	ctx, l.stopRenewing = context.WithCancel(ctx)

	l.pipeline.pool.Go(func() {
		for l.lost.Err() == nil && backoff.Sleep(ctx, l.pipeline.claims.Lease/3) {
			_, _ = l.save(ctx) // if the claim is taken over meanwhile, the next write finds out
		}
	})
}

// An ending is the state of a message when its claim ends without a commit.
type ending int

const (
	endRetry ending = iota
	endCommitted
	endDeadLettered
)

func (r *progress) ending() ending {
	// A handler that rejects the message has made no call, so a duplicate can get the same answer.
	declined := r.Cause == CauseRejected && r.run != nil && r.run.err != nil && !isInDoubt(r.run.err)

	switch {
	case r.Committed():
		return endCommitted
	case r.deadLettered && !declined:
		return endDeadLettered
	}
	return endRetry
}

// end expires the claim, so the next attempt need not wait for the lease. It is released, and then
// counts as no record, if it has nothing to remember or the message is committed elsewhere.
func (l *lease) end(ctx context.Context, how ending) error {
	l.stopRenewing()
	inDoubt := l.inDoubt()

	l.mu.Lock()
	l.claim.Lease = 0
	l.claim.DeadLettered = how == endDeadLettered && inDoubt
	l.claim.Released = how == endCommitted || !l.acted && !l.history.inDoubt && len(l.history.steps) == 0
	l.mu.Unlock()

	_, err := l.save(ctx)
	return err
}

// outlive keeps the claim until a handler that ignored its context returns, so that no second run
// starts beside it. The delivery must not use the lease afterwards.
func (l *lease) outlive(ctx context.Context, returned <-chan struct{}) {
	ctx = context.WithoutCancel(ctx)
	l.keepAlive(ctx)

	go func() {
		<-returned
		_ = l.end(ctx, endRetry) // on failure the lease runs out
	}()
}

func (l *lease) forHandler() admission.Claim {
	l.mu.Lock()
	defer l.mu.Unlock()
	return admission.Claim{Attempt: l.claim.Number, Previous: l.history.inDoubt}
}

// markActed records that the run may have had an external effect. If the handler declared that
// itself and no step accounts for it, an unnamed step keeps the claim in doubt.
func (l *lease) markActed(declared bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.usesOnce && !declared {
		return
	}

	l.acted = true
	if declared && replayable(l.history.steps) {
		l.history.steps = append(l.history.steps, Step{})
	}
}

func (l *lease) steps() []Step {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.history.steps)
}

// clearDoubt adopts the history that a reconciler has established.
func (l *lease) clearDoubt(history claimHistory) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.history = history
}

// replayable reports whether the handler uses Once and no external call is in doubt.
func (l *lease) replayable() bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	if len(l.history.steps) > 0 {
		return replayable(l.history.steps)
	}
	return l.usesOnce && !l.acted && !l.history.inDoubt // a failed step leaves no entry
}

// stepsCompleted reports whether the claim has steps and each has a result.
func (l *lease) stepsCompleted() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return replayable(l.history.steps)
}

// inDoubt reports whether another run could repeat an external effect.
func (l *lease) inDoubt() bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	if len(l.history.steps) > 0 {
		return !replayable(l.history.steps)
	}
	return l.acted || l.history.inDoubt
}

// account moves the lease's store usage to r.
func (l *lease) account(r *progress) {
	l.mu.Lock()
	defer l.mu.Unlock()

	r.spend(l.cost)
	l.cost = cost{}
	if l.stuck != nil && !r.running() {
		r.stuck = l.stuck
	}
}
