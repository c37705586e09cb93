package e2e_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/scenario"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
)

// Runs the admission scenarios through the SDK clients, the worker and the store.
func TestAdmission_Scenarios(t *testing.T) {
	t.Parallel()

	for _, s := range scenario.Read(t, "../../worker/admission/testdata/cases.jsonl") {
		if s.Settings.Content == "json" || s.Settings.Content == "bytes" {
			continue // documents must be objects; the admission tests cover other content
		}

		t.Run(s.Name, func(t *testing.T) {
			t.Parallel()
			// Service Bus assigns missing message IDs, but some scenarios need them to stay null.
			broker := servicebus.Options{MaxMessageSize: 16 << 20, LeaveMessageIDNull: true}
			inBubble(t, testenv.Options{Broker: broker}, func(w *env) { w.play(s) })
		})
	}
}

// Service Bus assigns each copy a different ID.
func TestAdmission_MissingIDIsNotDeduplicated(t *testing.T) {
	t.Parallel()

	inBubble(t, testenv.Options{}, func(w *env) {
		w.skipAudit = true
		r := w.startWith(worker.HandlerFunc(func(_ context.Context, m worker.Message) (worker.Effects, error) {
			return worker.Create(worker.Document{Type: "order", Content: m.Body}), nil
		}), nil)

		sender := w.sender()
		for range 2 {
			require.NoError(w.t, sender.SendMessage(context.Background(),
				&azservicebus.Message{Body: []byte(`{"orderId":"1042"}`)}, nil))
		}

		w.waitDrained(time.Minute)
		synctest.Wait()
		require.Equal(w.t, scenario.Stored, w.outcomeOf(r, 1))
		require.Equal(w.t, scenario.Stored, w.outcomeOf(r, 2))
		require.Len(w.t, w.Stored(), 2)
	})
}

// play sends a scenario's messages one at a time and checks each outcome.
func (w *env) play(s scenario.Scenario) {
	w.skipAudit = true // the audit understands only generated traffic
	storeBody := worker.HandlerFunc(func(_ context.Context, m worker.Message) (worker.Effects, error) {
		return worker.Create(worker.Document{Type: "order", Content: m.Body}), nil
	})
	r := w.startWith(storeBody, nil, func(c *worker.Config) { c.Admission = s.Settings.Config(w.t) })

	// The history records message IDs, but a scenario may use another key source, so take the
	// document ID from the worker's events.
	w.expect.DocumentID = func(messageID string) string { return r.documentOf(w.History.Events(), messageID) }
	sender := w.sender()
	sequence := int64(0)
	for i, d := range s.Messages {
		raw := d.Raw(w.t)
		if !arrivesAsSent(raw) {
			continue // covered by the admission tests
		}

		sequence++
		require.NoError(w.t, sender.SendAMQPAnnotatedMessage(context.Background(), raw, nil), "message %d", i+1)
		w.waitDrained(time.Minute)
		synctest.Wait()
		require.Equal(w.t, d.Want, w.outcomeOf(r, sequence), "message %d", i+1)
	}
}

// arrivesAsSent reports whether m survives a round trip through the SDK, which rejects invalid
// UTF-8 and converts symbols to strings.
func arrivesAsSent(m *azservicebus.AMQPAnnotatedMessage) bool {
	id, text := m.Properties.MessageID.(string)
	_, symbol := m.Body.Value.(amqp.Symbol)
	return !symbol && (!text || utf8.ValidString(id))
}

// outcomeOf derives a message's scenario outcome from the broker history and worker events.
func (w *env) outcomeOf(r *runner, sequence int64) string {
	w.t.Helper()
	for _, e := range w.History.Events() {
		if e.Sequence != sequence || !e.Effect || e.Entity != w.Queue.Name {
			continue
		}

		switch e.Op {
		case history.DeadLetter:
			require.Equal(w.t, 1, e.Delivery,
				"a message that can never be stored is dead-lettered at its first delivery")
			if e.Note == reasonCodes.Conflict {
				return scenario.Conflict
			}
			return e.Note

		case history.Complete:
			if r.saw(worker.EventDuplicate, withSequence(sequence)) == 1 {
				return scenario.Duplicate
			}
			require.Equal(w.t, 1, r.saw(worker.EventCreated, withSequence(sequence)),
				"a completed message is either created or a duplicate")
			return scenario.Stored
		}
	}

	return "neither completed nor dead-lettered"
}

func withSequence(sequence int64) func(worker.Event) bool {
	return func(e worker.Event) bool { return e.SequenceNumber == sequence }
}

// sender opens an SDK sender that is closed when the test ends.
func (w *env) sender() *azservicebus.Sender {
	w.t.Helper()
	client, err := (&gateway{env: w.Env}).serviceBus()
	require.NoError(w.t, err)
	w.closers = append(w.closers, func() error { return client.Close(context.Background()) })
	sender, err := client.NewSender(w.Queue.Name, nil)
	require.NoError(w.t, err)
	return sender
}

// documentOf returns the document ID that the worker derived for a message.
func (r *runner) documentOf(events []history.Event, messageID string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range events {
		for _, observed := range r.events {
			if e.Key == messageID && e.Sequence == observed.SequenceNumber && observed.DocumentID != "" {
				return observed.DocumentID
			}
		}
	}
	return documentID(messageID)
}
