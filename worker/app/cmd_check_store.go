package app

import (
	"context"

	"github.com/orderworker/orderworker/worker/app/internal/driver"
)

// checkStore checks the store, the manifest and the permissions. It returns nil if the store cannot
// be opened.
func (r *checkReport) checkStore(ctx context.Context) driver.Store {
	c := r.config
	store, err := c.openStore(ctx, noopTelemetry())
	if err != nil {
		r.add(c.program.driver().Explain(c.Values, c.Place.Noun, err))
		return nil
	}

	before := r.faults()
	r.add(store.Check(ctx))
	if r.faults() > before {
		return store // further probes would repeat the same fault
	}

	r.checkManifest(ctx, store)
	r.add(store.CheckFit(ctx))
	return store
}

// add adds the findings and notes of a store.
func (r *checkReport) add(findings []driver.Finding) {
	for _, f := range findings {
		if f.Severity == driver.Note {
			r.Notes = append(r.Notes, f.Text)
		} else {
			r.Findings = append(r.Findings, f)
		}
	}
}
