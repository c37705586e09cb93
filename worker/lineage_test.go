package worker_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/causelink"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/identity"
)

// sentMessages is a Sender that keeps the messages as a receiver would get them.
type sentMessages struct {
	sentIDs
	all []*azservicebus.ReceivedMessage
}

func (s *sentMessages) Send(_ context.Context, _ string, messages []*azservicebus.AMQPAnnotatedMessage) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, m := range messages {
		r := received(m.Properties.MessageID.(string), string(m.Body.Data[0]))
		r.ApplicationProperties = m.ApplicationProperties
		s.all = append(s.all, r)
	}
	return nil
}

func withLineageBank(t *testing.T, f func(b *bank, sent *sentMessages)) {
	withBank(t, func(b *bank) {
		sent := &sentMessages{}
		b.config.Outbox = worker.OutboxConfig{Sender: sent, Destinations: []string{"events"}}
		f(b, sent)
	})
}

func (b *bank) record(partition, documentID string) worker.Record {
	r, err := b.open().Find(b.Context(), partition, documentID)
	require.NoError(b, err)
	return r
}

// forwarding sends a message with all properties of the incoming one.
func forwarding(_ context.Context, m worker.Message) (worker.Effects, error) {
	next := worker.Outgoing{Name: "next", To: "events", Body: m.Body, Properties: m.ApplicationProperties}
	return worker.Effects{}.Send(next), nil
}

func TestLineage_HasTheSubjectUnlessARouterGivesTheType(t *testing.T) {
	t.Parallel()
	subject := strings.Repeat("s", 200)
	plain := worker.HandlerFunc(forwarding)
	routed := worker.Route(worker.BySubject, map[string]worker.Handler{subject: plain}, worker.RejectUnknown)

	for want, handler := range map[string]worker.Handler{subject[:125] + "…": plain, "": routed} {
		withLineageBank(t, func(b *bank, _ *sentMessages) {
			m := bankMessage("m", `{}`)
			m.Subject = &subject
			require.Equal(b, worker.Created, b.replica(handler).Process(b.Context(), m).Judgement)
			require.Equal(b, want, b.record("p", "m").Lineage.Subject)
		})
	}
}

func TestLineage_LinksEachRecordToItsOwnCause(t *testing.T) {
	t.Parallel()

	for _, claim := range []worker.ClaimConfig{{}, {Lease: time.Minute, OnceOnly: true}} {
		withLineageBank(t, func(b *bank, sent *sentMessages) {
			b.config.Claim = claim
			p := b.replica(worker.HandlerFunc(forwarding))

			var cause worker.RecordLocation
			m := bankMessage("first", `{}`)
			m.SessionID = new("east")
			for i := range 3 {
				require.Equal(b, worker.Created, p.Process(b.Context(), m).Judgement)

				want := []worker.SentMessage{{Name: "next", To: "events", MessageID: sent.all[i].MessageID}}
				id := identity.Text(m.MessageID).DocumentID()
				require.Equal(b, worker.Lineage{Cause: cause, Sent: want}, b.record("p", id).Lineage)

				cause = worker.RecordLocation{DocumentID: id, Partition: "p"}
				m = sent.all[i]
			}
			require.Equal(b, "east", b.record("p", "first").SessionID)

			// Another service has copied the properties.
			m.MessageID = "copied"
			require.Equal(b, worker.Created, p.Process(b.Context(), m).Judgement)
			require.Zero(b, b.record("p", "copied").Lineage.Cause)

			// The cause is not content.
			sent.all[0].ApplicationProperties[causelink.Property] = int64(7)
			require.True(b, p.Process(b.Context(), sent.all[0]).Committed())
			require.Len(b, sent.all, 4)
		})
	}
}

func TestLineage_UUIDsNameNoCause(t *testing.T) {
	t.Parallel()

	withLineageBank(t, func(b *bank, sent *sentMessages) {
		b.config.Outbox.UUIDs = true

		m := bankMessage("first", `{}`)
		m.ApplicationProperties[causelink.Property] = "00000000 forwarded"
		require.Equal(b, worker.Created, b.replica(worker.HandlerFunc(forwarding)).Process(b.Context(), m).Judgement)

		require.NotContains(b, sent.all[0].ApplicationProperties, causelink.Property)
		require.Len(b, b.record("p", "first").Lineage.Sent, 1)
	})
}

func TestLineage_IsKeptByGroupCommit(t *testing.T) {
	t.Parallel()

	withLineageBank(t, func(b *bank, _ *sentMessages) {
		b.concurrently(6, func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			effects, err := booking(1)(ctx, m)
			return effects.Send(worker.Outgoing{Name: m.MessageID, To: "events"}), err
		})

		for i := range 6 {
			sent := b.record("p", fmt.Sprint("m", i)).Lineage.Sent
			require.Len(b, sent, 1)
			require.Equal(b, fmt.Sprint("m", i), sent[0].Name)
		}
	})
}

