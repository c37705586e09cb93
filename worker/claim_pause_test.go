package worker_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
)

const (
	pauseBacklog = 100
	briefOutage  = 5 * time.Minute
)

// thenOrder stores the order unless calls fails.
func thenOrder(calls func(context.Context, worker.Message) error) worker.HandlerFunc {
	return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		if err := calls(ctx, m); err != nil {
			return worker.Effects{}, err
		}
		return order(ctx, m)
	}
}

func TestPause_NeverLooksLikeAFailedCall(t *testing.T) {
	t.Parallel()

	for name, tt := range map[string]struct {
		calls func(ctx context.Context, m worker.Message, down, up *gateway) error
		// needsUp is true if each stored order has called the healthy provider, and otherwise none has.
		needsUp bool
	}{
		"fallback": {calls: func(ctx context.Context, m worker.Message, down, up *gateway) error {
			if err := down.step(ctx, m, "first"); err == nil || errors.Is(err, errStatus503) {
				return err
			}
			return up.step(ctx, m, "second")
		}},
		"other errors are dropped": {calls: func(ctx context.Context, m worker.Message, down, _ *gateway) error {
			if err := down.step(ctx, m, "email"); errors.Is(err, errStatus503) {
				return err
			}
			return nil
		}},
		"other errors are rejected": {calls: func(ctx context.Context, m worker.Message, down, _ *gateway) error {
			err := down.step(ctx, m, "charge")
			if err == nil || errors.Is(err, errStatus503) {
				return err
			}
			return worker.Reject("Unpaid", err)
		}},
		"named after the order": {calls: func(ctx context.Context, m worker.Message, down, up *gateway) error {
			return errors.Join(up.step(ctx, m, "reserve-"+m.MessageID), down.step(ctx, m, "charge-"+m.MessageID))
		}, needsUp: true},
		"every error is InDoubt": {calls: func(ctx context.Context, m worker.Message, down, up *gateway) error {
			return worker.InDoubt(errors.Join(up.step(ctx, m, "reserve"), down.step(ctx, m, "charge")))
		}, needsUp: true},
		"courtesy email follows": {calls: func(ctx context.Context, m worker.Message, down, up *gateway) error {
			err := down.step(ctx, m, "charge")
			_ = up.step(ctx, m, "email")
			return worker.Unavailable("payments", err)
		}, needsUp: true},
		"nested": {calls: func(ctx context.Context, m worker.Message, down, up *gateway) error {
			_, err := worker.Once(ctx, m, "pay", func(ctx context.Context) (bool, error) {
				return true, errors.Join(up.step(ctx, m, "reserve"), down.step(ctx, m, "charge"))
			})
			return err
		}, needsUp: true},
		"an error cancels a parallel step": {calls: func(ctx context.Context, m worker.Message, down, up *gateway) error {
			ctx, cancel := context.WithCancelCause(ctx)
			defer cancel(nil)

			var shipping sync.WaitGroup
			var shipErr error
			shipping.Go(func() { shipErr = up.step(ctx, m, "ship") })

			time.Sleep(10 * time.Millisecond)
			err := down.step(ctx, m, "charge")
			cancel(err)
			shipping.Wait()
			return errors.Join(err, shipErr)
		}, needsUp: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			pauseSetup{}.withBacklog(t, pauseBacklog, func(e *env) {
				down, up := newGateway(downFor(briefOutage)), newGateway(downFor(0))
				e.handler = thenOrder(func(ctx context.Context, m worker.Message) error {
					return tt.calls(ctx, m, down, up)
				})
				e.start(pauseSetup{}.config())
				e.awaitAllBut(down, pauseBacklog, 2*briefOutage)

				require.Less(e, down.failures(), 50)
				require.Len(e, down.callsByOrder(), pauseBacklog)
				down.requireNoSecondCall(e)
				up.requireNoSecondCall(e)
				if tt.needsUp {
					require.Len(e, up.callsByOrder(), pauseBacklog)
				} else {
					require.Empty(e, up.callsByOrder())
				}
			})
		})
	}
}

func TestPause_SparesAHandlerThatDecidesWithoutTheCall(t *testing.T) {
	t.Parallel()

	for want, answer := range map[worker.EventKind]error{
		worker.EventCreated:      nil,
		worker.EventDeadLettered: worker.Reject("Invalid", errStatus503),
	} {
		pauseSetup{}.withBacklog(t, pauseBacklog, func(e *env) {
			g := newGateway(downFor(time.Hour))
			e.handler = thenOrder(func(ctx context.Context, m worker.Message) error {
				_ = g.step(ctx, m, "email")
				return answer
			})
			e.start(pauseSetup{}.config())

			e.await(4*time.Second, "drained", e.drained)
			require.Equal(e, pauseBacklog, e.count(want))
			require.Zero(e, e.count(worker.EventHandlerOutage))
		})
	}
}

func TestPause_HoldsOnlyTheFailingStep(t *testing.T) {
	t.Parallel()

	pauseSetup{}.withBacklog(t, 3*pauseBacklog, func(e *env) {
		down, up := newGateway(downFor(time.Hour)), newGateway(downFor(0))
		typeOf := func(m worker.Message) string { return []string{"card", "card", "wallet"}[orderNumber(m)%3] }
		e.handler = worker.Route(typeOf, map[string]worker.Handler{
			"wallet": up,
			"card": thenOrder(func(ctx context.Context, m worker.Message) error {
				if orderNumber(m)%3 == 0 {
					return up.step(ctx, m, "voucher")
				}
				return down.step(ctx, m, "charge")
			}),
		}, worker.RejectUnknown)
		w := e.start(pauseSetup{}.config())

		time.Sleep(10 * time.Second)
		require.Equal(e, 2*pauseBacklog, e.count(worker.EventCreated))
		require.Less(e, down.failures(), 30)
		require.Equal(e, "step charge of route card", w.Retries()[0].Dependency)
	})
}

