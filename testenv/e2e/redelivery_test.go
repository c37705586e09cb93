package e2e_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/traffic"
)

// The lookup before a redelivery has no session token. If the replica lags and the primary is busy,
// the copy of the inbox record in the first document is used.
func TestRedelivery_FallsBackToFirstDocument(t *testing.T) {
	inBubble(t, testenv.Options{Faults: fault.Script()}, func(w *env) {
		w.records = true
		victim := w.startShop()
		record := "1~part.inbox-record"
		w.Faults.Add(fault.On(history.Complete).Key("1").Before(dropRequest(fault.Call(victim.kill))))

		w.send(traffic.Message{
			ID:     "1",
			Body:   []byte(`{"amount":40}`),
			Kind:   traffic.New,
			Type:   traffic.TypeOrder,
			Entity: "1",
		})

		w.waitFor(time.Minute, "the worker to die", victim.gate.isCut)
		w.Faults.Add(
			fault.On(history.ReadDocument).Key(record).Always().Before(fault.Action{Kind: fault.Lag}),
			fault.On(history.ExecuteBatch).Key(record).Always().Before(fault.Reply(449, 0)),
		)

		w.startShop()
		w.waitDrained(5 * time.Minute)
		require.Empty(t, w.deadLetters())
		require.Zero(t, w.History.Count(func(e history.Event) bool {
			return e.Op == history.ReadDocument && e.Key == record && e.Status == 200
		}))
	})
}
