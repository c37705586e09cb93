package storetest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/storetest"
)

// A pipeline on a Mem tests a handler without a broker or a database.
func Example() {
	handler := worker.HandlerFunc(func(_ context.Context, m worker.Message) (worker.Effects, error) {
		var order struct {
			Customer string `json:"customer"`
		}
		if err := json.Unmarshal(m.Body, &order); err != nil || order.Customer == "" {
			return worker.Effects{}, worker.Reject("CustomerMissing", errors.New("the order has no customer"))
		}
		return worker.Create(worker.Document{Type: "order", Content: m.Body}), nil
	})

	store := storetest.NewMem()
	pipeline, err := worker.NewPipeline(worker.Config{}, store, handler)
	if err != nil {
		fmt.Println(err)
		return
	}

	for _, body := range []string{
		`{"customer":"Ada","amount":40}`,
		`{"amount":40.0,"customer":"Ada"}`,
		`{"customer":"Ada","amount":41}`,
		`{"amount":1}`,
		`<order/>`,
	} {
		m := &azservicebus.ReceivedMessage{MessageID: "1042", Body: []byte(body)}
		result := pipeline.Process(context.Background(), m)
		fmt.Printf("%v, committed: %t, reason: %q\n", result.Judgement, result.Committed(), result.Reason)
	}

	record, err := store.Find(context.Background(), "", "1042")
	fmt.Println(string(record.Content), err)
	// Output:
	// created, committed: true, reason: ""
	// duplicate, committed: true, reason: ""
	// conflict, committed: false, reason: "ContentConflict"
	// not judged, committed: false, reason: "CustomerMissing"
	// not judged, committed: false, reason: "NotJSON"
	// {"customer":"Ada","amount":40} <nil>
}
