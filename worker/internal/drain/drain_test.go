package drain_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker/internal/drain"
)

// retryUntil retries work that succeeds after some time, and returns the count of its attempts.
func retryUntil(t *testing.T, d *drain.Drain, success time.Duration) *atomic.Int64 {
	var attempts atomic.Int64
	began := time.Now()
	d.Retry(t.Context(), func(context.Context) bool {
		attempts.Add(1)
		return time.Since(began) >= success
	})

	return &attempts
}

func TestRetry_RepeatsUntilDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		attempts := retryUntil(t, drain.New(), 3*drain.RetryEvery)

		time.Sleep(time.Minute)
		require.EqualValues(t, 3, attempts.Load())
	})
}

func TestRetry_CancelsItsAttemptWhenTheDrainEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running atomic.Int64
		caller, cancel := context.WithCancel(t.Context())

		d := drain.New()
		d.Retry(caller, func(ctx context.Context) bool {
			running.Add(1)
			<-ctx.Done()
			running.Add(-1)
			return false
		})

		cancel()
		time.Sleep(time.Minute)
		require.EqualValues(t, 1, running.Load(), "the attempt outlives its caller")

		d.End()
		synctest.Wait()
		require.Zero(t, running.Load())
	})
}

func TestWait_EndsWithTheLastRetryOrTheDrain(t *testing.T) {
	for name, tt := range map[string]struct {
		successes []time.Duration
		want      time.Duration
	}{
		"nothing to retry": {nil, 0},
		"two succeed":      {[]time.Duration{7 * time.Second, 3 * time.Second}, 7 * time.Second},
		"one never does":   {[]time.Duration{time.Second, time.Hour}, 25 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d, began := drain.New(), time.Now()
				for _, success := range tt.successes {
					retryUntil(t, d, success)
				}

				d.Begin(25 * time.Second)
				d.Wait()
				require.Equal(t, tt.want, time.Since(began))
			})
		})
	}
}
