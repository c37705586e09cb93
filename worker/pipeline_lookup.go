package worker

import (
	"context"
	"errors"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/worker/identity"
	"github.com/orderworker/orderworker/worker/reason"
)

// Preview admits a message and compares it with the stored record, without calling the handler or
// writing. If there is no record, the result has neither a Cause nor a Judgement.
func (p *Pipeline) Preview(ctx context.Context, m *azservicebus.ReceivedMessage) Result {
	return p.preview(ctx, m).Result
}

func (p *Pipeline) preview(ctx context.Context, m *azservicebus.ReceivedMessage) *progress {
	r := p.admitVerified(ctx, m)
	if r.decided() {
		return r
	}

	record, err := p.findRecord(ctx, r)
	if errors.Is(err, ErrNotFound) {
		return r
	}

	// Only a commit shows whether an ordinary document is in the way or is the message's target.
	blocked := m.DeadLetterReason != nil && *m.DeadLetterReason == reason.StoredHashMissing
	if err == nil && record.ordinary() && p.sharesPartitions && !blocked {
		return r
	}

	var u *Unsent
	if err == nil {
		r.Outcome = Outcome{Existing: &record}
		r.Commit.Attempt = "" // a preview has written nothing
		p.judge(r)
		u, err = p.toSend(ctx, r)
	}
	if err != nil {
		r.failed(ctx, err)
	}

	r.Unsent = u != nil && !u.Replayed
	return r
}

// Lookup returns a message's key and the record stored under it, even if the body is invalid. The
// error is a [*reason.Refusal] if the message has no key, [ErrNotFound], or a store error.
func (p *Pipeline) Lookup(ctx context.Context, m *azservicebus.ReceivedMessage) (identity.Key, Record, error) {
	key, partition, refusal := p.manifest.admitter().Key(m)
	if refusal != nil {
		return identity.Key{}, Record{}, refusal
	}
	record, err := p.find(ctx, partition, key.DocumentID())
	return key, record, err
}

// find reads an inbox record, within the store timeout.
func (p *Pipeline) find(ctx context.Context, partition, documentID string) (Record, error) {
	return callStore(ctx, p,
		func(ctx context.Context) (Record, error) { return p.store.Find(ctx, partition, documentID) })
}

// lookFirst looks up the inbox record, so that a committed message does not run the handler again.
// It may miss a concurrent commit; the atomic commit is what prevents duplicates.
func (p *Pipeline) lookFirst(ctx context.Context, r *progress) {
	record, err := p.findRecord(ctx, r)

	// A failed read is usually harmless, because the commit collides with an existing record. It
	// cannot collide with one stored under earlier settings, and during an outage it would fail
	// too.
	if err != nil && !errors.Is(err, ErrNotFound) && (isOutage(err) || len(r.earlier) > 0) {
		r.failed(ctx, err)
		return
	}

	if err == nil {
		p.judgeFound(r, record)
	}

	// While a record blocks the message, each retry looks again: a commit that has no separate
	// inbox record would not collide with a claim.
	if !r.decided() {
		r.stage = stageReady
	}
}

// lookAfter looks up the inbox record after a run that committed nothing. A handler may reject a
// repeated message because of its own earlier effects, so a record overrides the run's result.
func (p *Pipeline) lookAfter(ctx context.Context, r *progress) {
	record, err := p.find(ctx, r.Commit.Partition, r.Commit.DocumentID)
	switch {
	case err == nil:
		p.judgeFound(r, record)
	case !errors.Is(err, ErrNotFound):
		r.failed(ctx, err)
	}
}

// judgeFound judges the message by a record from a lookup. An expired claim is left to the claim
// step, and an ordinary document to the commit.
func (p *Pipeline) judgeFound(r *progress, record Record) {
	takeOver := record.Claim != nil && record.Claim.Over && p.claims.Lease > 0
	if takeOver || record.ordinary() {
		return
	}

	r.Outcome = Outcome{Existing: &record}
	p.judge(r)
}
