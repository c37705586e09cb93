// Command projection keeps the latest state of each customer from versioned events that arrive out
// of order and more than once. Run it with WORKER_PARTITION=property:customerId.
package main

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
)

func main() { app.Main(program()) }

func program() app.Program {
	return app.Program{
		Name:    "projection",
		Summary: "Keep the newest state of customers",
		Handler: worker.HandlerFunc(changed),
		Changes: true,
	}
}

// event is a customer's complete state at one version. It is also the stored document.
type event struct {
	Version int64  `json:"version"`
	Name    string `json:"name"`
}

// changed stores the state unless that version or a later one is stored. A stale event is
// completed, and only its inbox record is committed.
func changed(_ context.Context, m worker.Message) (worker.Effects, error) {
	var e event
	if err := json.Unmarshal(m.Body, &e); err != nil || e.Name == "" {
		return worker.Effects{}, worker.Reject("InvalidEvent", errors.New("an event has a version and a name"))
	}
	content, err := json.Marshal(e)
	return worker.Apply(worker.Upsert(m.Partition, content)).SetVersion(m.Partition, "/version", e.Version), err
}
