package txmodel_test

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

// A store is one process's client of the database. It decides as pgstore does.
type store struct {
	db *database
	*network

	// readsForUpdate is true if handlers lock the rows that they read.
	readsForUpdate bool
	// report receives the engine's breaches of [worker.Tx].
	report func(kind, format string, args ...any)
}

var (
	_ worker.TxStore       = (*store)(nil)
	_ worker.Outbox        = (*store)(nil)
	_ worker.ManifestStore = (*store)(nil)
)

func newStore(db *database, w *weather, report func(kind, format string, args ...any)) *store {
	return &store{db: db, network: &network{weather: w, claims: map[string]int{}}, report: report}
}

func remaining(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return time.Until(deadline)
	}
	return time.Minute
}

func isAmbiguous(err error) bool {
	e, ok := errors.AsType[*worker.UnavailableError](err)
	return ok && e.Ambiguous
}

func (s *store) Commit(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	return s.commit(ctx, c, c.DocumentID, nil)
}

func (s *store) commit(ctx context.Context, c worker.Commit, partition string, queued []entry) (worker.Outcome, error) {
	if len(c.Documents)+len(c.Changes) > 0 {
		return worker.Outcome{}, &worker.UnstorableError{Reason: reason.InvalidEffects, Detail: "There are no documents."}
	}

	o, err := s.replace(ctx, c, false, func(replaced worker.ClaimRecord) batch {
		return batch{partition: partition, row: inboxRow{commit: c}, replaces: replaced.ETag, queued: queued}
	})
	o.Created = err == nil && o.Existing == nil
	return o, err
}

func (s *store) Claim(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	defer s.claiming(c.DocumentID)()

	var claim worker.ClaimRecord
	o, err := s.replace(ctx, c, true, func(next worker.ClaimRecord) batch {
		claim = next
		claim.ETag = rand.Text()
		return batch{partition: c.DocumentID, row: inboxRow{commit: c, claim: new(claim)}, replaces: next.ETag}
	})

	if err == nil && o.Existing == nil {
		o.Claim = &claim
	}
	return o, err
}

// replace sends batches until one is committed or a record is in the way.
func (s *store) replace(
	ctx context.Context,
	c worker.Commit,
	claiming bool,
	next func(worker.ClaimRecord) batch,
) (o worker.Outcome, err error) {
	var claim worker.ClaimRecord
	if c.Claim != nil {
		claim = *c.Claim
	}

	lost := 0
	defer func() { o.Unanswered = err != nil && lost > 0 }()

	for range 5 {
		o.Calls++
		err := s.sendAlone(ctx, next(claim))
		if isAmbiguous(err) {
			lost++
			if lost < 2 {
				continue
			}
		}
		if !errors.Is(err, errKeyTaken) {
			return o, err
		}

		r, err := s.find(ctx, c.DocumentID)
		switch {
		case err != nil:
			return o, err
		case r.Claim != nil && r.Attempt == c.Attempt && c.Claim != nil && (claiming || !r.Claim.Released):
			claim.ETag = r.Claim.ETag
			claim.Number = r.Claim.Number
		case r.Claim != nil && r.Claim.Released && (c.Claim == nil || c.Claim.ETag == ""):
			claim.ETag = r.Claim.ETag
			claim.Number = r.Claim.Number + 1
		default:
			o.Existing = r
			return o, nil
		}
	}

	return o, &worker.UncertainError{Cause: errKeyTaken}
}

// sendAlone sends a batch that is a whole transaction.
func (s *store) sendAlone(ctx context.Context, b batch) error {
	if err := s.connect(ctx); err != nil {
		return err
	}

	timeout := remaining(ctx) / 3
	return s.deliver(b, true, func() error { return s.db.begin(nil).commit(b, timeout) })
}

func (s *store) find(ctx context.Context, id string) (*worker.Record, error) {
	if err := s.connect(ctx); err != nil {
		return nil, err
	}
	return s.db.find(id), nil
}

func (s *store) Find(ctx context.Context, _, id string) (worker.Record, error) {
	r, err := s.find(ctx, id)
	switch {
	case err != nil:
		return worker.Record{}, err
	case r == nil, r.Claim != nil && r.Claim.Released:
		return worker.Record{}, worker.ErrNotFound
	}
	return *r, nil
}

func (s *store) Read(_ context.Context, _, id string) (worker.State, error) {
	s.report("document read", "%s", id)
	return worker.State{}, worker.ErrNotFound
}

func (s *store) Ready(ctx context.Context) error { return s.connect(ctx) }
func (s *store) Validate(worker.Config) error    { return nil }
func (s *store) Location() string                { return "txmodel" }
func (s *store) InboxRecords() bool              { return true }

func (s *store) ReadManifest(ctx context.Context, n int) ([]byte, error) {
	if err := s.connect(ctx); err != nil {
		return nil, err
	}

	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	return s.db.manifest[n], nil
}

func (s *store) CreateManifest(ctx context.Context, n int, entry []byte) error {
	if err := s.connect(ctx); err != nil {
		return err
	}

	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	if s.db.manifest[n] == nil {
		s.db.manifest[n] = entry
	}
	return nil
}

func (s *store) Pending(ctx context.Context, _, id string) (worker.Unsent, error) {
	if err := s.connect(ctx); err != nil {
		return worker.Unsent{}, err
	}
	return s.db.outboxes.Pending(ctx, "", id)
}

func (s *store) Overdue(
	ctx context.Context,
	idle time.Duration,
	limit int,
	wanted func(worker.Unsent) bool,
) ([]worker.Unsent, error) {
	if err := s.connect(ctx); err != nil {
		return nil, err
	}
	return s.db.outboxes.Overdue(ctx, idle, limit, wanted)
}

func (s *store) TakeUp(ctx context.Context, u worker.Unsent) (worker.Unsent, error) {
	if err := s.connect(ctx); err != nil {
		return u, err
	}

	u.Partition = ""
	return s.db.outboxes.TakeUp(ctx, u)
}

func (s *store) Sent(ctx context.Context, u worker.Unsent) error {
	if err := s.connect(ctx); err != nil {
		return err
	}

	u.Partition = ""
	return s.db.outboxes.Sent(ctx, u)
}
