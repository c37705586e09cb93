package main

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
)

// countingProgram returns the program and a count of its calls to the carrier.
func countingProgram() (p app.Program, calls *atomic.Int64) {
	calls = new(atomic.Int64)
	return program(func(context.Context, string) error { calls.Add(1); return nil }), calls
}

func send(env *apptest.Env, id, kind string) {
	env.SendMessages(&azservicebus.Message{
		MessageID:             &id,
		Body:                  fmt.Appendf(nil, `{"id":%q}`, id),
		ApplicationProperties: map[string]any{"type": kind},
	})
}

func TestRouter_IgnoresUnknownTypes(t *testing.T) {
	t.Parallel()

	env := apptest.Start(t, nil)
	p, calls := countingProgram()
	worker := env.Work(p)
	for i, kind := range []string{"OrderPlaced", "OrderRefunded", "OrderShipped", "CustomerMoved", "PriceChanged"} {
		for n := range 2 {
			send(env, fmt.Sprintf("%d-%d", i, n), kind)
		}
	}

	env.WaitUntilSettled(time.Minute)
	counts := worker.Stop()
	require.Equal(t, 4, counts["created"])
	require.Equal(t, 6, counts["ignored"])
	require.EqualValues(t, 2, calls.Load())
	require.Empty(t, env.DeadLetters())
	require.ElementsMatch(t, []string{"0-0", "0-1", "1-0", "1-1"}, env.Services.Stored(),
		"ignored messages store nothing")
	require.Equal(t, 10,
		env.Services.History.Count(func(e history.Event) bool { return e.Op == history.Complete && e.Effect }),
		"all are completed")

	for _, e := range env.Services.History.Events() {
		require.False(t, strings.HasPrefix(e.Op, "cosmosdb.") && strings.HasPrefix(e.Key, "2-"),
			"store request for an ignored message: %+v", e)
	}
}

func TestRouter_RedeliverySkipsCarrier(t *testing.T) {
	t.Parallel()

	env := apptest.Start(t, func(o *testenv.Options) {
		o.Adjust = func(q *servicebus.Queue) {
			q.RequiresDuplicateDetection = false
			q.LockDuration = 5 * time.Second
		}
	})

	env.Services.Faults.Add(fault.On(history.Complete).Before(fault.Reject("com.microsoft:message-lock-lost")))
	p, calls := countingProgram()
	worker := env.Work(p)
	send(env, "o-1", "OrderPlaced")
	env.WaitUntilSettled(time.Minute)

	counts := worker.Stop()
	require.EqualValues(t, 1, calls.Load(), "carrier calls")
	require.Equal(t, 1, counts["created"])
	require.Equal(t, 1, counts["redelivered"])
	require.Equal(t, 1, env.Services.History.Count(func(e history.Event) bool {
		return e.Op == history.CreateDocument && e.Key == "o-1"
	}), "the handler was not run again")
}