func TestLineage_IsBounded(t *testing.T) {
	t.Parallel()

	withLineageBank(t, func(b *bank, _ *sentMessages) {
		var effects worker.Effects
		for i := range 103 {
			effects = effects.Send(worker.Outgoing{
				Name:    fmt.Sprint(i, strings.Repeat("n", 1000)),
				Subject: strings.Repeat("s", 1000),
				To:      "events",
				Body:    []byte("secret"),
			})
		}

		c, err := worker.NewCommitter(b.config, b.open())
		require.NoError(b, err)
		_, err = c.Commit(b.Context(), worker.Request{
			Caller:     "web",
			Key:        "1",
			Operation:  "POST /orders?token=secret",
			SessionID:  strings.Repeat("x", 5000),
			Properties: map[string]any{"account": "p"},
		}, returning(effects, nil))
		require.NoError(b, err)

		r := b.record("p", "~event.request:web.1")
		require.Equal(b, "POST /orders", r.Lineage.Operation)
		require.Len(b, r.Lineage.Sent, 100)
		require.Equal(b, 3, r.Lineage.Unlisted)
		require.Len(b, r.SessionID, 384)

		stored, err := json.Marshal(r.Lineage)
		require.NoError(b, err)
		require.NotContains(b, string(stored), "secret")
		require.Less(b, len(stored), 40_000)
	})
}

func TestLineage_CauseFitsBesideLargestMessage(t *testing.T) {
	t.Parallel()

	withLineageBank(t, func(b *bank, sent *sentMessages) {
		const limit, reserved = 256 << 10, 4 << 10

		m := received(strings.Repeat("k", 128), `{}`)
		m.ApplicationProperties = map[string]any{
			"account":     strings.Repeat("p", 200),
			"traceparent": strings.Repeat("t", 1024),
			"tracestate":  strings.Repeat("t", 1024),
		}
		largest := worker.Outgoing{Name: "n", To: "events", Body: make([]byte, limit-reserved)}
		require.True(b, b.replica(returning(worker.Effects{}.Send(largest), nil)).Process(b.Context(), m).Committed())

		got := sent.all[0]
		require.Len(b, got.ApplicationProperties, 3)
		encoded, err := (&amqp.Message{
			Properties:            &amqp.MessageProperties{MessageID: got.MessageID},
			ApplicationProperties: got.ApplicationProperties,
			Data:                  [][]byte{got.Body},
		}).MarshalBinary()
		require.NoError(b, err)
		require.Less(b, len(encoded), limit-causelink.MaxBytes)
	})
}

func TestLineage_LocatesReceiversByManifest(t *testing.T) {
	t.Parallel()

	withLineageBank(t, func(b *bank, _ *sentMessages) {
		for source, a := range map[string]admission.Config{
			"events/Subscriptions/plain":   {Consumer: "a"},
			"events/Subscriptions/stock":   {Consumer: "b", Partition: admission.MustParsePartitionSource("body:/sku")},
			"events/Subscriptions/billing": {Consumer: "c", KeySource: admission.FromBody("/invoice")},
			"other":                        {Consumer: "d", KeySource: admission.FromBody("/invoice")},
		} {
			c := worker.Config{Program: "p", Admission: a, Manifest: worker.ManifestConfig{Source: source}}
			require.NoError(b, worker.MigrateManifest(b.Context(), c, b.open(), worker.Migration{Reason: "first"}))
		}

		b.config.Manifest.Source = "orders"
		r := b.replica(worker.HandlerFunc(forwarding)).Process(b.Context(), bankMessage("m", `{"sku":"s1","invoice":7}`))
		require.Equal(b, worker.Created, r.Judgement, r.Err)

		require.Equal(b, map[string]worker.RecordLocation{
			"events/subscriptions/stock":   {Partition: "s1"},
			"events/subscriptions/billing": {DocumentID: "~for.c.~number.7"},
		}, b.record("p", "m").Lineage.Sent[0].Receivers)
	})
}

func TestLineage_AddsNothingToPlainCreate(t *testing.T) {
	t.Parallel()

	withBank(t, func(b *bank) {
		b.config.Admission.Partition = admission.PartitionSource{}
		b.options.InboxRecords = false
		create := returning(worker.Create(worker.Document{Type: "order", Content: []byte(`{}`)}), nil)

		r := b.replica(create).Process(b.Context(), received("1042", `{}`))
		require.Equal(b, worker.Created, r.Judgement)

		request, _ := b.stored("1042")["request"].(map[string]any)
		require.Subset(b, []string{
			"version", "key", "messageId", "attempt", "hash", "parameters", "sequenceNumber", "enqueuedAt", "committedAt",
		}, slices.Collect(maps.Keys(request)))

		// The same commit without the new members is what earlier releases wrote.
		bare := r.Commit
		bare.DocumentID = "1043"
		bare.Partition = "1043"
		bare.SessionID = ""
		bare.Lineage = worker.Lineage{}
		o, err := b.open().Commit(b.Context(), bare)
		require.NoError(b, err)
		require.InDelta(b, o.Charge, r.Outcome.Charge, 0)
	})
}

// Every copy of a record pays for these bytes.
func TestLineage_StoredBytes(t *testing.T) {
	t.Parallel()

	size := func(l worker.Lineage) int {
		text, err := json.Marshal(l)
		require.NoError(t, err)
		return len(`,"lineage":`) + len(text)
	}

	sent := worker.SentMessage{Name: "reserve", To: "stock", MessageID: "1042~part.reserve"}
	one := size(worker.Lineage{Sent: []worker.SentMessage{sent}})
	require.Equal(t, []int{39, 34, 85, 64}, []int{
		size(worker.Lineage{Operation: "POST /orders"}),
		size(worker.Lineage{Cause: worker.RecordLocation{DocumentID: "1042"}}),
		one,
		size(worker.Lineage{Sent: []worker.SentMessage{sent, sent}}) - one,
	})
}
