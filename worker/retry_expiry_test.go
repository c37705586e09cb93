package worker_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
	"github.com/orderworker/orderworker/worker/storetest"
)

// inEveryMode runs f with locks, deferral and sessions, on a queue that drops expired messages.
func inEveryMode(t *testing.T, ttl time.Duration, f func(*env, worker.Config)) {
	t.Helper()
	for name, c := range map[string]worker.Config{
		"locks":    retryConfig(false),
		"deferral": retryConfig(true),
		"sessions": defaultSessions(),
	} {
		t.Run(name, func(t *testing.T) {
			q := servicebus.Queue{RequiresSession: c.Sessions, DefaultMessageTimeToLive: ttl}
			bubble(t, q, func(e *env) {
				f(e, c)
				e.stopAll()

				time.Sleep(min(ttl, time.Hour))
				require.Zero(e, e.ops(history.Expired))
			})
		})
	}
}

// requireExpired checks that the only dead letter is the worker's, for expiry, and names the cause.
func (e *env) requireExpired(cause string) {
	e.Helper()
	dead := e.deadLetters()
	require.Len(e, dead, 1)
	require.Equal(e, reason.TTLExpired, dead[0].DeadLetterReason)
	require.Contains(e, dead[0].DeadLetterErrorDescription, cause)
	require.Equal(e, reason.TTLExpired, e.seen(worker.EventDeadLettered)[0].Reason)
}

// The worker's first commit is a trial, for which the other message has to wait.
func TestOutage_DoesNotUseUpHoldTime(t *testing.T) {
	t.Parallel()

	for name, ttl := range map[string]time.Duration{"expired": 8 * time.Minute, "unlimited": servicebus.Forever} {
		t.Run(name, func(t *testing.T) {
			inEveryMode(t, ttl, func(e *env, c worker.Config) {
				f := e.failBadWith(errPayments)
				e.store.OnCommit(func(int, worker.Commit) *storetest.Fault {
					return &storetest.Fault{Before: func(context.Context) { time.Sleep(time.Second) }}
				})
				e.sendNamedSessions("bad", 2, 1)
				e.start(c)

				time.Sleep(25 * time.Minute)
				f.fixed.Store(true)
				e.awaitStored(time.Minute, 2)
				require.Zero(e, e.count(worker.EventAbandoned))
			})
		})
	}
}

func TestExpiry_FailingMessageIsRetriedThenDeadLettered(t *testing.T) {
	t.Parallel()

	for name, tt := range map[string]struct {
		err     error
		outlive time.Duration
	}{
		"error":            {err: errNoTaxRate},
		"long RetryAfter":  {err: worker.RetryAfter(time.Hour, errNoTaxRate)},
		"short RetryAfter": {worker.RetryAfter(time.Minute, errNoTaxRate), 80 * time.Minute}, // its hold time
	} {
		t.Run(name, func(t *testing.T) {
			inEveryMode(t, 12*time.Minute, func(e *env, c worker.Config) {
				f := e.failBadWith(tt.err)
				e.sendNamedSessions("bad", 1, 1)
				e.start(c)

				time.Sleep(12*time.Minute - time.Second)
				require.Empty(e, e.deadLetters())
				runs := f.runs.Load()
				require.Less(e, runs, int64(40))

				time.Sleep(tt.outlive + 2*time.Second)
				require.Greater(e, f.runs.Load(), runs, "it runs once more when its time is up")
				e.requireExpired("no tax rate")
			})
		})
	}
}

func TestExpiry_TimeoutIsRetriedUnderTheLock(t *testing.T) {
	t.Parallel()

	inEveryMode(t, 4*time.Minute, func(e *env, c worker.Config) {
		c.HandlerTimeout = 10 * time.Second
		e.handler = pausing(time.Minute)
		e.sendNamedSessions("slow", 1, 1)
		e.start(c)

		time.Sleep(5 * time.Minute)
		e.requireExpired("timed out")
		require.Equal(e, 1, e.maxDeliveries())
	})
}

