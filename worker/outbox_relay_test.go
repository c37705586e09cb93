package worker_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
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

func TestOutbox_DuplicatesLeaveYoungOutboxToOwner(t *testing.T) {
	t.Parallel()

	outboxBubble(t, func(e *env) {
		e.startWarm(sending(e))
		e.faults.Add(fault.On(history.Send).Entity("stock").Always().Before(fault.Wait(300 * time.Millisecond)))

		for range 4 {
			e.send("1", `{}`)
		}
		e.await(time.Minute, "all settled", e.drained)
		time.Sleep(10 * time.Minute)

		require.Equal(e, 3, e.count(worker.EventDuplicate))
		require.Len(e, e.arrivedAt("stock"), 2)
		require.Len(e, e.arrivedAt(auditPath), 1)
	})
}

func (e *env) createPatchTarget() {
	c := worker.Commit{DocumentID: "1", Changes: []worker.Change{setBalance("a", 0)}, WithoutRecord: true}
	_, err := e.mem.Commit(e.Context(), c)
	assert.NoError(e, err)
}

// requireFirstRunWins processes a message whose handler stores and announces its run number.
func (e *env) requireFirstRunWins() {
	var runs atomic.Int64
	e.handler = worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
		n := runs.Add(1)
		announcement := worker.Outgoing{Name: fmt.Sprint("run-", n), To: "stock", Body: []byte(`{}`)}
		return worker.Apply(worker.Patch("a", worker.Set("/n", n))).Send(announcement), nil
	})

	e.start(sending(e))
	e.send("1", `{}`)
	e.await(10*time.Minute, "drained", e.drained)

	state, err := e.mem.Read(e.Context(), "1", "a")
	require.NoError(e, err)
	require.Contains(e, string(state.Content), `"n":1`)
	require.EqualValues(e, 2, runs.Load())
	require.Equal(e, []string{"1~part.run-1"}, e.arrivedAt("stock"))
	require.Empty(e, e.deadLetters())
}

func TestOutbox_SendsCommittedRunAfterUnreadableRecord(t *testing.T) {
	t.Parallel()

	outboxBubble(t, func(e *env) {
		e.createPatchTarget()
		e.store.OnCommit(func(n int, _ worker.Commit) *storetest.Fault {
			if n > 1 {
				return nil
			}
			return &storetest.Fault{Applied: true, Err: &worker.UncertainError{Cause: errors.New("empty record")}}
		})

		e.requireFirstRunWins()
	})
}

func TestOutbox_SendsCommittedRunAfterLateWrite(t *testing.T) {
	t.Parallel()

	outboxBubble(t, func(e *env) {
		var late worker.Commit
		e.store.OnCommit(func(n int, c worker.Commit) *storetest.Fault {
			switch n {
			case 1:
				late = c
				return &storetest.Fault{Err: &worker.UnavailableError{Cause: errors.New("timeout"), Ambiguous: true}}
			case 3: // the second commit found no target, so the handler ran again
				e.createPatchTarget()
				_, err := e.store.Store.Commit(e.Context(), late)
				assert.NoError(e, err)
			}
			return nil
		})

		e.requireFirstRunWins()
	})
}

// unreadableOutbox fails a number of outbox reads.
type unreadableOutbox struct {
	*storetest.Faulty
	failures atomic.Int64
}

func (s *unreadableOutbox) Pending(ctx context.Context, partition, documentID string) (worker.Unsent, error) {
	if s.failures.Add(-1) >= 0 {
		return worker.Unsent{}, &worker.UnavailableError{Cause: errors.New("503")}
	}
	return s.Faulty.Pending(ctx, partition, documentID)
}

func TestReplayReply_SurvivesFailedRead(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]worker.Config{
		"commit":   {},
		"lookup":   {LookFirst: true},
		"claims":   {Claim: worker.ClaimConfig{Lease: lease}},
		"sessions": sessionConfig(),
	} {
		for _, failures := range []int64{1, 30} {
			t.Run(fmt.Sprint(name, "/", failures), func(t *testing.T) {
				queues := []servicebus.Queue{{RequiresSession: c.Sessions}, {Name: "stock"}}
				bubbleWith(t, servicebus.Options{Config: servicebus.Config{Queues: queues}}, func(e *env) {
					store := &unreadableOutbox{Faulty: e.store}
					e.store = storetest.NewFaulty(store)
					e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
						effects, err := orderSending(worker.Reply(m, nil))(ctx, m)
						return effects.ReplayReply(24 * time.Hour), err
					})

					c.Outbox = sending(e).Outbox
					w := e.start(c)
					request := func() {
						e.sendAll(&azservicebus.Message{
							MessageID: new("1"), SessionID: new("s"), ReplyTo: new("stock"), Body: []byte(`{}`),
						})
						e.await(time.Hour, "drained", e.drained)
					}

					request()
					time.Sleep(time.Minute)
					store.failures.Store(failures)
					request()

					require.Len(e, e.arrivedAt("stock"), 2)
					require.Empty(e, e.deadLetters())
					e.stop(w)
				})
			})
		}
	}
}

func TestReplayReply_SurvivesUnrecordedSend(t *testing.T) {
	t.Parallel()

	queues := []servicebus.Queue{{}, {Name: "stock"}}
	bubbleWith(t, servicebus.Options{Config: servicebus.Config{Queues: queues}}, func(e *env) {
		e.store = storetest.NewFaulty(lossyOutbox{e.store, func() error {
			return &worker.UnavailableError{Cause: errors.New("503")}
		}})
		e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			effects, err := orderSending(worker.Reply(m, nil))(ctx, m)
			return effects.ReplayReply(24 * time.Hour), err
		})

		w := e.start(sending(e))
		for range 2 {
			e.sendAll(&azservicebus.Message{MessageID: new("1"), ReplyTo: new("stock"), Body: []byte(`{}`)})
			e.await(time.Minute, "drained", e.drained)
		}

		require.Len(e, e.arrivedAt("stock"), 2)
		e.stop(w)
	})
}
