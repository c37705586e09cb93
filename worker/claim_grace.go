package worker

import (
	"context"
	"errors"

	"github.com/orderworker/orderworker/worker/internal/grace"
)

const lapsedInOutage = "The claim may have expired during a store outage, and its holder may still renew it."

// graceOwner lets package app give a worker and a committer one grace period.
type graceOwner = grace.Owner

// A leaseGrace applies the grace period after a store outage to store calls and claims.
type leaseGrace struct{ *grace.Period }

// note restarts the period if a store call that was made under ctx has met an outage.
func (g leaseGrace) note(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil && !errors.Is(err, ErrNotFound) && classify(err).outage() {
		g.Extend()
	}
}

// covers reports whether a claim's lease has lapsed while its holder may still renew it.
func (g leaseGrace) covers(c *ClaimRecord) bool { return c != nil && c.Lease > 0 && g.Active() }
