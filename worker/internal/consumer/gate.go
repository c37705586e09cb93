package consumer

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/worker/internal/breaker"
	"github.com/orderworker/orderworker/worker/internal/drain"
	"github.com/orderworker/orderworker/worker/internal/flow"
	"github.com/orderworker/orderworker/worker/internal/policy"
	"github.com/orderworker/orderworker/worker/internal/supervise"
	"github.com/orderworker/orderworker/worker/internal/waitlist"
)

// This file implements [Gate] for a delivery. The transaction calls these methods during a pass, so
// that the consumer's limits apply to each of its steps.

var errRoutePaused = errors.New("worker: the route is paused because its failures leave claims in doubt")

// Handler implements [Gate]. It runs step within the rate limit, unless a pause or shutdown forbids
// it.
func (d *delivery) Handler(ctx context.Context, step func()) error {
	if s := d.job.Status(); !s.Claimed && d.c.waiting.Paused(s.Route, d.sequence) {
		return &NotStarted{Cause: policy.CauseHandlerOutage, Err: errRoutePaused}
	}
	if paused := d.c.waiting.StillPaused(d.note); paused != nil && !d.job.Status().Claimed {
		return &NotStarted{Cause: policy.CauseHandlerOutage, Err: paused}
	}
	if err := d.slotForRun(ctx); err != nil {
		return err
	}
	if !d.c.flow.AwaitRateLimit(ctx, d.Cutoff()) {
		return interruption(ctx)
	}

	// In a session, another receiver may have taken over and gone past this message. It cannot have
	// if this delivery holds the message's claim.
	if !d.job.Status().Claimed && !d.lock.keepsOrder(ctx, d.sequence, d.progress()) {
		return cmp.Or(context.Cause(ctx), ErrLockLost)
	}

	if supervise.Closed(d.Cutoff()) {
		return interruption(ctx)
	}

	d.runBegan = d.c.waiting.Now()
	d.endRun = d.c.breaker.Running()
	step()
	d.endRun()
	d.endRun = nil

	d.recordRun()
	return nil
}

// Await implements [Gate].
func (d *delivery) Await(ctx context.Context, ready <-chan struct{}) error {
	d.releaseForWait(ctx)

	select {
	case <-ready:
		return d.acquireSlot(ctx, nil, flow.Resumed)
	case <-ctx.Done():
		return interruption(ctx)
	}
}

// Queue implements [Gate].
func (d *delivery) Queue(ctx context.Context, ready <-chan struct{}) error {
	d.releaseForWait(ctx)

	select {
	case <-ready:
		// A message that is likely to fail may yield its turn, and slotForRun finds it a slot.
		if d.LikelyToFail() {
			return nil
		}
		return d.acquireSlot(ctx, d.Cutoff(), flow.Resumed)
	case <-d.Cutoff():
	case <-ctx.Done():
	}
	return interruption(ctx)
}

// BeforeRun implements [Gate].
func (d *delivery) BeforeRun(ctx context.Context) { d.crashes.running(ctx) }

// NewCaller implements [Gate].
func (d *delivery) NewCaller() *waitlist.Caller { return d.c.waiting.NewCaller(d.note) }

// Drain implements [Gate].
func (d *delivery) Drain() *drain.Drain { return d.c.drain }

// Cutoff implements [Gate]. A run may begin in the first half of the drain. One that needs a claim
// may not begin at all, because cutting it off would leave its calls in doubt, unless returning the
// message is the greater risk.
func (d *delivery) Cutoff() <-chan struct{} {
	if !d.job.Status().NeedsClaim || d.unsafeToReturn() || d.isolated() {
		return d.c.drain.Halfway()
	}
	return d.c.drain.Begun()
}

// Sleep implements [Gate].
func (d *delivery) Sleep(ctx context.Context, wait time.Duration) error {
	d.c.waiting.EndProbe(d.sequence)
	d.resources.LeaveLine()
	d.releaseForWait(ctx)

	if !backoff.SleepUnless(ctx, d.c.stop, wait) {
		return interruption(ctx)
	}
	return d.acquireSlot(ctx, nil, flow.Resumed)
}

// releaseForWait gives up the slot for a wait within a pass, and also the link credit unless many
// messages are parked already.
func (d *delivery) releaseForWait(ctx context.Context) {
	d.releaseSlot()
	d.crashes.suspend(ctx)
	if !d.c.flow.ManyParked() {
		d.resources.Park()
	}
}

