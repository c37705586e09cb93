// Command shop-payments stores each payment and its two ledger entries in one transaction.
package main

import (
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
)

// version is set by the linker: go build -ldflags "-X main.version=v1.2.0".
var version string

func main() { app.Main(program(payments{accountOpen: accountOpen})) }

// program takes the handler's dependencies as an argument, so that tests can replace them.
func program(h payments) app.Program {
	return app.Program{
		Name:    "shop-payments",
		Version: version,
		Summary: "Book payments with their ledger entries",
		Handler: worker.Typed(h.book),
		Types:   []string{"payment", "entry"},
	}
}
