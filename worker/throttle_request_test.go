package worker_test

import (
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
)

// For a minute, requests ask for about three times the store's throughput.
func TestThrottling_RefusesExcessRequestsAndKeepsWorking(t *testing.T) {
	withThrottledStore(t, func(s *throttledStore) {
		var calls atomic.Int64
		s.claim(time.Minute, func(worker.Message) { calls.Add(1) })
		s.limit(100)

		committer, err := worker.NewCommitter(s.config, s.open())
		require.NoError(s, err)
		defer committer.Close()

		s.enqueue(60, "a")
		s.start(2)
		time.Sleep(5 * time.Second)
		before := s.count(worker.EventCreated)

		const total = 420
		var committed, refusedEarly atomic.Int64
		var requests sync.WaitGroup
		for key := range total {
			time.Sleep(time.Minute / total)
			requests.Go(func() {
				began := time.Now()
				request := worker.Request{Caller: "shop", Key: strconv.Itoa(key), Body: []byte(`{}`)}
				_, err := committer.Commit(s.Context(), request, s.handler)

				unavailable, ok := errors.AsType[*worker.UnavailableError](err)
				switch {
				case err == nil:
					committed.Add(1)
				case !ok || unavailable.RetryAfter == 0 || errors.Is(err, worker.ErrUncommittedCall):
					s.Errorf("request %d: %v", key, err)
				case time.Since(began) <= time.Second:
					refusedEarly.Add(1)
				}
			})
		}

		progress := s.count(worker.EventCreated) - before
		requests.Wait()
		s.Logf("%d committed, %d refused early, %d messages meanwhile", committed.Load(), refusedEarly.Load(), progress)
		require.Zero(s, s.count(worker.EventBreakerOpened))
		require.Positive(s, progress)
		require.Greater(s, committed.Load(), int64(total/5))
		require.Greater(s, refusedEarly.Load(), (total-committed.Load())/2)

		s.limit(0)
		s.drain(60)
		require.Equal(s, 60+committed.Load(), calls.Load())
	})
}

func TestThrottling_RefusesNoRequestOnceItHasEnded(t *testing.T) {
	withThrottledStore(t, func(s *throttledStore) {
		committer, err := worker.NewCommitter(s.config, s.open())
		require.NoError(s, err)
		defer committer.Close()

		send := func(caller string, n int, every time.Duration) (refused int64) {
			var failures atomic.Int64
			var requests sync.WaitGroup
			for key := range n {
				time.Sleep(every)
				requests.Go(func() {
					request := worker.Request{Caller: caller, Key: strconv.Itoa(key), Body: []byte(`{}`)}
					if _, err := committer.Commit(s.Context(), request, s.handler); err != nil {
						failures.Add(1)
					}
				})
			}

			requests.Wait()
			return failures.Load()
		}

		s.limit(25)
		require.Positive(s, send("overload", 300, 50*time.Millisecond))

		s.limit(0)
		time.Sleep(6 * time.Second)
		require.Zero(s, send("burst", 200, time.Millisecond))
	})
}
