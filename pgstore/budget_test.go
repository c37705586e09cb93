package pgstore

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// A program's default pool is its concurrency plus four.
func TestBudget_OfDefaultPoolFitsEverySlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()

		for concurrency := 1; concurrency <= 64; concurrency++ {
			b := newBudget(concurrency + 4)
			for slot := range concurrency {
				_, err := b.take(ctx, openTransaction)
				require.NoError(t, err, "slot %d of %d", slot+1, concurrency)
			}
		}
	})
}
