package e2e_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
)

// Reads succeed but creates hang, and the worker restarts up to MaxDeliveryCount times. The write
// probe at startup keeps the restarts from exhausting deliveries.
func TestRestart_HangingWritesDeadLetterNothing(t *testing.T) {
	t.Parallel()

	const messages = 10
	for _, tt := range []struct {
		name       string
		restarts   int
		probeHangs bool
	}{
		{"every create hangs", 10, true},
		{"only order creates hang", 9, false}, // the tenth delivery is the last
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()

			inBubble(t, testenv.Options{}, func(w *env) {
				w.skipAudit = true
				for i := range messages {
					rule := fault.On(history.CreateDocument).Always().Before(fault.Wait(time.Hour))
					if !tt.probeHangs {
						rule = rule.Key(fmt.Sprintf("order-%d", i))
					}
					w.Faults.Add(rule)
					w.send(order(fmt.Sprintf("order-%d", i), `{"x":1}`))
				}

				for range tt.restarts {
					r := w.start()
					time.Sleep(time.Minute)
					r.stopAndWait()
				}

				deliveries := w.History.Count(func(e history.Event) bool { return e.Op == history.Lock && e.Effect })
				if tt.probeHangs {
					require.Zero(t, deliveries, "nothing is received until the write probe succeeds")
				}

				require.LessOrEqual(t, deliveries, tt.restarts, "one message for each process")
				w.Faults.Clear()
				w.start()
				w.waitDrained(time.Hour)
				require.Empty(t, w.deadLetters())
				require.Len(t, w.Stored(), messages)
			})
		})
	}
}