// An abandoned message would not be received again until the store is back.
func TestExpiry_StoreOutageKeepsTheLock(t *testing.T) {
	t.Parallel()

	for _, ttl := range []time.Duration{time.Minute, 20 * time.Minute} {
		t.Run(ttl.String(), func(t *testing.T) {
			inEveryMode(t, ttl, func(e *env, c worker.Config) {
				e.handler = slow(time.Second, func() {
					e.store.Down(&worker.UnavailableError{Cause: errors.New("down")})
				})
				e.sendNamedSessions("order", 1, 1)
				e.start(c)

				time.Sleep(25 * time.Minute)
				e.store.Up()
				e.awaitStored(2*time.Minute, 1)
			})
		})
	}
}

func TestExpiry_ShutdownDeadLetters(t *testing.T) {
	t.Parallel()

	for name, tt := range map[string]struct {
		fail  func(*env)
		after time.Duration
		cause string
	}{
		"expired":        {func(e *env) { e.failBadWith(errPayments) }, 9 * time.Minute, "payments is unavailable"},
		"nearly expired": {func(e *env) { e.failBadWith(errNoTaxRate) }, 7 * time.Minute, "no tax rate"},
		"running":        {func(e *env) { e.handler = pausing(time.Hour) }, 7 * time.Minute, "stopped"},
	} {
		t.Run(name, func(t *testing.T) {
			inEveryMode(t, 8*time.Minute, func(e *env, c worker.Config) {
				c.HandlerTimeout = 10 * time.Minute
				tt.fail(e)
				e.sendNamedSessions("bad", 1, 1)
				w := e.start(c)

				time.Sleep(tt.after)
				e.stop(w)
				e.requireExpired(tt.cause)
			})
		})
	}
}

// The message waits under its lock for longer than it lives. With deferral it was deferred once, so
// it stays deferred when it is abandoned, and its note says until when.
func TestExpiry_ShutdownReturnsMessageInTime(t *testing.T) {
	t.Parallel()

	inEveryMode(t, 20*time.Minute, func(e *env, c worker.Config) {
		f := e.failBadWith(worker.RetryAfter(11*time.Minute, errNoTaxRate))
		e.sendNamedSessions("bad", 1, 1)
		w := e.start(c)

		time.Sleep(12 * time.Minute)
		e.stop(w)
		f.fixed.Store(true)
		e.start(c)
		e.awaitStored(5*time.Minute, 1)
	})
}

// A message whose body is dropped depends on a peek, or else on a redelivery.
func TestExpiry_LargeBodyIsKept(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{DefaultMessageTimeToLive: 8 * time.Minute}, func(e *env) {
		f := e.failBadWith(errPayments)
		e.send("bad", fmt.Sprintf(`{"text":%q}`, strings.Repeat("x", 8<<10)))
		e.start(retryConfig(false))

		time.Sleep(9 * time.Minute)
		e.faults.Add(fault.On(history.Peek).Always().Before(fault.Reject("com.microsoft:server-busy")))
		f.fixed.Store(true)
		e.awaitStored(time.Minute, 1)
	})
}

func TestExpiry_CrowdedWorkerLosesNothing(t *testing.T) {
	t.Parallel()

	withAndWithoutDeferral(t, func(e *env, c worker.Config) {
		e.failBadWith(worker.RetryAfter(time.Minute, errNoTaxRate))
		for i := range 40 {
			id := fmt.Sprint("bad-", i)
			e.sendAll(&azservicebus.Message{MessageID: &id, Body: []byte(`{}`), TimeToLive: new(8 * time.Minute)})
		}

		c.Concurrency = 1
		c.Retry.HoldFor = time.Minute
		e.start(c)
		e.await(20*time.Minute, "drained", e.drained)
		require.Len(e, e.deadLetters(), 40)
	})
}

func TestExpiry_HeldMessagesCommitAfterARejectingStoreRecovers(t *testing.T) {
	t.Parallel()

	for _, failure := range []error{
		&worker.UnavailableError{Cause: errors.New("down")},
		&worker.UncertainError{Cause: errors.New("no response")},
	} {
		for _, n := range []int{1, 3, 8} {
			bubble(t, servicebus.Queue{DefaultMessageTimeToLive: 2 * time.Hour}, func(e *env) {
				e.startWarm(retryConfig(false))

				// The store passes its probes, so every message becomes a lone failure.
				e.store.OnCommit(func(int, worker.Commit) *storetest.Fault { return &storetest.Fault{Err: failure} })
				e.enqueue("order", n)
				time.Sleep(25 * time.Minute)

				e.store.Up()
				e.awaitStored(20*time.Minute, n)
			})
		}
	}
}