func TestPause_TwoFailingStepsRecoverApart(t *testing.T) {
	t.Parallel()

	pauseSetup{}.withBacklog(t, pauseBacklog, func(e *env) {
		email, card := newGateway(downFor(time.Hour)), newGateway(downFor(briefOutage))
		e.handler = thenOrder(func(ctx context.Context, m worker.Message) error {
			_ = email.step(ctx, m, "email")
			return card.step(ctx, m, "charge")
		})
		e.start(pauseSetup{}.config())

		e.awaitAllBut(card, pauseBacklog, 2*briefOutage)
		require.Less(e, card.failures(), 50)
		email.requireNoSecondCall(e)
	})
}

func TestPause_KeepsTheRetryPeriodOfAWithheldStep(t *testing.T) {
	t.Parallel()

	pauseSetup{}.withBacklog(t, pauseBacklog, func(e *env) {
		first := newGateway(func(gatewayCall) error { return worker.NoEffect(errStatus429) })
		second, carrier := newGateway(downFor(0)), newGateway(downFor(3*time.Hour))

		var failures [pauseBacklog]atomic.Int32
		e.handler = thenOrder(func(ctx context.Context, m worker.Message) error {
			if first.step(ctx, m, "first") != nil {
				if err := second.step(ctx, m, "second"); err != nil {
					return err
				}
			}
			if err := carrier.step(ctx, m, "ship"); err != nil {
				return err
			}
			if failures[orderNumber(m)].Add(1) <= 6 {
				return worker.RetryAfter(time.Second, errors.New("no tax rate yet"))
			}
			return nil
		})
		e.start(pauseSetup{}.config())

		e.awaitAllBut(carrier, pauseBacklog, 4*time.Hour)
		require.Less(e, carrier.failures(), 70)
		first.requireNoSecondCall(e)
		second.requireNoSecondCall(e)
	})
}

func TestPause_LetsAReconcilerSettleTheCalls(t *testing.T) {
	t.Parallel()

	for name, tt := range map[string]struct {
		answer func(gatewayCall) error
		found  worker.Reconciliation
		limit  time.Duration
		stored int
	}{
		"every response is lost": {downFor(time.Hour), worker.StepDone("charge", true), 10 * time.Second, pauseBacklog},
		"nothing is charged":     {downFor(briefOutage), worker.NotDone(), 2 * briefOutage, pauseBacklog},
		"invalid orders":         {invalidOrders(0, 20), worker.NotDone(), 3 * time.Hour, pauseBacklog - 20},
	} {
		t.Run(name, func(t *testing.T) {
			pauseSetup{}.withBacklog(t, pauseBacklog, func(e *env) {
				c := pauseSetup{}.config()
				c.Claim.Reconciler = answering{found: tt.found}
				e.handler = newGateway(tt.answer)
				e.start(c)

				e.await(tt.limit, "drained", e.drained)
				require.Equal(e, tt.stored, e.count(worker.EventCreated))
			})
		})
	}
}

func TestPause_IsReportedAndAnOperatorStartsAProbe(t *testing.T) {
	t.Parallel()

	for _, local := range []bool{true, false} {
		t.Run(fmt.Sprint("local ", local), func(t *testing.T) {
			s := pauseSetup{deferral: !local}
			s.withBacklog(t, pauseBacklog, func(e *env) {
				var up atomic.Bool
				g := newGateway(failingIf(func(gatewayCall) bool { return !up.Load() }))
				e.handler = g
				w := e.start(s.config())

				retryNow := func() {
					defer time.Sleep(2 * time.Minute)
					if local {
						w.RetryNow()
						return
					}

					client, err := e.client()
					require.NoError(e, err)
					defer client.Close(context.Background())

					r, err := client.NewReceiverForQueue("orders", nil)
					require.NoError(e, err)
					for _, m := range w.Retries()[:10] {
						require.NoError(e, worker.RetryDeferred(e.Context(), r, m.SequenceNumber, 10))
					}
				}

				time.Sleep(time.Hour)
				before := g.failures()
				e.await(time.Hour, "a probe", func() bool { return g.failures() > before })

				require.Equal(e, []string{"handler"}, unreadyParts(w.Health()))
				require.Len(e, e.logs.lines("handler_outage"), 1)
				require.Equal(e, "step charge", e.logs.lines("handler_outage")[0]["reason"])
				require.Equal(e, "handler_outage", e.logs.lines("not_ready")[0]["cause"])

				retryNow()
				require.Equal(e, before+2, g.failures(), "one more probe")

				up.Store(true)
				retryNow()
				require.True(e, e.drained())
				require.True(e, w.Health().Ready)
				require.Len(e, e.logs.lines("handler_recovered"), 1)
			})
		})
	}
}

func TestPause_HoldsAcrossReplicasAndRestarts(t *testing.T) {
	t.Parallel()

	const orders, starts = 300, 3
	for _, s := range pauseSetups {
		s.withBacklog(t, orders, func(e *env) {
			g := newGateway(downFor(2 * briefOutage))
			e.handler = g
			w := e.start(s.config())
			e.start(s.config())

			time.Sleep(briefOutage)
			e.stop(w)
			e.start(s.config())

			e.awaitAllBut(g, orders, 4*briefOutage)
			require.LessOrEqual(e, g.failures(), 50*starts)
			g.requireNoSecondCall(e)
		})
	}
}
