// Command orderworker commits each message from an Azure Service Bus queue once to Azure Cosmos DB,
// and provides commands for resolving dead letters.
package main

import (
	"fmt"
	"os"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/app"
)

// version is set by the linker in image builds, which have no VCS information.
var version string

func main() {
	p, err := program(os.Getenv("ORDER_LAYOUT"))
	if err != nil {
		fmt.Fprintln(os.Stderr, "orderworker:", err)
		os.Exit(2)
	}

	app.Main(p)
}

func program(layout string) (app.Program, error) {
	p := app.Program{Name: "orderworker", Version: version}
	p.PreviousPartitions = []admission.PartitionSource{flatPartition} // for a migration back to wrapped

	switch layout {
	case "", "wrapped":
		p.Handler = worker.HandlerFunc(order)
		p.Types = orderTypes[:]
	case "flat":
		p.Handler = worker.HandlerFunc(flatOrder)
		p.Partition = flatPartition
		p.Changes = true
	default:
		if len(layout) > 12 { // too long for a typo, so perhaps a misplaced secret
			layout = "<redacted>"
		}
		return p, fmt.Errorf("ORDER_LAYOUT is %q; use wrapped or flat", layout)
	}

	return p, nil
}
