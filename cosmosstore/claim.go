package cosmosstore

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
)

// memberClaim is the inbox record member that holds the lease.
const memberClaim = "claim"

// leaseMargin is the grace period after a lease. _ts and Date have one-second resolution and come
// from different machines.
const leaseMargin = 5 * time.Second

// claimMember is a stored claim. Its lease starts at the document's _ts.
type claimMember struct {
	Number       int             `json:"number"`
	LeaseSeconds int64           `json:"leaseSeconds"`
	Released     bool            `json:"released,omitempty"`
	DeadLettered bool            `json:"deadLettered,omitempty"`
	Awaiting     worker.Awaiting `json:"awaiting,omitempty"`
	WaitingSince time.Time       `json:"waitingSince,omitzero"`
	OnceOnly     bool            `json:"onceOnly,omitempty"`
	Steps        []stepMember    `json:"steps,omitempty"`
	Origin       originMember    `json:"origin,omitzero"`
}

// originMember is an [admission.Origin].
type originMember struct {
	DocumentID string `json:"id"`
	Partition  string `json:"partition"`
}

// stepMember is a [worker.Step]. The result is JSON in a string, so the service cannot round it.
type stepMember struct {
	Name     string `json:"name"`
	Result   string `json:"result,omitempty"`
	Within   string `json:"within,omitempty"`
	Supplied bool   `json:"supplied,omitempty"`
	Fallback bool   `json:"fallback,omitempty"`
}

func encodeSteps(steps []worker.Step) (members []stepMember) {
	for _, s := range steps {
		members = append(members, stepMember{
			Name:     s.Name,
			Result:   string(s.Result),
			Within:   s.Within,
			Supplied: s.Supplied,
			Fallback: s.Fallback,
		})
	}
	return members
}

func decodeSteps(members []stepMember) (steps []worker.Step) {
	for _, m := range members {
		step := worker.Step{Name: m.Name, Within: m.Within, Supplied: m.Supplied, Fallback: m.Fallback}
		if m.Result != "" {
			step.Result = []byte(m.Result)
		}
		steps = append(steps, step)
	}
	return steps
}

// Claim implements [worker.Store] with one create or replace.
func (s *Store) Claim(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	return s.execute(ctx, &commitCall{commit: c, state: stateClaimed})
}

// claim decodes a claim. Expiry uses only the service's clock; if now is unknown, only a zero lease
// has expired.
func (d document) claim(request map[string]json.RawMessage, now time.Time) *worker.ClaimRecord {
	m := valueOf[claimMember](request[memberClaim])
	c := &worker.ClaimRecord{
		Number:       m.Number,
		Lease:        time.Duration(m.LeaseSeconds) * time.Second,
		Released:     m.Released,
		DeadLettered: m.DeadLettered,
		Awaiting:     m.Awaiting,
		WaitingSince: m.WaitingSince,
		OnceOnly:     m.OnceOnly,
		Origin:       admission.Origin(m.Origin),
		ETag:         d.etag(),
		Since:        d.modifiedAt(),
	}

	c.Over = c.Lease <= 0 || now.Sub(c.Since) > c.Lease+leaseMargin
	return c
}

// isStored reports whether r, this attempt's claim, needs no further write. An earlier write may
// hold other steps, or have used up its lease during an outage.
func (cc *commitCall) isStored(r *worker.Record) bool {
	c := cc.commit.Claim
	fresh := c.Lease == 0 || !r.Claim.Over && time.Since(r.Claim.Since) < c.Lease/3
	return fresh && r.Claim.Released == c.Released && r.Claim.Lease == c.Lease &&
		r.Claim.DeadLettered == c.DeadLettered && r.Claim.OnceOnly == c.OnceOnly && r.Claim.Awaiting == c.Awaiting &&
		slices.Equal(encodeSteps(r.Steps), encodeSteps(cc.commit.Steps))
}

// replaceClaim revises the plan to replace this version of the record, or to create it if etag is
// empty.
func (cc *commitCall) replaceClaim(ctx context.Context, etag string, number int) error {
	var claim worker.ClaimRecord
	if cc.commit.Claim != nil {
		claim = *cc.commit.Claim
	}
	claim.ETag = etag
	claim.Number = number
	cc.commit.Claim = &claim
	return cc.makePlan(ctx)
}

// handleLostClaim handles a write that failed on the claim's ETag.
func (cc *commitCall) handleLostClaim(ctx context.Context) (*worker.Outcome, error) {
	r, err := cc.lookup().record(ctx, []string{inboxRecordID(cc.commit.DocumentID)})
	switch {
	case err != nil:
		return nil, err
	case r == nil: // the claim was deleted
		return nil, cc.replaceClaim(ctx, "", cc.commit.Claim.Number)
	}
	return cc.handleExisting(ctx, r)
}
