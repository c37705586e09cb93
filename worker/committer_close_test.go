package worker_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/storetest"
)

// An abandonedStore grants one claim and never responds to another.
type abandonedStore struct {
	*storetest.Mem

	claims atomic.Int64
}

func (s *abandonedStore) Claim(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	if s.claims.Add(1) > 1 {
		return worker.Outcome{}, &worker.UnavailableError{Cause: errors.New("closed")}
	}
	return s.Mem.Claim(ctx, c)
}

func TestCommitter_CloseEndsBackgroundWork(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		store := &abandonedStore{Mem: storetest.NewMem()}
		c, err := worker.NewCommitter(worker.Config{Claim: worker.ClaimConfig{Lease: time.Minute}}, store)
		require.NoError(t, err)

		_, err = c.Commit(t.Context(), requestWithKey("k"), returning(worker.Effects{}, errors.New("declined")))
		require.Error(t, err)

		before := store.claims.Load()
		time.Sleep(time.Hour)
		require.Greater(t, store.claims.Load(), before, "the release is repeated without Run")

		c.Close()
		synctest.Wait()
		before = store.claims.Load()
		time.Sleep(time.Hour)
		require.Equal(t, before, store.claims.Load())
	})
}

func TestCommitter_CloseStoresTheStepThatAnOutageHasLeft(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		holder := b.committer()
		_, err := holder.Commit(b.Context(), bankRequest(), b.interruptedTopUp(func() { b.storeOutage(time.Hour) }))
		require.ErrorIs(b, err, worker.ErrUncommittedCall)

		b.env.Services.Faults.Clear()
		holder.Close()

		time.Sleep(10 * time.Minute)
		_, err = b.committer().Commit(b.Context(), bankRequest(), b.topUp(nil))
		require.NoError(b, err)
		b.requireOneTopUp()
	})
}
