package servicebus_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus/admin"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/servicebus"
)

// stop closes the broker and returns its checkpoint.
func (w *env) stop() []byte {
	w.t.Helper()
	w.Close()
	return w.checkpoint()
}

func (w *env) checkpoint() []byte {
	w.t.Helper()
	saved, err := json.Marshal(w.Checkpoint(nil))
	require.NoError(w.t, err)
	return saved
}

func restored(t *testing.T, o servicebus.Options, saved []byte) *env {
	t.Helper()
	w := start(t, o)
	require.NoError(t, w.Restore(saved))
	return w
}

func (w *env) storedAt(path string) []servicebus.Snapshot {
	w.t.Helper()
	all, err := w.Messages(path)
	require.NoError(w.t, err)
	return all
}

func TestRestore_KeepsMessagesAndEndsLocks(t *testing.T) {
	o := withQueue(func(q *servicebus.Queue) { q.RequiresDuplicateDetection = true })
	bubble(t, o, func(t *testing.T, w *env) {
		ctx := t.Context()
		later, never := message("later", "5"), message("never", "6")
		later.ScheduledEnqueueTime = new(time.Now().Add(30 * time.Minute))
		never.ScheduledEnqueueTime = new(time.Date(20000, 1, 1, 0, 0, 0, 0, time.UTC))
		w.send(message("dead", "1"), message("deferred", "2"), message("failed", "3"), message("locked", "\xff"),
			later, never)

		r := w.receiver()
		ms := take(t, r, 4)
		require.NoError(t, r.DeadLetterMessage(ctx, ms[0], &azservicebus.DeadLetterOptions{Reason: text("Why")}))
		require.NoError(t, r.DeferMessage(ctx, ms[1], nil))
		require.NoError(t, r.AbandonMessage(ctx, ms[2], nil))
		before, dead, size := w.storedAt("orders"), w.storedAt(dlq), w.counts().Bytes

		w = restored(t, o, w.stop())
		require.Equal(t, servicebus.Counts{Active: 2, Deferred: 1, Scheduled: 2, DeadLettered: 1, Bytes: size},
			w.counts())
		require.Equal(t, dead[0].Encoded, w.storedAt(dlq)[0].Encoded)
		for i, m := range w.storedAt("orders") {
			require.True(t, before[i].Expires.Equal(m.Expires), m.Key)
			if !before[i].Locked {
				require.Equal(t, before[i].Encoded, m.Encoded, m.Key)
			}
		}

		w.send(message("dead", "a duplicate"), message("new", "8"))
		r = w.receiver()
		ms = take(t, r, 3)
		require.Equal(t, []string{"failed", "locked", "new"}, idsOf(ms))
		require.Equal(t, []uint32{2, 1}, []uint32{ms[0].DeliveryCount, ms[1].DeliveryCount})
		require.Equal(t, []byte("\xff"), ms[1].Body)
		require.EqualValues(t, 8, *ms[2].SequenceNumber)

		ms, err := r.ReceiveDeferredMessages(ctx, []int64{2}, nil)
		require.NoError(t, err)
		require.Equal(t, []string{"deferred"}, idsOf(ms))

		time.Sleep(30 * time.Minute)
		require.Equal(t, 1, w.counts().Scheduled)
	})
}

func TestRestore_CountsTimeWhileStopped(t *testing.T) {
	o := withQueue(func(q *servicebus.Queue) {
		q.RequiresDuplicateDetection = true
		q.DeadLetteringOnMessageExpiration = true
	})
	bubble(t, o, func(t *testing.T, w *env) {
		timeout := message("timeout", "")
		timeout.ScheduledEnqueueTime = new(time.Now().Add(time.Minute))
		w.send(message("old", ""), timeout)
		saved := w.stop()

		time.Sleep(2 * time.Hour)
		w = restored(t, o, saved)
		w.send(message("old", "no longer a duplicate"))
		require.Equal(t, []string{"timeout", "old"}, idsOf(take(t, w.receiver(), 2)))
		require.Equal(t, "TTLExpiredException", w.storedAt(dlq)[0].DeadLetterReason)
	})
}

