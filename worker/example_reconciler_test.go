package worker_test

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/storetest"
)

// A cardProvider stands in for a payment provider that keeps its charges by the caller's reference.
type cardProvider map[string]string

func (p cardProvider) charge(_ context.Context, reference string) (id string, err error) {
	fmt.Println("charging the card, but the response is lost")
	p[reference] = "ch_1"
	return "", io.ErrUnexpectedEOF
}

func (p cardProvider) find(_ context.Context, reference string) (id string, err error) {
	fmt.Println("looking for the charge")
	return p[reference], nil
}

// cardPayments is a Handler and a Reconciler.
type cardPayments struct{ provider cardProvider }

func (h cardPayments) Handle(ctx context.Context, m worker.Message) (worker.Effects, error) {
	id, err := worker.Once(ctx, m, "charge", func(ctx context.Context) (string, error) {
		return h.provider.charge(ctx, m.ScopedIdempotencyKey("charge"))
	})
	if err != nil {
		return worker.Effects{}, err
	}

	fmt.Println("storing", id)
	return worker.Create(worker.Document{Type: "payment", Content: fmt.Appendf(nil, `{"charge":%q}`, id)}), nil
}

func (h cardPayments) Reconcile(ctx context.Context, m worker.Message) (worker.Reconciliation, error) {
	id, err := h.provider.find(ctx, m.ScopedIdempotencyKey("charge"))
	switch {
	case err != nil:
		return worker.Unknown(), err
	case id == "":
		return worker.NotDone(), nil
	}
	return worker.StepDone("charge", id), nil
}

// The handler sends a reference with each charge. When a response is lost, the next attempt
// searches for that reference instead of charging again.
//
// The reconciler is asked about each step in doubt, whose name is in m.Claim.PendingStep. After
// StepDone the handler resumes with that result. After NotDone it makes the call again, so return
// that only if the provider's answer rules out a charge. Unknown, without an error, dead-letters
// the message as ClaimExpired.
func ExampleReconciler() {
	// A pipeline processes messages as a worker does, without a queue.
	claim := worker.ClaimConfig{Lease: time.Minute, OnceOnly: true, OnExpired: worker.Intervene}
	pipeline, err := worker.NewPipeline(worker.Config{Claim: claim}, storetest.NewMem(), cardPayments{cardProvider{}})
	if err != nil {
		panic(err)
	}

	message := &azservicebus.ReceivedMessage{MessageID: "1042", Body: []byte(`{}`), DeliveryCount: 1}
	pipeline.Process(context.Background(), message)
	fmt.Println(pipeline.Process(context.Background(), message).Cause) // the retry
	// Output:
	// charging the card, but the response is lost
	// looking for the charge
	// storing ch_1
	// committed
}
