package loop

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/testenv/bench/internal/profile"
)

// ConfigVariable holds the [Config] of a process, as JSON. The addresses of the services are in the
// worker's variables.
const ConfigVariable = "BENCH_LOOP"

// gcPercent is the GOGC value that the orderworker program sets.
const gcPercent = 400

// Main runs a loop until the process is interrupted. open connects to the store.
func Main(open func(*Loop) (Handler, error)) {
	var err error
	profileErr := profile.Run(func() { err = run(open) })

	if err := errors.Join(err, profileErr); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(open func(*Loop) (Handler, error)) error {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	slog.SetDefault(slog.New(slog.NewTextHandler(os.Stdout, nil)))

	newClient := func() (*azservicebus.Client, error) {
		return azservicebus.NewClientFromConnectionString(os.Getenv("SERVICEBUS_CONNECTION_STRING"), nil)
	}
	l := &Loop{NewClient: newClient, NewSendClient: newClient}
	if err := json.Unmarshal([]byte(os.Getenv(ConfigVariable)), &l.Config); err != nil {
		return fmt.Errorf("%s: %w", ConfigVariable, err)
	}

	h, err := open(l)
	if err != nil {
		return err
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	return l.Run(ctx, h)
}
