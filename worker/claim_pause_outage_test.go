package worker_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/worker"
)

// A providerOutage is a fault of the provider, and the most that it may cost.
type providerOutage struct {
	name   string
	answer func(gatewayCall) error
	// One order in freeEvery needs no call.
	freeEvery int

	maxInDoubt int
	// lastCharge is the time by which every order that can be charged is.
	lastCharge time.Duration
	noPause    bool
}

func invalidOrders(from, to int) func(gatewayCall) error {
	return failingIf(func(c gatewayCall) bool { return from <= c.order && c.order < to })
}

const halfHour = 30 * time.Minute

var providerOutages = []providerOutage{
	{name: "down, 5% free", answer: downFor(halfHour), freeEvery: 20, maxInDoubt: 60, lastCharge: 40 * time.Minute},
	{name: "down, 50% free", answer: downFor(halfHour), freeEvery: 2, maxInDoubt: 60, lastCharge: 40 * time.Minute},
	{
		name:      "nine in ten fail",
		answer:    failingIf(func(c gatewayCall) bool { return c.at < halfHour && c.dice < 90 }),
		freeEvery: 20, maxInDoubt: 150, lastCharge: 47 * time.Minute,
	},
	{
		name:      "up for a second in ten",
		answer:    failingIf(func(c gatewayCall) bool { return c.at < halfHour && c.at%(10*time.Second) > time.Second }),
		freeEvery: 20, maxInDoubt: 150, lastCharge: 47 * time.Minute,
	},
	{name: "down for 3 seconds", answer: downFor(3 * time.Second), freeEvery: 20, maxInDoubt: 30, lastCharge: time.Minute},
	{
		name:      "one in a hundred fails",
		answer:    failingIf(func(c gatewayCall) bool { return c.dice == 0 }),
		freeEvery: 20, maxInDoubt: 40, lastCharge: 20 * time.Second, noPause: true,
	},
	{
		name:      "every tenth order is invalid",
		answer:    failingIf(func(c gatewayCall) bool { return c.order%10 == 1 }),
		freeEvery: 20, maxInDoubt: 200, lastCharge: 20 * time.Second, noPause: true,
	},
}

func (o providerOutage) test(t *testing.T, s pauseSetup, orders int) {
	t.Run(fmt.Sprintf("%s/%+v", o.name, s), func(t *testing.T) {
		t.Parallel()

		s.withBacklog(t, orders, func(e *env) {
			g := newGateway(o.answer)
			e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
				if orderNumber(m)%o.freeEvery == 0 {
					return order(ctx, m)
				}
				return g.Handle(ctx, m)
			})

			lastCharge := o.lastCharge
			if s.sessions && s.reconciler { // a session waits while its reconciler is asked again
				lastCharge += 3 * time.Hour
			}

			w := e.start(s.config())
			e.awaitAllBut(g, orders, 2*lastCharge)
			e.stop(w)

			last := g.successes[len(g.successes)-1]
			e.Logf("%d in doubt, last charge after %v", g.failures(), last)

			g.requireNoSecondCall(e)
			require.LessOrEqual(e, g.failures(), o.maxInDoubt)
			require.LessOrEqual(e, last, lastCharge)
			require.Equal(e, o.noPause, e.count(worker.EventHandlerOutage) == 0)
		})
	})
}

var pauseSetups = []pauseSetup{{}, {reconciler: true}, {deferral: true}, {reconciler: true, deferral: true}}

func TestPause_BoundsTheDoubtOfASmallBacklog(t *testing.T) {
	t.Parallel()

	for i, o := range providerOutages {
		o.test(t, pauseSetups[i%len(pauseSetups)], 200)
	}
	providerOutages[1].test(t, pauseSetup{sessions: true}, 200)
}

func TestPause_BoundsTheDoubtOfABacklog(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	const orders = 2000
	for _, s := range pauseSetups {
		for _, o := range providerOutages {
			o.test(t, s, orders)
		}
	}
	for _, o := range providerOutages[:2] {
		o.test(t, pauseSetup{sessions: true}, orders)
		o.test(t, pauseSetup{sessions: true, reconciler: true}, orders)
	}
}

func TestPause_ThirtyHoursAddOnlyTheProbes(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	const probesPerHour = 4
	o := providerOutage{
		name:       "down",
		answer:     downFor(30 * time.Hour),
		freeEvery:  20,
		maxInDoubt: 60 + 30*probesPerHour,
		lastCharge: 31 * time.Hour,
	}
	for _, s := range pauseSetups {
		orders := 2000
		if !s.deferral {
			orders = 300 // renewing 2,000 locks for so long takes minutes of CPU time
		}
		o.test(t, s, orders)
	}
}

func TestPause_InvalidOrdersDoNotHideAHealthyProvider(t *testing.T) {
	t.Parallel()

	const invalid = 200
	for _, tt := range []struct{ orders, firstInvalid int }{{250, 0}, {2000, 0}, {2000, 900}} {
		for _, s := range pauseSetups {
			t.Run(fmt.Sprintf("%+v/%+v", tt, s), func(t *testing.T) {
				if tt.orders > 250 || s.reconciler {
					simulation.Long(t)
				}
				t.Parallel()

				s.withBacklog(t, tt.orders, func(e *env) {
					g := newGateway(invalidOrders(tt.firstInvalid, tt.firstInvalid+invalid))
					e.handler = g
					e.start(s.config())

					for e.count(worker.EventCreated) < tt.orders-invalid {
						require.Less(e, time.Since(g.began), 15*time.Minute)
						time.Sleep(5 * time.Second)
					}
					e.Logf("the healthy orders took %v", time.Since(g.began))
					g.requireNoSecondCall(e)
				})
			})
		}
	}
}
