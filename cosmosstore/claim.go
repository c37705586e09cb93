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

	Shape        string    `json:"shape,omitempty"`
	InDoubtSince time.Time `json:"inDoubtSince,omitzero"`
}

func encodeSteps(steps []worker.Step) (members []stepMember) {
	for _, s := range steps {
		members = append(members, stepMember{
			Name:         s.Name,
			Result:       string(s.Result),
			Within:       s.Within,
			Supplied:     s.Supplied,
			Fallback:     s.Fallback,
			Shape:        s.Shape,
			InDoubtSince: s.InDoubtSince.UTC(),
		})
	}
	return members
}

func decodeSteps(members []stepMember) (steps []worker.Step) {
	for _, m := range members {
		step := worker.Step{
			Name:         m.Name,
			Within:       m.Within,
			Supplied:     m.Supplied,
			Fallback:     m.Fallback,
			Shape:        m.Shape,
			InDoubtSince: m.InDoubtSince,
		}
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

// handleExistingClaim handles an inbox record that is a claim. If it is this attempt's claim or a
// released one, the plan is revised to replace it. Any other is in the way, like a committed
// record.
//
// Suppose that a renewal is stored and its response is lost. The commit of the same attempt then
// fails on the old ETag, finds its own attempt ID in the claim, and is written again with the new
// ETag.
func (cc *commitCall) handleExistingClaim(ctx context.Context, r *worker.Record) (*worker.Outcome, error) {
	held := cc.commit.Claim
	own := r.Attempt == cc.commit.Attempt
	writesClaim := cc.state == stateClaimed

	switch {
	case held != nil && r.Claim.ETag == held.ETag: // finding the version being replaced proves nothing
		return nil, nil
	case own && writesClaim && cc.isStored(r):
		return &worker.Outcome{Claim: r.Claim}, nil
	case own && held != nil && (writesClaim || !r.Claim.Released):
		return nil, cc.replaceClaim(ctx, r.Claim.ETag, r.Claim.Number)
	case r.Claim.Released && (held == nil || held.ETag == ""):
		return nil, cc.replaceClaim(ctx, r.Claim.ETag, r.Claim.Number+1)
	}

	return &worker.Outcome{Existing: r}, nil
}

// isStored reports whether r, this attempt's claim, needs no further write. An earlier write may
// hold other steps, or have used up its lease during an outage.
func (cc *commitCall) isStored(r *worker.Record) bool {
	stored, wanted := r.Claim, cc.commit.Claim

	recentlyRenewed := !stored.Over && time.Since(stored.Since) < wanted.Lease/3
	fresh := wanted.Lease == 0 || recentlyRenewed
	sameState := stored.Released == wanted.Released && stored.Lease == wanted.Lease &&
		stored.DeadLettered == wanted.DeadLettered && stored.OnceOnly == wanted.OnceOnly &&
		stored.Awaiting == wanted.Awaiting

	return fresh && sameState && slices.Equal(encodeSteps(r.Steps), encodeSteps(cc.commit.Steps))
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
	return cc.outcomeForRecord(ctx, r)
}
