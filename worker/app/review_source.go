package app

import (
	"context"

	"github.com/orderworker/orderworker/internal/ops/page"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/worker"
)

// pageSource connects the web UI to a review.
func (r *reviewClients) pageSource() (page.Source, error) {
	tracer, err := r.config.tracer(r.store, r.Settings())
	if err != nil {
		return page.Source{}, err
	}

	tracer.Broker = r.broker

	eraser, err := r.eraser()
	if err != nil {
		return page.Source{}, err
	}

	source := page.Source{
		Name:     r.config.program.Name,
		Reviewer: r.Reviewer,
		Tracer:   tracer,
		Eraser:   eraser,
		Explain:  r.config.explain,
		Pace:     review.Pace{Concurrency: r.config.Worker.Concurrency},
		Retry: func(ctx context.Context, sequence int64) error {
			_, err := r.config.deferred().RetryNow(ctx, []int64{sequence})
			return err
		},
	}
	if s := r.Settings(); s.Claims || s.OwnedByOther() { // only that program knows whether it has claims
		source.Claims = new(r.claims())
	}
	if r.sender != nil {
		outboxes := r.outboxes
		outboxes.Relay = r.relayAfresh
		source.Outbox = outboxes
	}

	return source, nil
}

// relayAfresh sends an outbox through a new pipeline. The operator may just have repaired the
// destination, and an open breaker would repeat the old error.
func (r *reviewClients) relayAfresh(ctx context.Context, u worker.Unsent) (worker.Unsent, error) {
	p, err := r.newPipeline()
	if err != nil {
		return u, err
	}

	return p.Relay(ctx, u)
}
