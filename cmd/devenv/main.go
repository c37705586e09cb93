// Command devenv runs the embedded Service Bus and Cosmos DB emulators for local development.
//
// Without a subcommand, it serves on the ports of Microsoft's emulators until Ctrl-C. The demo
// subcommand sends sample orders through the real worker and prints each outcome. The torture
// subcommand kills real workers and injects faults, then verifies every guarantee. None of this
// runs in production.
//
// Exit codes: 0 for success, 1 for a failure or a violated guarantee, 2 for invalid usage.
package main

import (
	"os"

	"github.com/orderworker/orderworker/testenv/devenv"
)

func main() { os.Exit(devenv.Main()) }
