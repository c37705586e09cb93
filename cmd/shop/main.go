// Command shop exercises every kind of effect. The torture test runs it next to orderworker. It
// needs WORKER_PARTITION=property:entity, and has these options:
//
//   - SHOP_SENDS=true sends messages to the queue "deliveries" and the topic "events".
//   - SHOP_PROVIDER=URL claims messages and charges orders at that payment provider.
//   - SHOP_ASKS=true queries the provider for the outcome of an interrupted attempt.
package main

import (
	"net/http"
	"os"
	"time"

	"github.com/orderworker/orderworker/internal/fixture/shop"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
)

func main() {
	o := shop.Options{Sends: os.Getenv("SHOP_SENDS") == "true"}
	var claim worker.ClaimConfig
	if url := os.Getenv("SHOP_PROVIDER"); url != "" {
		client := &http.Client{Timeout: 5 * time.Second}
		o.Provider = &shop.Provider{URL: url, Do: client.Do, Asks: os.Getenv("SHOP_ASKS") == "true"}
		claim.Lease = 5 * time.Second
	}
	app.Main(
		app.Program{
			Name:    "shop",
			Summary: "Test program that exercises every kind of effect",
			Handler: shop.Handler(o),
			Types:   []string{"order", "line"},
			Changes: true,
			Claim:   claim,
		},
	)
}
