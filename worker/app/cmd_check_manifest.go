package app

import (
	"context"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/manifest"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app/internal/driver"
)

// checkManifest compares the settings with the manifest, and with those of the store's other
// sources.
func (r *checkReport) checkManifest(ctx context.Context, store driver.Store) {
	c := r.config
	var log manifest.Log
	err := worker.CheckManifest(ctx, c.workerConfig(noopTelemetry()), store)
	if err == nil {
		log, err = manifest.Read(ctx, store, nil)
	}
	if err != nil {
		r.add(c.program.driver().Explain(c.Values, "manifest", err))
		return
	}

	next, history := log.Propose(c.Broker.Queue, c.Broker.Host(),
		manifest.IdentityOf(c.program.Name, c.Worker.Admission))
	next.InboxRecords = store.InboxRecords()
	next.Changes = c.program.Changes

	r.unrecorded = len(history) == 0
	if r.unrecorded {
		r.addFinding(driver.Warning, "manifest",
			"The worker creates one when it first starts. If it has run before, correct "+
				c.Place.Variables+", or it will apply repeated messages again.",
			"%s has no consumer manifest for %s", c.Place.Name, c.Broker.Queue)
	}

	if e, ok := log.Exposure(next); ok {
		r.addFinding(driver.Warning, "inbox records", e.Fix(), "%s", e)
	}
	if s, ok := log.Sharing(next); ok {
		r.addFinding(driver.Warning, "consumer", s.Fix(), "%s", s)
	}
}

// deadLetterSample is the number of dead letters that are searched for another container's name.
const deadLetterSample = 20

// checkLocation compares the container with the one that the queue's dead letters name.
func (r *checkReport) checkLocation(ctx context.Context, location string) {
	letters, err := r.config.peekAt(ctx, deadLetterSample, azservicebus.SubQueueDeadLetter)
	if err != nil {
		r.addNote("The dead-letter queue cannot be peeked, so its messages were not compared with the %s.",
			r.config.Place.Noun)
		return
	}

	// With a manifest, the container has been used before, and the dead letters may predate a move.
	severity := driver.Warning
	if r.unrecorded {
		severity = driver.Fault
	}

	for _, m := range letters {
		if other := queue.LocationOf(m.ApplicationProperties); other != "" && other != location {
			r.addFinding(severity, r.config.Place.Noun,
				"Correct "+r.config.Place.Variables+", or repeated messages are applied "+
					`again. If the move is intended, record it with "manifest migrate" and `+
					`resolve those dead letters. If the data itself was moved, review them with --moved-from.`,
				"dead letters were processed against the %s %+q, but the settings name %q",
				r.config.Place.Noun, textfmt.Clip(other, 300), location)
			return
		}
	}
}
