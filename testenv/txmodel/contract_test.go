package txmodel_test

import (
	"context"
	"testing"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/storetest"
)

// The scenarios say something about pgstore only as far as this store behaves like it.
func TestStore_Contract(t *testing.T) {
	open := func(t *testing.T) worker.Store {
		return newStore(newDatabase(), &weather{}, func(kind, format string, args ...any) {
			t.Errorf(kind+": "+format, args...)
		})
	}

	storetest.Run(t, open, storetest.Options{
		Bubble:           true,
		WithoutDocuments: true,
		TTL:              true,
		ClaimFlags:       true,
		NestedSteps:      true,
		Manifest:         true,
		Tx: &storetest.TxOptions{
			Increment: func(ctx context.Context, m worker.Message, counter string) error {
				return txOf(ctx, m).book(ctx, entry{account: counter, amount: 1})
			},
			Queue: func(ctx context.Context, m worker.Message, counter string) error {
				return txOf(ctx, m).queue(entry{account: counter, amount: 1})
			},
			Count: func(_ context.Context, s worker.Store, counter string) (int, error) {
				session := s.(*store).db.begin(nil)
				defer session.rollBack()
				return session.balance(counter), nil
			},
		},
	})
}
