package worker_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
)

func TestClaim_SlowRunYieldsTurnAfterUnprotectedRead(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		p := b.replica(b.charging(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			if m.MessageID == "slow" {
				_, _ = worker.ReadUnprotected(ctx, m, "rates")
				time.Sleep(110 * time.Second)
			}
			return worker.Apply(setBalance(m.MessageID, 1)), nil
		}))

		var all sync.WaitGroup
		defer all.Wait()
		for _, id := range []string{"slow", "a"} {
			all.Go(func() { assert.Equal(b, worker.Created, p.Process(b.Context(), bankMessage(id, `{}`)).Judgement) })
			synctest.Wait()
		}

		time.Sleep(10 * time.Second)
		require.NotNil(b, b.stored("a"))
	})
}
