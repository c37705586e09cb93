package worker_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/orderworker/orderworker/worker"
)

// errBusy is a provider's answer that it has not charged the card, such as a status of 429.
var errBusy = errors.New("the provider is busy")

func chargeAt(_ context.Context, provider string) (id string, err error) {
	if provider == "first" {
		return "", errBusy
	}
	return "ch_1 at " + provider, nil
}

// One step tries both providers, so a later run gets the charge of whichever has made it. Any other
// error of the first ends the step, because after a timeout the card may be charged.
func ExampleOnce_fallback() {
	ctx, m := context.Background(), worker.Message{}

	charge, err := worker.Once(ctx, m, "charge", func(ctx context.Context) (string, error) {
		id, err := chargeAt(ctx, "first")
		if errors.Is(err, errBusy) {
			return chargeAt(ctx, "second")
		}
		return id, err
	})

	fmt.Println(charge, err)
	// Output: ch_1 at second <nil>
}
