package worker_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
)

// slowRenewals is a broker whose session lock renewals take a while and, like the SDK's, do not
// return the moment that their context ends. It counts those that overlap.
type slowRenewals struct {
	worker.SessionBroker
	takes time.Duration

	running, finished, overlaps atomic.Int64
	// closedEarly is true if a session was closed during a renewal.
	closedEarly atomic.Bool
}

func (b *slowRenewals) OpenSessions(ctx context.Context) (worker.SessionAcceptor, error) {
	a, err := b.SessionBroker.OpenSessions(ctx)
	return slowAcceptor{a, b}, err
}

type slowAcceptor struct {
	worker.SessionAcceptor
	broker *slowRenewals
}

func (a slowAcceptor) Accept(ctx context.Context) (worker.SessionReceiver, error) {
	r, err := a.SessionAcceptor.Accept(ctx)
	return slowSession{r, a.broker}, err
}

type slowSession struct {
	worker.SessionReceiver
	broker *slowRenewals
}

func (s slowSession) RenewMessageLock(
	ctx context.Context, m *azservicebus.ReceivedMessage, o *azservicebus.RenewMessageLockOptions,
) error {
	b := s.broker
	if b.running.Add(1) > 1 {
		b.overlaps.Add(1)
	}
	defer b.running.Add(-1)
	defer b.finished.Add(1)

	err := s.SessionReceiver.RenewMessageLock(context.WithoutCancel(ctx), m, o)
	time.Sleep(b.takes)
	return err
}

func (s slowSession) Close(ctx context.Context) error {
	if s.broker.running.Load() > 0 {
		s.broker.closedEarly.Store(true)
	}
	return s.SessionReceiver.Close(ctx)
}

func TestSession_CloseWaitsBrieflyForRenewal(t *testing.T) {
	for _, tt := range []struct {
		name         string
		renewalTakes time.Duration
		closedEarly  bool
	}{
		{name: "the renewal returns", renewalTakes: 500 * time.Millisecond},
		{name: "the renewal is stuck", renewalTakes: 2 * time.Second, closedEarly: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, sessionQueue(), func(e *env) {
				c := sessionConfig()
				c.StoreTimeout = time.Second // so that the commit needs no renewal
				e.handler = pausing(c.LockDuration/2 + 100*time.Millisecond)
				b := &slowRenewals{
					SessionBroker: worker.NewBroker(e.client, "orders").(worker.SessionBroker),
					takes:         tt.renewalTakes,
				}

				e.sendSessions(1, 1)
				w := e.startWithBroker(c, b)
				time.Sleep(c.LockDuration/2 + 50*time.Millisecond)
				require.EqualValues(e, 1, b.running.Load())

				e.stop(w)
				require.Equal(e, tt.closedEarly, b.closedEarly.Load())
				require.True(e, e.drained())
			})
		})
	}
}

// The SDK writes a session's expiry without synchronisation, so overlapping renewals are a data
// race. In each case the handler returns just after the renewal at half the lock has begun.
func TestSession_RenewalsNeverOverlap(t *testing.T) {
	for _, tt := range []struct {
		name                       string
		storeTimeout, renewalTakes time.Duration
	}{
		{"a commit needs a longer lock", 15 * time.Second, time.Second},
		{"the next receive needs a longer lock", time.Second, time.Second},
		{"a cancelled renewal outlasts its grace period", time.Second, 2500 * time.Millisecond},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, sessionQueue(), func(e *env) {
				c := sessionConfig()
				c.StoreTimeout = tt.storeTimeout
				e.handler = pausing(c.LockDuration/2 + 100*time.Millisecond)
				b := &slowRenewals{
					SessionBroker: worker.NewBroker(e.client, "orders").(worker.SessionBroker),
					takes:         tt.renewalTakes,
				}

				e.sendSessions(1, 3)
				e.startWithBroker(c, b)
				e.await(5*time.Minute, "all processed", e.drained)

				require.Positive(e, b.finished.Load())
				require.Zero(e, b.overlaps.Load())
				require.Equal(e, 1, e.maxDeliveries(), "the lock was kept")
				e.requireSessionOrder(1, 3)
			})
		})
	}
}

func defaultSessions() worker.Config {
	c := retryConfig(false)
	c.Sessions = true
	return c
}

// sendNamedSessions sends n messages to each session, with the IDs "<prefix><session>-<n>".
func (e *env) sendNamedSessions(prefix string, sessions, n int) {
	var all []*azservicebus.Message
	for s := range sessions {
		session := fmt.Sprint(prefix, s)
		for i := range n {
			id := fmt.Sprint(session, "-", i)
			all = append(all, &azservicebus.Message{MessageID: &id, SessionID: &session, Body: []byte(`{}`)})
		}
	}
	e.sendAll(all...)
}

func TestSession_PoisonDoesNotDelayOtherSessions(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	for _, n := range []int{16, 500} {
		bubble(t, servicebus.Queue{RequiresSession: true}, func(e *env) {
			e.failBadWith(errNoTaxRate)
			e.sendNamedSessions("bad", n, 1)
			e.start(defaultSessions())

			for i := range 3 {
				e.sendNamedSessions(fmt.Sprint("good", i), 1, 1)
				e.awaitStored(10*time.Second, i+1)
				time.Sleep(time.Minute)
			}
		})
	}
}

func TestSession_OutageKeepsOrderThroughRestarts(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	for _, tt := range []struct {
		err      error
		sessions int
		lasts    time.Duration
	}{{errNoTaxRate, 20, 3 * time.Hour}, {errPayments, 3, 24 * time.Hour}} {
		bubble(t, servicebus.Queue{RequiresSession: true}, func(e *env) {
			f := e.failBadWith(tt.err)
			e.sendNamedSessions("bad", tt.sessions, 5)
			for range 10 {
				w := e.start(defaultSessions())
				time.Sleep(time.Minute)
				e.stop(w)
			}

			e.start(defaultSessions())
			time.Sleep(tt.lasts)
			f.fixed.Store(true)
			e.awaitStored(time.Minute, tt.sessions*5)
			e.requireSessionOrder(tt.sessions, 5)
		})
	}
}

func TestSessionMaxCrashes_DeadLettersFatalMessage(t *testing.T) {
	t.Parallel()

	for stop, stored := range map[bool]int{false: 11, true: 10} {
		bubble(t, servicebus.Queue{RequiresSession: true}, func(e *env) {
			var fatal atomic.Bool
			e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
				if m.MessageID == "s0-1" {
					fatal.Store(true)
					<-ctx.Done()
					return worker.Effects{}, ctx.Err()
				}
				time.Sleep(time.Second)
				return order(ctx, m)
			})
			e.sendSessions(4, 3)

			c := defaultSessions()
			c.SessionMaxCrashes = 2
			c.StopSessions = stop
			for range c.SessionMaxCrashes {
				w := e.start(c)
				e.await(time.Minute, "the fatal message runs", func() bool { return fatal.Swap(false) })
				e.kill(w)
			}

			e.start(c)
			time.Sleep(time.Minute)
			require.False(e, fatal.Load())
			require.Equal(e, stored, e.mem.Len())
			require.Len(e, e.deadLetters(), 1)
			require.Contains(e, e.deadLetters()[0].DeadLetterErrorDescription, "died 2 times")
		})
	}
}
