package e2e_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/traffic"
)

// Kills the worker before and after each operation from receive to settlement.
func TestWorker_CrashAtEveryStep(t *testing.T) {
	const plain, withLines, other = `{"amount":40}`, `{"amount":40,"lines":[{"sku":"a"},{"sku":"b"}]}`, `{"amount":41}`
	first := []traffic.Message{order("stored", plain)}
	tests := []struct {
		name  string
		first []traffic.Message // processed before the crash
		then  traffic.Message
		ops   []string
	}{
		{
			name: "a new order",
			then: order("1", plain),
			ops:  []string{history.Lock, history.CreateDocument, history.Complete},
		},
		{
			name: "a new order with lines",
			then: order("1", withLines),
			ops:  []string{history.Lock, history.ExecuteBatch, history.Complete},
		},
		{
			name:  "a duplicate",
			first: first,
			then:  order("stored", plain),
			ops:   []string{history.Lock, history.CreateDocument, history.ReadDocument, history.Complete},
		},
		{
			name:  "a duplicate with lines",
			first: []traffic.Message{order("stored", withLines)},
			then:  order("stored", withLines),
			ops:   []string{history.Lock, history.ExecuteBatch, history.ReadDocument, history.Complete},
		},
		{
			name:  "a conflict",
			first: first,
			then:  order("stored", other),
			ops:   []string{history.Lock, history.CreateDocument, history.ReadDocument, history.DeadLetter},
		},
		{
			name: "an unreadable body",
			then: traffic.Message{ID: "1", Body: []byte(`{`), Kind: traffic.Unreadable},
			ops:  []string{history.Lock, history.DeadLetter},
		},
	}

	phases := map[fault.Phase]string{fault.Before: "before", fault.After: "after"}
	for _, tt := range tests {
		for _, op := range tt.ops {
			for phase, word := range phases {
				t.Run(fmt.Sprintf("%s, killed %s %s", tt.name, word, op), func(t *testing.T) {
					inBubble(t, testenv.Options{}, func(w *env) {
						victim := w.start()
						w.send(tt.first...)
						w.waitDrained(time.Minute)
						died := false
						kill := fault.Call(func() { died = true; victim.kill() })
						rule := fault.On(op).Key(tt.then.ID)
						if phase == fault.Before {
							w.Faults.Add(rule.Before(dropRequest(kill)))
						} else {
							w.Faults.Add(rule.After(kill))
						}

						w.send(tt.then)
						w.waitFor(time.Minute, "the worker to die", func() bool { return victim.gate.isCut() })
						require.True(t, died)
						w.start()
						w.waitDrained(5 * time.Minute)
					})
				})
			}
		}
	}
}
