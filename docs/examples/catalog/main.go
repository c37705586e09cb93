// Command catalog stores article prices. Each message carries an article's complete state, so
// storing it is idempotent and needs no inbox record. Run it with WORKER_PARTITION=property:sku.
package main

import (
	"context"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
)

func main() { app.Main(program()) }

func program() app.Program {
	return app.Program{
		Name:    "catalog",
		Summary: "Store the prices of articles",
		Handler: worker.HandlerFunc(priced),
		Changes: true,
	}
}

// priced stores the body unchanged. The last message to arrive wins; see the projection example for
// ordering by version.
func priced(_ context.Context, m worker.Message) (worker.Effects, error) {
	return worker.Apply(worker.Upsert(m.Partition, m.Body)).WithoutRecord(), nil
}
