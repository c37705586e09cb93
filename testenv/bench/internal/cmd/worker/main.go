// Command worker is the orderworker program with one of the benchmark's handlers. BENCH_HANDLER
// names the handler, and BENCH_OUTGOING is the number of messages that it sends.
package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/orderworker/orderworker/testenv/bench/internal/handlers"
	"github.com/orderworker/orderworker/testenv/bench/internal/profile"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/pgapp"
)

func main() {
	name := os.Getenv("BENCH_HANDLER")
	outgoing, _ := strconv.Atoi(os.Getenv("BENCH_OUTGOING")) // unset means none

	p := app.Program{Name: "orderworker", Handler: handlers.Named(name, outgoing)}
	switch name {
	case "pg-tx", "pg-queue":
		p.Store = pgapp.Driver{}
	case "patch", "replace", "hot", "upsert", "stale":
		p.Changes = true
	case "claim":
		p.Claim.Lease = time.Minute
		p.Types = []string{"order"}
	default:
		p.Types = []string{"order"}
	}

	var code int
	err := profile.Run(func() {
		code = app.Run(context.Background(), p, app.Process{
			Args: os.Args[1:], Environ: os.Environ(), Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr,
		})
	})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}
