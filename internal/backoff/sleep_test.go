package backoff_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/backoff"
)

func TestSleepUnless_ZeroWaitReportsInterruption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sleepers sync.WaitGroup
		for range 8 {
			sleepers.Go(func() {
				for range 20_000 {
					backoff.Sleep(t.Context(), 0)
				}
			})
		}
		sleepers.Wait()

		ended, cancel := context.WithCancel(t.Context())
		cancel()

		require.True(t, backoff.SleepUnless(t.Context(), nil, 0))
		require.False(t, backoff.SleepUnless(ended, nil, 0))
		require.False(t, backoff.SleepUnless(t.Context(), ended.Done(), 0))
	})
}
