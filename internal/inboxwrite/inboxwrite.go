// Package inboxwrite decides when a conditional write of an inbox row is repeated, and over which
// version. It does no I/O of its own, so that pgstore and its simulation run the same code.
package inboxwrite

import (
	"context"
	"errors"
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/worker"
)

const (
	// maxWrites bounds the writes of one call. The worker repeats a call that fails.
	maxWrites = 5
	// maxLostWrites bounds those among them that get no response.
	maxLostWrites = 2
)

var (
	// ErrKeyTaken means that the row has another version than the one to replace.
	ErrKeyTaken = errors.New("pgstore: the key has an inbox record")
	// ErrKeyChanged means that the row never stayed the same from a write to the next lookup.
	ErrKeyChanged = errors.New("pgstore: the inbox record kept changing")
)

var lostWriteBackoff = backoff.Policy{Base: 50 * time.Millisecond, Max: time.Second}

// A Kind says what a write stores.
type Kind int

// The kinds.
const (
	Claim Kind = iota
	// Commit is a whole transaction.
	Commit
	// OpenCommit ends a handler's open transaction, so it cannot be repeated without a response.
	OpenCommit
)

// Replace calls write until it succeeds or a record is in the way. write gets the claim of c, with
// the version to replace and the number to continue, and returns [ErrKeyTaken] if another is stored.
// find returns the record with an id, even if it is a released claim, or nil.
func Replace(
	ctx context.Context,
	kind Kind,
	c worker.Commit,
	find func(ctx context.Context, id string) (*worker.Record, error),
	write func(worker.ClaimRecord) error,
) (o worker.Outcome, err error) {
	var claim worker.ClaimRecord
	if c.Claim != nil {
		claim = *c.Claim
	}

	lost := 0
	defer func() {
		o.Unanswered = err != nil && lost > 0
		o.Created = err == nil && o.Existing == nil && kind != Claim
	}()

	for range maxWrites {
		o.Calls++
		err := write(claim)

		if e, ok := errors.AsType[*worker.UnavailableError](err); ok && e.Ambiguous {
			lost++
			if kind == OpenCommit { // only a committed record shows how it has ended
				o.Calls++
				if r, err := find(ctx, c.DocumentID); err == nil && r != nil && r.Claim == nil {
					o.Existing = r
					return o, nil
				}
			} else if lost < maxLostWrites && backoff.Sleep(ctx, lostWriteBackoff.Wait(lost)) {
				continue
			}
		}
		if !errors.Is(err, ErrKeyTaken) {
			return o, err
		}

		o.Calls++
		r, err := find(ctx, c.DocumentID)
		switch {
		case err != nil:
			return o, err
		case r == nil: // it has just expired
		case r.Claim != nil && r.Attempt == c.Attempt && c.Claim != nil && (kind == Claim || !r.Claim.Released):
			claim.ETag = r.Claim.ETag // an earlier write of this attempt has had no response
			claim.Number = r.Claim.Number
		case r.Claim != nil && r.Claim.Released && (c.Claim == nil || c.Claim.ETag == ""):
			claim.ETag = r.Claim.ETag
			claim.Number = r.Claim.Number + 1
		default:
			o.Existing = r
			return o, nil
		}
	}

	return o, &worker.UncertainError{Cause: ErrKeyChanged}
}
