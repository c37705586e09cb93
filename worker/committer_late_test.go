package worker_test

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/storetest"
)

// A lateStore applies its first commit although it reports a lost race, as when the write of a group
// lands after its members have run again.
type lateStore struct {
	*storetest.Mem

	commits int
}

func (s *lateStore) Commit(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	o, err := s.Mem.Commit(ctx, c)

	s.commits++
	if s.commits == 1 {
		return worker.Outcome{}, &worker.StateMovedError{Document: "a", Cause: errors.New("changed")}
	}
	return o, err
}

func TestCommitter_OwnLateWriteIsNoRepeat(t *testing.T) {
	t.Parallel()
	committer, err := worker.NewCommitter(worker.Config{}, &lateStore{Mem: storetest.NewMem()})
	require.NoError(t, err)

	for _, repeated := range []bool{false, true} {
		response, err := committer.Commit(t.Context(), requestWithKey("k"), returning(worker.Effects{Outcome: []byte(`1`)}, nil))
		require.NoError(t, err)
		require.Equal(t, worker.Response{Outcome: []byte(`1`), Repeated: repeated}, response)
	}
}
