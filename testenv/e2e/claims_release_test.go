package e2e_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/worker"
)

// lostReleaseStore applies the first claim release but reports it as failed.
type lostReleaseStore struct {
	worker.Store
	failed atomic.Bool
}

func (s *lostReleaseStore) Claim(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	o, err := s.Store.Claim(ctx, c)
	if err == nil && c.Claim.Released && !s.failed.Swap(true) {
		return worker.Outcome{}, &worker.UnavailableError{Cause: errors.New("no response")}
	}
	return o, err
}

// Running under a released claim would neither block duplicates nor be visible to later attempts.
func TestClaim_ReacquiredAfterUnconfirmedRelease(t *testing.T) {
	inBubble(t, testenv.Options{}, func(w *env) {
		w.records = true
		w.skipAudit = true
		w.skipCheck = true // the inbox record is rewritten
		var attempts []int
		w.startWith(worker.HandlerFunc(func(_ context.Context, m worker.Message) (worker.Effects, error) {
			attempts = append(attempts, m.Claim.Attempt)
			if len(attempts) == 1 {
				return worker.Effects{}, errors.New("the provider is busy")
			}
			return worker.Create(worker.Document{Type: "payment", Content: m.Body}), nil
		}), func(s worker.Store) worker.Store { return &lostReleaseStore{Store: s} }, func(c *worker.Config) {
			c.Claim.Lease = 30 * time.Second
		})

		w.send(order("1", `{"amount":40}`))
		w.waitDrained(time.Minute)
		require.Equal(t, []int{1, 2}, attempts)
		require.Empty(t, w.deadLetters())
	})
}
