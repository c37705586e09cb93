package worker

import (
	"context"
	"errors"

	"github.com/orderworker/orderworker/worker/internal/consumer"
)

// The race: another delivery may commit the key before or during this one's run. The commit would
// collide with its record, so a lookup usually only spares a run. It is required where nothing
// collides: if the record may be at an earlier location, or if the run commits nothing.

// lookUpBeforeRun looks up the inbox record if the message may be committed, so that the handler
// does not run again. It may miss a concurrent commit; the atomic commit is what prevents
// duplicates.
func (t *transaction) lookUpBeforeRun(ctx context.Context, g consumer.Gate) *result {
	first, recheck := t.stage == stageAdmitted, t.recheck
	t.recheck = false

	if first {
		if res := t.awaitMigrationWrites(ctx, g); res != nil {
			return res
		}
	}

	// While a record blocks the message, each retry looks again: a commit that has no separate
	// inbox record would not collide with a claim.
	var res *result
	switch {
	case first && (t.alwaysLooksUp() || t.mayRepeat || t.need.callsNothing && t.retriedByOperator()):
		res = t.withStore(ctx, g, t.lookUp)
	case recheck && !t.mustHold() && !t.stage.prepared():
		res = t.withStore(ctx, g, t.lookForCommit)
	}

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
	away := t.locator.isEarlier(from)
	if away {
		t.relocate(t.locator.home)
	}

	found, err := t.locator.find(ctx, &t.arrival)
	record, earlier := found.record, found.earlier
	if earlier != nil {
		if record.Claim != nil { // only a claimed message returns home if the claim is released
			t.need.inherit()
		}
		if record.Claim != nil && t.locator.forbidsRunAt(*earlier) {
			res := newClaimMove(&t.arrival, earlier.location, record, &t.cost).run(ctx)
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
		if res := t.judgeFound(record); res != nil && (earlier != nil || !t.mustRunDespite(record, res.judgement)) {
			return res
		}
	case !errors.Is(err, ErrNotFound) && (classify(err).outage() || t.locator.mayMissRecord()):
		if away { // the next pass may not look again, and would begin a second claim at home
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

// mustRunDespite reports whether another message's record must not decide before the handler runs.
// The handler may return WithoutRecord, which compares no keys; any other commit collides with the
// record. A lookup that only some deliveries make would otherwise change the outcome.
func (t *transaction) mustRunDespite(record Record, j Judgement) bool {
	switch {
	case record.Claim != nil, j != Duplicate && j != Conflict:
		return false
	case record.ReusableKey:
		return true
	}
	return j == Conflict && !t.alwaysLooksUp()
}

// alwaysLooksUp reports whether even the message's first delivery is looked up.
func (t *transaction) alwaysLooksUp() bool {
	return t.pipeline.config.LookFirst || t.locator.mayMissRecord()
}

// lookUpAfterRun looks up the inbox record after a run that committed nothing. A handler may reject
// a repeated message because of its own earlier effects, so a record overrides the run's result.
func (t *transaction) lookUpAfterRun(ctx context.Context, res *result) *result {
	record, err := t.find(ctx)
	switch {
	case err == nil:
		// Other content is neither this message's late write nor, without reads, the run's reason.
		found := t.judgeFound(record)
		if found != nil && (found.judgement != Conflict || t.run == nil || t.run.observed().stateful) {
			return found
		}
	case !errors.Is(err, ErrNotFound):
		return storeFailed(ctx, err, t.runs)
	}
	return res
}

// judgeFound judges the message by a record from a lookup. An expired claim is left to the claim
// step, and an ordinary document to the commit.
func (t *transaction) judgeFound(record Record) *result {
	takeOver := record.Claim != nil && record.Claim.Over && t.need.needed()
	if takeOver || record.ordinary() {
		return nil
	}
	return t.judge(Outcome{Existing: &record})
}

// recheckEarlierLocation judges the record at an earlier location before a claim, or returns home
// if it is gone. Copies see a released claim as absent and commit under the current settings, so a
// claim is never begun there: an existing one is only taken over.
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
	if res.cause != CauseCommitted || res.judgement != Duplicate || !res.outcome.Existing.Outbox {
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
