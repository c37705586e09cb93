package pgapp_test

import (
	"context"
	"errors"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
)

func TestDiscard_ListsClaimUntilItIsClosed(t *testing.T) {
	t.Parallel()
	f := migrated(t)

	var charges atomic.Int32
	f.program.Claim = worker.ClaimConfig{Lease: time.Minute, OnceOnly: true, OnExpired: worker.Intervene}
	f.program.Handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		_, err := worker.Once(ctx, m, "charge", func(context.Context) (int, error) {
			charges.Add(1)
			return 0, worker.InDoubt(errors.New("no response"))
		})
		if err != nil {
			return worker.Effects{}, err
		}
		return worker.Effects{}, worker.Reject("SoldOut", errors.New("the last one is gone"))
	})

	f.deliver("m1", `{"id":"a","cents":5}`)
	require.Contains(t, f.ok("deadletter", "show", "1"), "resolve 1 --as not-done --attempt=1")

	resolve := []string{"deadletter", "resolve", "1", "--as", "done", "--outcome", "7", "--reason", "checked"}
	require.Contains(t, f.run(1, append(resolve, "--attempt", "2")...), "not attempt 2")
	require.Contains(t, f.run(1, append(resolve, "--attempt", "1")...), "SoldOut")
	require.Equal(t, "No claim is in doubt or unfinished.\n", f.ok("claims", "list"))

	const closing = "claims close '~for.billing.m1' --attempt=2 --as ENDING"
	require.Contains(t, f.ok("deadletter", "discard", "1", "--reason", "sold out", "--accept-warning",
		"--archive", filepath.Join(t.TempDir(), "discarded.jsonl")), closing)
	require.Contains(t, f.ok("claims", "list"), closing)

	f.ok("claims", "close", "~for.billing.m1", "--attempt=2", "--as", "finished", "--outcome", "no", "--reason", "refund")
	require.Equal(t, "No claim is in doubt or unfinished.\n", f.ok("claims", "list"))
	require.EqualValues(t, 1, charges.Load())
}
