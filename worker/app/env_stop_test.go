package app

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app/internal/driver"
	"github.com/orderworker/orderworker/worker/storetest"
)

// An abandonedStore grants one claim and never responds to another.
type abandonedStore struct {
	*storetest.Mem
	unusedMethods

	claims atomic.Int64
}

// unusedMethods is one level deeper than Mem, whose methods therefore take precedence.
type unusedMethods struct{ driver.Store }

func (*abandonedStore) Location() string { return "memory" }

func (s *abandonedStore) Claim(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	if s.claims.Add(1) > 1 {
		return worker.Outcome{}, &worker.UnavailableError{Cause: errors.New("closed")}
	}
	return s.Mem.Claim(ctx, c)
}

func TestEnv_StopClosesCommitter(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		decline := worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
			return worker.Effects{}, errors.New("declined")
		})

		var c config
		c.serving = true
		c.Worker.Claim.Lease = time.Minute
		c.program.Setup = func(context.Context, *Env) (worker.Handler, error) { return decline, nil }

		store := &abandonedStore{Mem: storetest.NewMem()}
		e, err := c.setUp(t.Context(), system{}, store, noopTelemetry())
		require.NoError(t, err)

		_, err = e.Committer.Commit(t.Context(), worker.Request{Caller: "web", Key: "k"}, decline)
		require.Error(t, err)

		before := store.claims.Load()
		time.Sleep(time.Hour)
		require.Greater(t, store.claims.Load(), before, "the release is repeated")

		e.stop()
		synctest.Wait()
		before = store.claims.Load()
		time.Sleep(time.Hour)
		require.Equal(t, before, store.claims.Load())
	})
}
