package main

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
)

func TestFlatLayout_IsRolledBackAndForth(t *testing.T) {
	t.Parallel()

	for _, layouts := range [][2]string{{"wrapped", "flat"}, {"flat", "wrapped"}} {
		env := apptest.Start(t, func(o *testenv.Options) {
			o.PartitionKey = "/orderId"
			o.Adjust = func(q *servicebus.Queue) { q.RequiresDuplicateDetection = false }
		})

		for round := range 4 {
			p, err := program(layouts[round%2])
			require.NoError(t, err)
			env.Run(p, "manifest", "migrate", "--execute", "--reason=test")

			counts := repeatOrders(env, p, round+1)
			require.Empty(t, env.DeadLetters(), "%v, round %d", layouts, round)
			require.Equal(t, round, counts["duplicate"], "%v, round %d", layouts, round)
			require.Equal(t, 1, counts["created"], "%v, round %d", layouts, round)
		}
	}
}

func TestMigrate_SuggestsNoFunctionAsSetting(t *testing.T) {
	t.Parallel()

	flat, err := program("flat")
	require.NoError(t, err)
	wrapped, err := program("wrapped")
	require.NoError(t, err)

	env := apptest.Start(t, func(o *testenv.Options) { o.PartitionKey = "/orderId" })
	repeatOrders(env, flat, 1)

	preview := env.Run(wrapped, "manifest", "migrate")
	require.Contains(t, preview, `the manifest has "func:order-layout-flat"`)
	require.NotContains(t, preview, "To keep it")
}

// repeatOrders sends the first n orders, and returns the counts of the worker that settles them.
func repeatOrders(env *apptest.Env, p app.Program, n int) map[string]int {
	w := env.Work(p)
	for i := range n {
		env.Send(fmt.Sprint("m", i), fmt.Sprintf(`{"orderId":"A-%d","amount":40}`, i))
	}
	env.WaitUntilSettled(time.Minute)
	return w.Stop()
}
