package worker

import (
	"context"
	"errors"

	"github.com/orderworker/orderworker/worker/internal/consumer"
)

// The race: another delivery may commit the key before or during this one's run. Suppose that
// replica A commits a message and crashes, and replica B receives it. B's create would fail on A's
// record, so a lookup usually only saves a run. A lookup is required in two cases, where no create
// would fail:
//
//   - The record may be at an earlier location: see [locator].
//   - The run commits nothing. B's handler might reject the message because it sees A's effects.

// lookUpBeforeRun looks up the inbox record if the message may be committed, so that it is
// completed without another run. That applies to a redelivery, to the first messages of a session
// that was just accepted, and to every message under [Config.LookFirst].
//
// The lookup may miss a concurrent commit, so it is the atomic create that prevents duplicates. If
// it finds other content, the handler usually runs as on a first delivery, and the create finds the
// conflict: see [transaction.mustRunDespite].
func (t *transaction) lookUpBeforeRun(ctx context.Context, g consumer.Gate) *result {
	first, recheck := t.stage == stageAdmitted, t.recheck
	t.recheck = false

	if first {
		if res := t.awaitMigrationWrites(ctx, g); res != nil {
			return res
		}
	}

	// The dead letter of an [Unclaimed] handler may have a claim from before that declaration.
	mayHaveClaim := t.need.callsNothing && t.retriedByOperator()

	var res *result
	switch {
	case first && (t.alwaysLooksUp() || t.mayRepeat || mayHaveClaim):
		res = t.withStore(ctx, g, t.lookUp)
	case recheck && !t.mayHoldClaim() && !t.stage.prepared():
		res = t.withStore(ctx, g, t.lookForCommit)
	}

	// While a record blocks the message, the stage stays admitted, so each retry looks again. A
	// commit that has no separate inbox record would not collide with a claim.
	if first && res == nil {
		t.lookedUp()
	}
	return res
}

// lookForCommit ends the pass if the message is committed. Any other record is left to the commit,
// because a handler that returns WithoutRecord may reuse a key.
func (t *transaction) lookForCommit(ctx context.Context) *result {
	res := t.lookUp(ctx)
	if res != nil && res.cause != CauseCommitted && !res.outage() {
		return nil
	}
	return res
}

// lookUp judges the message by its inbox record, if it has one.
func (t *transaction) lookUp(ctx context.Context) *result {
	from := t.location()
	wasEarlier := t.locator.isEarlier(from)
	if wasEarlier {
		t.relocate(t.locator.home)
	}

	found, err := t.locator.find(ctx, &t.incomingMessage)
	record, earlier := found.record, found.earlier
	if earlier != nil { // only after a manifest migration
		if record.Claim != nil { // so that it leaves the earlier location if the claim is released
			t.need.continueClaim()
		}
		if record.Claim != nil && t.locator.forbidsRunAt(*earlier) {
			res := newClaimMove(&t.incomingMessage, earlier.location, record, &t.cost).run(ctx)
			if res != nil && !committedDuringMove(res, record) {
				return res
			}
			return t.lookUp(ctx)
		}
		t.relocate(earlier.location)
	}

	// A failed read is usually harmless, because the commit collides with an existing record. It
	// cannot collide with one stored under earlier settings, and during an outage it would fail
	// too.
	switch {
	case err == nil:
		res := t.judgeFound(record)
		if res != nil && (earlier != nil || !t.mustRunDespite(record, res.judgement)) {
			return res
		}
	case !errors.Is(err, ErrNotFound) && (classify(err).outage() || t.locator.mayMissRecord()):
		if wasEarlier { // the next pass may not look again, and would begin a second claim
			t.relocate(from)
		}
		return storeFailed(ctx, err, t.runs)
	}
	return nil
}

// committedDuringMove reports whether other content was committed in place of a claim while it was
// moved. That may be another message, which only a new lookup can tell.
func committedDuringMove(res *result, claim Record) bool {
	existing := res.outcome.Existing
	return res.judgement == Conflict && existing.Claim == nil && existing.DocumentID == claim.DocumentID
}

