package worker_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/storetest"
)

func TestSessionMaxCrashes_LeavesForeignStateAlone(t *testing.T) {
	t.Parallel()

	for name, state := range map[string]string{
		"object": `{"cart":1}`,
		"null":   `null`,
		"binary": "\x00\xff",
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, servicebus.Queue{RequiresSession: true}, func(e *env) {
				e.sendSessions(1, 3)
				client, err := e.client()
				require.NoError(e, err)
				r, err := client.AcceptSessionForQueue(e.Context(), "orders", "s0", nil)
				require.NoError(e, err)
				require.NoError(e, r.SetSessionState(e.Context(), []byte(state), nil))
				require.NoError(e, client.Close(e.Context()))

				var fatal atomic.Bool
				e.handler = worker.HandlerFunc(func(ctx context.Context, _ worker.Message) (worker.Effects, error) {
					fatal.Store(true)
					<-ctx.Done()
					return worker.Effects{}, ctx.Err()
				})

				c := defaultSessions()
				c.SessionMaxCrashes = 2
				for range c.SessionMaxCrashes + 1 {
					w := e.start(c)
					e.await(time.Minute, "the fatal message runs", func() bool { return fatal.Swap(false) })
					e.kill(w)
				}

				e.handler = worker.HandlerFunc(order)
				e.start(c)
				e.awaitStored(time.Minute, 3)
				require.Empty(e, e.deadLetters())
				require.Equal(e, 1, e.ops(history.SetSessionState), "only the other program writes the state")
			})
		})
	}
}

func TestSessionMaxCrashes_CountsDeathsOutsideTheHandler(t *testing.T) {
	t.Parallel()

	for name, arrange := range map[string]func(e *env, reach func(id string)){
		"routing": func(e *env, reach func(string)) {
			by := func(m worker.Message) string {
				reach(m.MessageID)
				return "order"
			}
			e.handler = worker.Route(by, map[string]worker.Handler{"order": e.handler}, worker.RejectUnknown)
		},
		"commit": func(e *env, reach func(string)) {
			e.store.OnCommit(func(_ int, c worker.Commit) *storetest.Fault {
				if c.MessageID != "s0-0" {
					return nil
				}
				return &storetest.Fault{Err: context.Canceled, Before: func(context.Context) { reach(c.MessageID) }}
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, servicebus.Queue{RequiresSession: true}, func(e *env) {
				var fatal atomic.Bool
				arrange(e, func(id string) {
					if id == "s0-0" {
						fatal.Store(true)
						time.Sleep(time.Minute)
					}
				})
				e.sendSessions(1, 2)

				c := defaultSessions()
				c.SessionMaxCrashes = 2
				for range c.SessionMaxCrashes {
					w := e.start(c)
					e.await(time.Minute, "the fatal step", func() bool { return fatal.Swap(false) })
					e.kill(w)
				}

				e.start(c)
				e.awaitStored(30*time.Second, 1)
				require.False(e, fatal.Load())
				require.Len(e, e.deadLetters(), 1)
				require.Contains(e, e.deadLetters()[0].DeadLetterErrorDescription, "died 2 times")
			})
		})
	}
}

func TestSessionMaxCrashes_IgnoresDeathsWhileWaiting(t *testing.T) {
	t.Parallel()

	for name, arrange := range map[string]func(e *env){
		"for a retry": func(e *env) {
			e.handler = worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
				return worker.Effects{}, worker.RetryAfter(time.Minute, errNoTaxRate)
			})
		},
		"for the store": func(e *env) {
			e.store.OnCommit(func(int, worker.Commit) *storetest.Fault {
				return &storetest.Fault{Err: &worker.MisconfiguredError{Cause: errors.New("403")}}
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, servicebus.Queue{RequiresSession: true}, func(e *env) {
				arrange(e)
				e.sendSessions(1, 1)

				c := defaultSessions()
				c.SessionMaxCrashes = 2
				for range c.SessionMaxCrashes + 1 {
					w := e.start(c)
					time.Sleep(20 * time.Second)
					e.kill(w)
				}

				e.handler = worker.HandlerFunc(order)
				e.store.Up()
				e.start(c)
				e.awaitStored(2*time.Minute, 1)
			})
		})
	}
}