// Store implements [Gate].
func (d *delivery) Store(ctx context.Context, step func() breaker.Report) (breaker.AtFault, error) {
	return d.withPermit(ctx, func(breaker.Permit) breaker.Report { return step() })
}

// Rerun implements [Gate].
func (d *delivery) Rerun(ctx context.Context, step func() breaker.Report) (breaker.AtFault, error) {
	return d.withPermit(ctx, func(p breaker.Permit) breaker.Report {
		done := d.c.breaker.RunningWith(p)
		defer done()

		return step()
	})
}

// withPermit runs step once the circuit breaker permits it and the lock will outlast it. It reports
// the step's result to the breaker, and returns the breaker's view of who caused a failure.
func (d *delivery) withPermit(ctx context.Context, step func(breaker.Permit) breaker.Report) (breaker.AtFault, error) {
	// A store call within the handler step, such as for the claim, must not count as a slow run.
	if d.endRun != nil {
		d.endRun()
		defer func() { d.endRun = d.c.breaker.Running() }()
	}

	permit, err := d.permit(ctx)
	if err != nil {
		return breaker.Neither, err
	}

	err = d.acquireSlot(ctx, nil, flow.Resumed)
	if err == nil {
		err = d.ensureLock(ctx)
	}
	if err != nil {
		d.c.breaker.Report(permit, breaker.Report{Response: breaker.NoEvidence})
		return breaker.Neither, err
	}

	atFault := d.c.breaker.Report(permit, step(permit))
	switch {
	case atFault != breaker.Either:
		return atFault, nil
	case d.note.FailedTooLong(): // on a quiet queue, no other message may ever show that writes work
		return breaker.Message, nil
	}

	d.faultUnclear = true
	return breaker.Store, nil // the job must not end as the message's fault
}

// permit waits for the circuit breaker, without a slot. If the message can safely be abandoned, it
// waits no longer than its hold time.
func (d *delivery) permit(ctx context.Context) (breaker.Permit, error) {
	c := d.c
	if p, ok := c.breaker.TryAcquire(d.sequence); ok {
		return p, nil
	}

	d.releaseSlot()
	d.crashes.suspend(ctx)

	// Nothing is received until the outage ends, and the message must not expire meanwhile.
	outlivesOutage := policy.UsableTTL(d.expires, time.Now()) == policy.MaxHold
	mayAbandon := d.twoDeliveriesLeft() && outlivesOutage && !d.job.Status().Claimed

	wait := ctx
	if mayAbandon {
		var cancel context.CancelFunc
		wait, cancel = context.WithDeadline(ctx, d.heldSince.Add(c.config.Policy.HoldLimit(d.message.DeliveryCount)))
		defer cancel()
	}

	p, err := c.breaker.Acquire(wait, c.stop, d.sequence)
	switch {
	case err == nil:
		return p, nil
	case ctx.Err() != nil:
		return p, interruption(ctx)
	case d.job.Status().Claimed:
		// Shutdown has stopped the probes, so the breaker will not close. Only this process knows
		// the results of the claim's calls, so it tries the store anyway.
		return breaker.UncountedPermit(d.sequence), nil
	}
	return p, &NotStarted{Cause: policy.CauseUnavailable, Err: err}
}

// ensureLock makes sure that the lock will outlast a store call, renewing it if necessary. If the
// renewal fails, a lock that covers the call without its grace period is still enough.
func (d *delivery) ensureLock(ctx context.Context) error {
	timeout := d.c.config.StoreTimeout
	switch {
	case d.lock.covers(timeout+supervise.Grace) || d.lock.renew(ctx) || d.lock.covers(timeout):
		return nil
	case ctx.Err() != nil:
		return interruption(ctx)
	}
	return &NotStarted{Cause: policy.CauseLockTooShort}
}

// acquireSlot waits for a slot, unless d has one. The wait ends if stop is closed.
func (d *delivery) acquireSlot(ctx context.Context, stop <-chan struct{}, p flow.Priority) error {
	if err := d.crashes.begin(ctx); err != nil {
		return err
	}

	if !d.resources.AcquireSlot(ctx, stop, p) {
		return interruption(ctx)
	}
	return nil
}

// releaseSlot frees the slot of d, unless a call that ignored its context still occupies it.
func (d *delivery) releaseSlot() {
	if d.job.Status().Hung == nil {
		d.resources.ReleaseSlot()
	}
}

// interruption returns why a wait ended early: ctx, or else shutdown.
func interruption(ctx context.Context) error { return cmp.Or(context.Cause(ctx), ErrStopping) }
