package worker_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/storetest"
)

func TestRelay_OnlyOneReplicaSends(t *testing.T) {
	t.Parallel()

	outboxBubble(t, func(e *env) {
		first, second := e.start(sending(e)), e.start(sending(e))
		require.NoError(e, e.broker.SetStatus("stock", servicebus.Disabled))
		e.sendOrders("o-", 20)
		e.await(5*time.Minute, "drained", e.drained)
		require.NoError(e, e.broker.SetStatus("stock", servicebus.Active))

		e.await(10*time.Minute, "all sent", func() bool { return len(unique(e.arrivedAt("stock"))) == 40 })
		time.Sleep(10 * time.Minute)
		require.Len(e, e.arrivedAt("stock"), 40, "nothing is sent twice")

		e.stop(first)
		e.stop(second)
	})
}

func TestRelay_SkipsForeignDestinations(t *testing.T) {
	t.Parallel()

	outboxBubble(t, func(e *env) {
		require.NoError(e, e.broker.SetStatus("stock", servicebus.Disabled))
		w := e.start(sending(e))
		e.send("1", `{}`)
		e.await(time.Minute, "drained", e.drained)
		e.stop(w)
		require.NoError(e, e.broker.SetStatus("stock", servicebus.Active))

		other := sending(e)
		other.Outbox.Destinations = []string{"parcels"}
		w = e.start(other)
		time.Sleep(time.Hour)

		require.Empty(e, e.arrivedAt("stock"), "the name may mean a different queue in this namespace")
		require.Contains(e, e.logs.lines("outbox_waiting")[0]["error"], "WORKER_DESTINATIONS")
		left, err := e.mem.Overdue(e.Context(), time.Hour, 10, anyOutbox)
		require.NoError(e, err)
		require.Len(e, left, 1, "the outbox is unchanged")
		e.stop(w)
	})
}

func TestRelay_RejectsStaleOutbox(t *testing.T) {
	t.Parallel()

	outboxBubble(t, func(e *env) {
		require.NoError(e, e.broker.SetStatus("stock", servicebus.Disabled))
		w := e.start(sending(e))
		e.send("1", `{}`)
		e.await(time.Minute, "drained", e.drained)
		e.stop(w)
		left, err := e.mem.Overdue(e.Context(), 0, 10, anyOutbox)
		require.NoError(e, err)
		require.Len(e, left, 1)

		require.NoError(e, e.broker.SetStatus("stock", servicebus.Active))
		c := sending(e)
		p, err := worker.NewPipeline(c, e.mem, e.handler)
		require.NoError(e, err)

		_, err = p.Relay(e.Context(), left[0])
		require.NoError(e, err)
		_, err = p.Relay(e.Context(), left[0])
		var moved *worker.StateMovedError
		require.ErrorAs(e, err, &moved)
		require.Len(e, e.arrivedAt("stock"), 2)
		require.NoError(e, c.Outbox.Sender.Close(e.Context()))
	})
}

// lossyOutbox injects errors into Sent.
type lossyOutbox struct {
	*storetest.Faulty
	sent func() error
}

func (l lossyOutbox) Sent(ctx context.Context, u worker.Unsent) error {
	if err := l.sent(); err != nil {
		return err
	}
	return l.Faulty.Sent(ctx, u)
}

// Without the delete permission, each process sends an outbox only once.
func TestRelay_RemembersUnrecordedSends(t *testing.T) {
	t.Parallel()

	outboxBubble(t, func(e *env) {
		w, err := worker.New(worker.Config{Observer: e, Outbox: sending(e).Outbox},
			worker.NewBroker(e.client, "orders"), lossyOutbox{e.store, func() error {
				return &worker.MisconfiguredError{Cause: errors.New("no delete permission")}
			}}, e.handler)

		require.NoError(e, err)
		ctx, cancel := context.WithCancel(e.Context())
		done := make(chan struct{})
		go func() { defer close(done); _ = w.Run(ctx) }()
		e.send("1", `{}`)
		e.await(time.Minute, "drained", e.drained)
		time.Sleep(30 * time.Minute)

		require.Len(e, e.arrivedAt("stock"), 2)
		require.ErrorContains(e, e.seen(worker.EventWaiting)[0].Err, "no delete permission")
		cancel()
		<-done
		other := e.start(sending(e))
		e.await(5*time.Minute, "relayed", func() bool { return e.count(worker.EventRelayed) == 1 })

		require.Len(e, e.arrivedAt("stock"), 4)
		require.Len(e, unique(e.arrivedAt("stock")), 2)
		time.Sleep(10 * time.Minute)
		require.Len(e, e.arrivedAt("stock"), 4, "no resend after the send is recorded")
		e.stop(other)
	})
}

// contestedOutbox loses every race for the orders whose IDs start with "contested".
type contestedOutbox struct{ *storetest.Faulty }

func (c contestedOutbox) TakeUp(ctx context.Context, u worker.Unsent) (worker.Unsent, error) {
	if strings.HasPrefix(u.DocumentID, "contested") {
		return u, &worker.StateMovedError{Document: u.DocumentID}
	}
	return c.Faulty.TakeUp(ctx, u)
}

func TestRelay_LostRacesStarveNoOutbox(t *testing.T) {
	t.Parallel()

	outboxBubble(t, func(e *env) {
		e.store = storetest.NewFaulty(contestedOutbox{e.store})
		require.NoError(e, e.broker.SetStatus("stock", servicebus.Disabled))
		c := sending(e)
		c.Concurrency = 1
		e.start(c)
		e.enqueue("contested", 20)
		e.enqueue("free", 20)
		e.await(time.Minute, "drained", e.drained)
		require.NoError(e, e.broker.SetStatus("stock", servicebus.Active))

		e.await(6*time.Hour, "the free ones sent", func() bool { return len(e.arrivedAt("stock")) == 40 })
	})
}

// sweptOutbox counts the sweeps of a relay.
type sweptOutbox struct {
	*storetest.Faulty
	sweeps *atomic.Int64
}

func (s sweptOutbox) Overdue(
	ctx context.Context, idle time.Duration, limit int, wanted func(worker.Unsent) bool,
) ([]worker.Unsent, error) {
	if idle == 0 {
		s.sweeps.Add(1)
	}
	return s.Faulty.Overdue(ctx, idle, limit, wanted)
}

func TestRelay_SweepsMoreOftenOnlyDuringAnOutage(t *testing.T) {
	t.Parallel()

	outboxBubble(t, func(e *env) {
		var sweeps atomic.Int64
		perHour := func() int64 {
			time.Sleep(5 * time.Minute)
			sweeps.Store(0)
			time.Sleep(time.Hour)
			return sweeps.Load()
		}

		e.store = storetest.NewFaulty(sweptOutbox{e.store, &sweeps})
		e.start(sending(e))
		require.InDelta(e, 60, perHour(), 15, "idle")

		require.NoError(e, e.broker.SetStatus("stock", servicebus.Disabled))
		e.enqueue("order", 3)
		require.InDelta(e, 240, perHour(), 30, "outage")

		require.NoError(e, e.broker.SetStatus("stock", servicebus.Active))
		require.InDelta(e, 60, perHour(), 15, "recovered")
	})
}
