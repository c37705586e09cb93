package erasure_test

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/erasable"
	"github.com/orderworker/orderworker/internal/ops/erasure"
	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/journal/journaltest"
	"github.com/orderworker/orderworker/internal/ops/pending"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/ops/source/sourcetest"
	"github.com/orderworker/orderworker/internal/ops/timeline"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/storetest"
)

// In each of these tests the state changes between the plan and the erasure. The tests of the erase
// command on real stores are in the module in tests.

// claimStore implements [erasable.Store] for the records of an in-memory store.
type claimStore struct {
	erasable.Store

	mem    *storetest.Mem
	erased []string
}

func (s *claimStore) Key(ctx context.Context, partition, id string) (*erasable.Holding, error) {
	r, err := s.mem.Find(ctx, partition, id)
	if errors.Is(err, worker.ErrNotFound) {
		return nil, nil
	}
	return &erasable.Holding{DocumentID: id, Partition: id, StepResults: len(r.Steps), Claim: r.Claim != nil}, err
}

func (s *claimStore) Erase(ctx context.Context, partition, id string) error {
	if h, _ := s.Key(ctx, partition, id); h != nil && h.Blocked() {
		return erasable.ErrBlocked
	}

	s.erased = append(s.erased, id)
	return nil
}

func (*claimStore) Documents(context.Context, string, func(id, documentType string) error) error {
	return erasable.ErrNoDocuments
}

func (*claimStore) Journal(context.Context, func(json.RawMessage) error) (bool, error) {
	return true, nil
}

func (*claimStore) Archive(context.Context, func(string, []byte)) (bool, error) { return true, nil }

// declined holds the plan for erasing a request that the handler has rejected after a charge. Its
// claim can be abandoned until retry runs another attempt.
type declined struct {
	t         *testing.T
	store     *claimStore
	committer *worker.Committer
	eraser    *erasure.Eraser
	plan      erasure.Plan
}

func planDeclined(t *testing.T) *declined {
	t.Helper()
	mem := storetest.NewMem()
	d := &declined{t: t, store: &claimStore{mem: mem}}
	config := worker.Config{Claim: worker.ClaimConfig{Lease: time.Minute, OnExpired: worker.Intervene, OnceOnly: true}}

	var err error
	d.committer, err = worker.NewCommitter(config, mem)
	require.NoError(t, err)
	t.Cleanup(func() { d.committer.Close() })

	unused := func(context.Context, worker.Message) (worker.Effects, error) { panic("the handler must not run") }
	pipeline, err := worker.NewPipeline(config, mem, worker.HandlerFunc(unused))
	require.NoError(t, err)
	admitter, err := admission.New(admission.Config{})
	require.NoError(t, err)

	d.eraser = &erasure.Eraser{
		Log:     journal.Log{Store: &journaltest.Memory{}},
		Store:   d.store,
		Tracer:  timeline.Tracer{Store: sourcetest.Unindexed{Mem: mem}, Admitter: admitter},
		Abandon: pipeline.AbandonClaim,
	}

	d.retry(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		_, _, _ = worker.OnceResult[any](ctx, m, "charge")
		return worker.Effects{}, worker.Reject("Declined", errors.New("declined"))
	})

	d.plan, err = d.eraser.Plan(t.Context(), erasure.Query{Key: "k", Caller: "web"})
	require.NoError(t, err)
	require.Len(t, d.plan.Pending, 1)
	require.True(t, d.plan.Pending[0].Abandonable)

	return d
}

// retry runs an attempt that charges, and continues with then.
func (d *declined) retry(then worker.HandlerFunc) {
	// The tests check the claim that the attempt leaves.
	_, _ = d.committer.Commit(d.t.Context(), worker.Request{Caller: "web", Key: "k"},
		worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			_, err := worker.Once(ctx, m, "charge", func(context.Context) (int, error) { return 1, nil })
			if err != nil {
				return worker.Effects{}, err
			}
			return then(ctx, m)
		}))
}

func (d *declined) record() worker.Record {
	d.t.Helper()
	r, err := d.store.mem.Find(d.t.Context(), "", d.plan.Pending[0].DocumentID)
	require.NoError(d.t, err)
	return r
}

func (d *declined) erase() error {
	return d.eraser.Erase(d.t.Context(), d.plan, journal.Author{Actor: "ann", Why: "ticket 7"}, true, nil)
}

func TestErase_AbandonsAnUnchangedClaim(t *testing.T) {
	d := planDeclined(t)

	require.NoError(t, d.erase())
	require.True(t, source.Abandoned(d.record()))
	require.Len(t, d.store.erased, 1)
}

func TestErase_KeepsAClaimThatHasBegunToNeedAnOperator(t *testing.T) {
	for name, tt := range map[string]struct {
		then  worker.HandlerFunc
		needs func(pending.Claim) bool
	}{
		"unfinished": {
			then: func(context.Context, worker.Message) (worker.Effects, error) {
				return worker.Effects{Outcome: []byte("not JSON")}, nil
			},
			needs: pending.Claim.Unfinished,
		},
		"in doubt": {
			then: func(ctx context.Context, m worker.Message) (worker.Effects, error) {
				_, err := worker.Once(ctx, m, "ship", func(context.Context) (int, error) {
					return 0, worker.InDoubt(errors.New("timeout"))
				})
				return worker.Effects{}, err
			},
			needs: pending.Claim.Resolvable,
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := planDeclined(t)
			d.retry(tt.then)
			before := d.record()
			require.True(t, tt.needs(pending.ClaimOf(before)))

			require.ErrorIs(t, d.erase(), erasable.ErrBlocked)
			require.Equal(t, before, d.record())
		})
	}
}

func TestErase_DoesNotAbandonWhatARetryHasCommitted(t *testing.T) {
	d := planDeclined(t)
	d.retry(func(context.Context, worker.Message) (worker.Effects, error) {
		return worker.Create(worker.Document{Type: "order", Content: []byte(`{}`)}), nil
	})

	require.NoError(t, d.erase())
	require.Nil(t, d.record().Claim)
	require.False(t, source.Abandoned(d.record()))
	require.Len(t, d.store.erased, 1)
}
