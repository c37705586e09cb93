package worker

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/orderworker/orderworker/worker/internal/supervise"
)

// A leaseGrace is the period after a store outage in which an expired lease does not show that its
// holder is gone, because no holder could renew.
type leaseGrace struct{ until atomic.Pointer[time.Time] }

// extend restarts the period after a failed probe. The outage may last until the next probe, and
// the holder then needs a probe or a renewal of its own.
func (g *leaseGrace) extend(probeInterval, lease time.Duration) {
	g.until.Store(new(time.Now().Add(probeInterval + max(probeInterval, lease))))
}

func (g *leaseGrace) active() bool {
	until := g.until.Load()
	return until != nil && time.Now().Before(*until)
}

// releaseLater repeats the release of l, which may be nil, until the store responds or the worker
// stops. Only this process knows whether the claim's last call was made, and with what result.
func (w *Worker) releaseLater(ctx context.Context, l *lease) {
	if l == nil {
		return
	}

	ctx = context.WithoutCancel(ctx)
	w.pool.Go(func() {
		for !waitFor(w.stop, nil, w.config.Claim.Lease/3) {
			_, err := l.save(ctx)
			if err == nil || !isOutage(err) || supervise.Stuck(err) != nil {
				return
			}
		}
	})
}
