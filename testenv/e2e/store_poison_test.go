package e2e_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker/reason"
)

// The store fails permanently for some messages, with responses that look like an outage. Other
// messages must still commit, and the failing ones must be dead-lettered with the real cause.
func TestStore_PoisonMessageDoesNotBlockQueue(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	for _, tt := range []struct {
		name     string
		response fault.Action
		bad      int
	}{
		{"an internal error", fault.Reply(500, 0), 1},
		{"service unavailable", fault.Reply(503, 0), 1},
		{"forbidden", fault.Reply(403, 0), 1},
		{"a wrong partition key", fault.Reply(400, 1001), 1},
		{"no reply", fault.DropReply(), 1},
		{"an internal error for more messages than there are slots", fault.Reply(500, 0), 20},
		{"forbidden for more messages than there are slots", fault.Reply(403, 0), 20},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()

			longTTL := func(q *servicebus.Queue) { q.DefaultMessageTimeToLive = 14 * 24 * time.Hour }
			inBubble(t, testenv.Options{Adjust: longTTL}, func(w *env) {
				w.expect.Drained = false
				w.skipAudit = true
				for i := range tt.bad {
					id := fmt.Sprintf("bad-%d", i)
					w.Faults.Add(fault.On("cosmosdb.*").Key(id).Always().Before(tt.response))
					w.send(order(id, `{"x":1}`))
				}

				w.start()
				time.Sleep(5 * time.Minute)
				for i := range 100 {
					w.send(order(fmt.Sprintf("good-%d", i), `{"x":1}`))
				}

				good := 100
				w.waitFor(time.Hour, "the good orders to be stored", func() bool { return len(w.Stored()) == good })
				for ; len(w.deadLetters()) < tt.bad; good++ { // successful commits rule out an outage
					require.Less(t, good, 1000, "the bad messages are not dead-lettered")
					w.send(order(fmt.Sprintf("good-%d", good), `{"x":1}`))
					time.Sleep(time.Minute)
				}

				for _, m := range w.deadLetters() {
					if tt.bad == 1 {
						require.Equal(t, reason.NeverStorable, m.DeadLetterReason)
						continue
					}

					// Messages waiting for a slot can lose their locks, so the broker may
					// dead-letter them first.
					require.Contains(t, []string{reason.NeverStorable, reason.MaxDeliveryCountExceeded},
						m.DeadLetterReason)
				}
			})
		})
	}
}
