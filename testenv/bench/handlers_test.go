package bench_test

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/worker"
)

// Each worker handler in this file is followed by its hand-written equivalent.

// An entity is both a message body and the stored document that the message changes.
type entity struct {
	ID      string `json:"id"`
	PK      string `json:"pk"`
	Version int    `json:"version"`
	Count   int    `json:"count"`
	Note    string `json:"note"`
}

func decode(data []byte) (e entity, err error) {
	err = json.Unmarshal(data, &e)
	return e, err
}

func encode(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return data
}

func incremented(document []byte) ([]byte, error) {
	e, err := decode(document)
	e.Count++
	return encode(e), err
}

// inboxRecord returns a loop's inbox record. The hash detects a reused MessageId, and the attempt
// ID identifies a write whose response was lost.
func inboxRecord(m *azservicebus.ReceivedMessage, partition, state string) []byte {
	return fmt.Appendf(nil, `{"id":%q,"pk":%q,"type":"inboxRecord","state":%q,"attempt":%q,"hash":"%x",`+
		`"sequence":%d,"enqueued":%q,"written":%q}`,
		"~"+m.MessageID, partition, state, rand.Text(), sha256.Sum256(m.Body),
		*m.SequenceNumber, m.EnqueuedTime.Format(time.RFC3339Nano), time.Now().UTC().Format(time.RFC3339Nano))
}

func orderDocument(m *azservicebus.ReceivedMessage) []byte {
	return encode(map[string]any{"id": m.MessageID, "pk": m.MessageID, "order": json.RawMessage(m.Body)})
}

func create(_ context.Context, m worker.Message) (worker.Effects, error) {
	return worker.Create(worker.Document{Type: "order", Content: m.Body}), nil
}

func loopCreate(ctx context.Context, l *loop, m *azservicebus.ReceivedMessage) error {
	_, err := l.container.CreateItem(ctx, azcosmos.NewPartitionKeyString(m.MessageID), orderDocument(m), nil)
	return err
}

// loopClaim is the equivalent of create with claims enabled.
func loopClaim(ctx context.Context, l *loop, m *azservicebus.ReceivedMessage) error {
	id := m.MessageID
	claim, err := l.container.CreateItem(ctx, azcosmos.NewPartitionKeyString(id), inboxRecord(m, id, "claimed"), nil)
	if err != nil {
		return err
	}

	b := l.newBatch(id)
	b.CreateItem(orderDocument(m), nil)
	b.ReplaceItem(
		"~"+id,
		inboxRecord(m, id, "committed"),
		&azcosmos.TransactionalBatchItemOptions{IfMatchETag: &claim.ETag},
	)
	return l.execute(ctx, b)
}

func patch(_ context.Context, m worker.Message) (worker.Effects, error) {
	return worker.Apply(worker.Patch(m.Partition, worker.Increment("/count", 1))), nil
}

func loopPatch(ctx context.Context, l *loop, m *azservicebus.ReceivedMessage) error {
	e, err := decode(m.Body)
	if err != nil {
		return err
	}

	var operations azcosmos.PatchOperations
	operations.AppendIncrement("/count", 1)

	b := l.newBatch(e.PK)
	b.CreateItem(inboxRecord(m, e.PK, "committed"), nil)
	b.PatchItem(e.ID, operations, nil)
	return l.execute(ctx, b)
}

func replace(ctx context.Context, m worker.Message) (worker.Effects, error) {
	state, err := m.Read(ctx, m.Partition)
	if err != nil {
		return worker.Effects{}, err
	}

	content, err := incremented(state.Content)
	return worker.Apply(worker.Replace(m.Partition, content, state.ETag)), err
}

func loopReplace(ctx context.Context, l *loop, m *azservicebus.ReceivedMessage) error {
	e, err := decode(m.Body)
	if err != nil {
		return err
	}

	stored, err := l.read(ctx, e.ID)
	if err != nil {
		return err
	}
	content, err := incremented(stored.Value)
	if err != nil {
		return err
	}

	b := l.newBatch(e.PK)
	b.CreateItem(inboxRecord(m, e.PK, "committed"), nil)
	b.ReplaceItem(e.ID, content, &azcosmos.TransactionalBatchItemOptions{IfMatchETag: &stored.ETag})
	return l.execute(ctx, b)
}

func upsert(_ context.Context, m worker.Message) (worker.Effects, error) {
	return worker.Apply(worker.Upsert(m.Partition, m.Body)).WithoutRecord(), nil
}

func loopUpsert(ctx context.Context, l *loop, m *azservicebus.ReceivedMessage) error {
	e, err := decode(m.Body)
	if err != nil {
		return err
	}

	_, err = l.container.UpsertItem(ctx, azcosmos.NewPartitionKeyString(e.PK), m.Body, nil)
	return err
}

func stale(_ context.Context, m worker.Message) (worker.Effects, error) {
	return worker.Apply(worker.Upsert(m.Partition, m.Body)).SetVersion(m.Partition, "/version", 1), nil
}

func loopStale(ctx context.Context, l *loop, m *azservicebus.ReceivedMessage) error {
	e, err := decode(m.Body)
	if err != nil {
		return err
	}

	response, err := l.read(ctx, e.ID)
	if err != nil {
		return err
	}
	stored, err := decode(response.Value)
	if err != nil {
		return err
	}
	if stored.Version < e.Version {
		return errors.New("message is not stale")
	}

	_, err = l.container.CreateItem(ctx, azcosmos.NewPartitionKeyString(e.PK), inboxRecord(m, e.PK, "stale"), nil)
	return err
}

func ignore(context.Context, worker.Message) (worker.Effects, error) {
	return worker.Ignore("NotOurs"), nil
}

func loopIgnore(context.Context, *loop, *azservicebus.ReceivedMessage) error { return nil }

const contentType = "application/json"

// createAndSend returns a handler that creates an order and sends n messages.
func createAndSend(n int) worker.HandlerFunc {
	return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		effects, err := create(ctx, m)
		for i := range n {
			name := fmt.Sprint("reserve-", i)
			effects = effects.Send(worker.Outgoing{Name: name, To: destination, ContentType: contentType, Body: m.Body})
		}
		return effects, err
	}
}

type storedMessage struct{ To, MessageID, ContentType, Body string }

// loopCreateAndSend stores an outbox with the order, sends it in one batch, and deletes it.
func loopCreateAndSend(ctx context.Context, l *loop, m *azservicebus.ReceivedMessage) error {
	outgoing := make([]storedMessage, l.workload.outgoing)
	for i := range outgoing {
		outgoing[i] = storedMessage{destination, fmt.Sprint(m.MessageID, "-reserve-", i), contentType, string(m.Body)}
	}

	outboxID := m.MessageID + "-outbox"
	b := l.newBatch(m.MessageID)
	b.CreateItem(orderDocument(m), nil)
	b.CreateItem(encode(map[string]any{"id": outboxID, "pk": m.MessageID, "unsent": true, "messages": outgoing}), nil)
	if err := l.execute(ctx, b); err != nil {
		return err
	}

	batch, err := l.sender.NewMessageBatch(ctx, nil)
	if err != nil {
		return err
	}
	for _, o := range outgoing {
		message := &azservicebus.Message{MessageID: &o.MessageID, ContentType: &o.ContentType, Body: []byte(o.Body)}
		if err := batch.AddMessage(message, nil); err != nil {
			return err
		}
	}
	if err := l.sender.SendMessageBatch(ctx, batch, nil); err != nil {
		return err
	}

	_, err = l.container.DeleteItem(ctx, azcosmos.NewPartitionKeyString(m.MessageID), outboxID, nil)
	return err
}
