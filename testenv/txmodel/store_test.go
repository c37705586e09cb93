package txmodel_test

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/orderworker/orderworker/internal/inboxwrite"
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

func (s *store) Commit(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	return s.commit(ctx, c, c.DocumentID, nil)
}

func (s *store) commit(ctx context.Context, c worker.Commit, partition string, queued []entry) (worker.Outcome, error) {
	if len(c.Documents)+len(c.Changes) > 0 {
		return worker.Outcome{}, &worker.UnstorableError{Reason: reason.InvalidEffects, Detail: "There are no documents."}
	}

	return inboxwrite.Replace(ctx, inboxwrite.Commit, c, s.find, func(replaced worker.ClaimRecord) error {
		b := batch{partition: partition, row: inboxRow{commit: c}, replaces: replaced.ETag, queued: queued}
		return s.sendAlone(ctx, b)
	})
}

func (s *store) Claim(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	defer s.claiming(c.DocumentID)()

	var claim worker.ClaimRecord
	o, err := inboxwrite.Replace(ctx, inboxwrite.Claim, c, s.find, func(next worker.ClaimRecord) error {
		claim = next
		claim.ETag = rand.Text()
		b := batch{partition: c.DocumentID, row: inboxRow{commit: c, claim: new(claim)}, replaces: next.ETag}
		return s.sendAlone(ctx, b)
	})

	if err == nil && o.Existing == nil {
		o.Claim = &claim
	}
	return o, err
}

// sendAlone sends a batch that is a whole transaction.
func (s *store) sendAlone(ctx context.Context, b batch) error {
	if err := s.connect(ctx); err != nil {
		return err
	}

	timeout := remaining(ctx) / 3
	return s.deliver(b, true, func() error {
		session := s.db.begin(nil)
		defer session.rollBack()
		return session.commit(b, timeout)
	})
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