// mustRunDespite reports whether the handler must run although a lookup has found another message's
// record under the key. The handler may return [Effects.WithoutRecord], which compares no keys, and
// any other commit collides with the record. Without this rule, a lookup that only some deliveries
// make would change the outcome.
//
// So a message that would return WithoutRecord is compared with a stored record only in these
// cases:
//
//   - With any record, under claims or at an earlier location.
//   - With a record that lacks [Record.ReusableKey], if [transaction.alwaysLooksUp].
//   - With such a record of equal content and routed type, whenever the message is looked up: on a
//     redelivery, in a session, or soon after separate inbox records were turned on.
func (t *transaction) mustRunDespite(record Record, j Judgement) bool {
	switch {
	case record.Claim != nil, j != Duplicate && j != Conflict:
		return false
	case record.ReusableKey:
		return true
	}
	return j == Conflict && !t.alwaysLooksUp()
}

// alwaysLooksUp reports whether even the message's first delivery is looked up: under
// [Config.LookFirst], during the overlap of a manifest migration, or if another source may have
// moved this source's embedded records.
func (t *transaction) alwaysLooksUp() bool {
	return t.pipeline.config.LookFirst || t.locator.mayMissRecord()
}

// lookUpAfterRun looks up the inbox record after a run that committed nothing. A handler may reject
// a repeated message because of its own earlier effects, so a record overrides the run's result.
func (t *transaction) lookUpAfterRun(ctx context.Context, res *result) *result {
	record, err := t.find(ctx)
	switch {
	case err == nil:
		// A record of other content is not this message's late write. It can explain the run's
		// result only if the run has read documents.
		found := t.judgeFound(record)
		mayHaveRead := t.run == nil || t.run.observed().stateful
		if found != nil && (found.judgement != Conflict || mayHaveRead) {
			return found
		}
	case !errors.Is(err, ErrNotFound):
		return storeFailed(ctx, err, t.runs)
	}
	return res
}

// judgeFound judges the message by a record from a lookup. It returns nil for an expired claim,
// which [transaction.claim] takes over, and for a document that is no inbox record, which is left
// to the create.
func (t *transaction) judgeFound(record Record) *result {
	takeOver := record.Claim != nil && record.Claim.Over && t.need.needed()
	if takeOver || record.ordinary() {
		return nil
	}
	return t.judge(Outcome{Existing: &record})
}

// recheckEarlierLocation judges the record at an earlier location before a claim, or moves the
// message back to its current location if the record is gone. Copies see a released claim as absent
// and commit under the current settings, so a claim is never begun at an earlier location: an
// existing one is only taken over.
func (t *transaction) recheckEarlierLocation(ctx context.Context) *result {
	for t.locator.isEarlier(t.location()) {
		record, err := t.find(ctx)
		switch {
		case err == nil && !record.ordinary():
			return t.judge(Outcome{Existing: &record})
		case err != nil && !errors.Is(err, ErrNotFound):
			return storeFailed(ctx, err, t.runs)
		}

		if res := t.lookUp(ctx); res != nil {
			return res
		}
	}
	return nil
}

// readReplay returns the result of a duplicate with its outbox, or the failure to read that. The
// relay does not replay a reply, so the duplicate must not be completed without it.
func (t *transaction) readReplay(ctx context.Context, g consumer.Gate, res *result) *result {
	duplicate := res.cause == CauseCommitted && res.judgement == Duplicate
	if !duplicate || !res.outcome.Existing.Outbox {
		return res
	}

	replayed := new(*res)
	return t.unlessOverridden(ctx, g, replayed, func(ctx context.Context, unchanged *result) *result {
		var err error
		replayed.replay, err = t.pipeline.outboxes.toSend(ctx, &t.commit, t.message.ReplyTo, res)
		if err != nil {
			return storeFailed(ctx, err, t.runs)
		}
		return unchanged
	})
}