func TestRestore_KeepsSessions(t *testing.T) {
	bubble(t, sessionful(), func(t *testing.T, w *env) {
		w.send(sessionMessage("a", "1"), sessionMessage("a", "2"))
		take(t, w.accept("a"), 1)
		require.NoError(t, w.accept("idle").SetSessionState(t.Context(), []byte("state"), nil))
		saved := w.checkpoint()

		w = restored(t, sessionful(), saved)
		require.Equal(t, []string{"1", "2"}, idsOf(take(t, w.acceptNext(), 2)))
		state, err := w.accept("idle").GetSessionState(t.Context(), nil)
		require.NoError(t, err)
		require.Equal(t, "state", string(state))

		require.ErrorContains(t, open(t, servicebus.Options{}).Restore(saved), `queue "orders": it holds sessions`)

		time.Sleep(2 * time.Hour)
		require.Zero(t, restored(t, sessionful(), saved).counts().Total(), "the session expired as a whole")
	})
}

func TestRestore_DoesNotReuseSequenceNumbersAfterCrash(t *testing.T) {
	bubble(t, servicebus.Options{}, func(t *testing.T, w *env) {
		saved := w.checkpoint()
		w.send(message("lost", ""))

		next := restored(t, servicebus.Options{}, saved)
		next.send(message("new", ""))
		require.Greater(t, next.storedAt("orders")[0].Sequence, w.storedAt("orders")[0].Sequence)
	})
}

func TestRestore_MergesConfigurationAndRuntimeEntities(t *testing.T) {
	configured := func(rules ...servicebus.Rule) servicebus.Options {
		return servicebus.Options{Config: servicebus.Config{Topics: []servicebus.Topic{{
			Name:          "events",
			Subscriptions: []servicebus.Subscription{{Queue: servicebus.Queue{Name: "all"}, Rules: rules}},
		}}}}
	}
	rulesOf := func(w *env, subscription string) []admin.RuleProperties {
		page, err := w.admin().NewListRulesPager("events", subscription, nil).NextPage(w.t.Context())
		require.NoError(w.t, err)
		return page.Rules
	}
	declared := servicebus.Rule{Name: "eu", Filter: servicebus.CorrelationFilter{Properties: map[string]any{"n": 1}}}

	bubble(t, configured(declared), func(t *testing.T, w *env) {
		c, ctx := w.admin(), t.Context()
		made, err := c.CreateQueue(ctx, "made", &admin.CreateQueueOptions{Properties: &admin.QueueProperties{
			LockDuration: text("PT30S"), UserMetadata: text("note"),
		}})
		require.NoError(t, err)
		_, err = c.CreateSubscription(ctx, "events", "late", nil)
		require.NoError(t, err)
		_, err = c.DeleteRule(ctx, "events", "late", "$Default", nil)
		require.NoError(t, err)
		_, err = c.CreateRule(ctx, "events", "all", &admin.CreateRuleOptions{
			Name:   text("large"),
			Filter: &admin.SQLFilter{Expression: "n > @n", Parameters: map[string]any{"@n": 5}},
			Action: &admin.SQLAction{Expression: "SET size = @s", Parameters: map[string]any{"@s": "L"}},
		})
		require.NoError(t, err)
		w.send(message("1", ""))
		rules := rulesOf(w, "all")
		saved := w.stop()

		w = restored(t, configured(declared), saved)
		got, err := w.admin().GetQueue(ctx, "made", nil)
		require.NoError(t, err)
		require.Equal(t, made.QueueProperties, got.QueueProperties)
		require.Equal(t, rules, rulesOf(w, "all"))
		require.Empty(t, rulesOf(w, "late"))
		require.JSONEq(t, string(saved), string(w.stop()))

		changed := configured(servicebus.Rule{Name: "other"})
		changed.Config.Queues = []servicebus.Queue{{Name: "ORDERS", LockDuration: 5 * time.Second}, {Name: "added"}}
		w = restored(t, changed, saved)
		require.Len(t, rulesOf(w, "all"), 1)
		require.Empty(t, w.storedAt("added"))
		require.Equal(t, 5*time.Second, time.Until(*take(t, w.receiver(), 1)[0].LockedUntil))

		require.ErrorContains(t, w.Restore(saved), "has received messages")
		require.ErrorContains(t, open(t, sessionful()).Restore(saved), "holds messages without sessions")
		require.ErrorContains(t, open(t, withQueue(func(q *servicebus.Queue) { q.Name = "events" })).Restore(saved),
			`topic "events": it is now declared as a queue`)
	})
}
