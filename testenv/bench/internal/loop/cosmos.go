package loop

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
)

type message = azservicebus.ReceivedMessage

// CosmosHandler returns the configured handler, which makes the same writes as its namesake in
// package handlers.
func (l *Loop) CosmosHandler() Handler {
	if l.Handler == "send" {
		return l.createAndSend
	}

	commit := map[string]func(context.Context, *message) error{
		"create":  l.create,
		"claim":   l.claim,
		"patch":   l.patch,
		"replace": l.replace,
		"hot":     l.replaceCached,
		"upsert":  l.upsert,
		"stale":   l.stale,
		"ignore":  func(context.Context, *message) error { return nil },
	}[l.Handler]
	return func(ctx context.Context, m *message) (func() error, error) { return nil, commit(ctx, m) }
}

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

// A document is an order, an inbox record or an outbox. The hash detects a reused MessageId.
type document struct {
	ID       string          `json:"id"`
	PK       string          `json:"pk"`
	Hash     string          `json:"hash,omitempty"`
	State    string          `json:"state,omitempty"`
	Order    json.RawMessage `json:"order,omitempty"`
	Messages []outgoing      `json:"messages,omitempty"`
	Written  time.Time       `json:"written"`
}

type outgoing struct{ To, MessageID, Body string }

func (d document) encode() ([]byte, error) {
	d.Written = time.Now()
	return json.Marshal(d)
}

// Hash returns the hash of a message's body.
func Hash(m *azservicebus.ReceivedMessage) string {
	sum := sha256.Sum256(m.Body)
	return hex.EncodeToString(sum[:])
}

// order returns the document for m. Encoding fails unless the body is JSON.
func order(m *message) ([]byte, error) {
	return document{ID: m.MessageID, PK: m.MessageID, Hash: Hash(m), Order: m.Body}.encode()
}

func inboxRecord(m *message, partition, state string) []byte {
	data, _ := document{ID: "~" + m.MessageID, PK: partition, Hash: Hash(m), State: state}.encode() // only strings
	return data
}

func (l *Loop) create(ctx context.Context, m *message) error {
	content, err := order(m)
	if err != nil {
		return err
	}

	_, err = l.Container.CreateItem(ctx, azcosmos.NewPartitionKeyString(m.MessageID), content, nil)
	return err
}

func (l *Loop) claim(ctx context.Context, m *message) error {
	content, err := order(m)
	if err != nil {
		return err
	}

	id := m.MessageID
	claim, err := l.Container.CreateItem(ctx, azcosmos.NewPartitionKeyString(id), inboxRecord(m, id, "claimed"), nil)
	if err != nil {
		return err
	}

	b := l.newBatch(id)
	b.CreateItem(content, nil)
	b.ReplaceItem("~"+id, inboxRecord(m, id, "committed"), ifMatch(claim.ETag))
	_, err = l.execute(ctx, b)
	return err
}

func (l *Loop) patch(ctx context.Context, m *message) error {
	e, err := decode(m.Body)
	if err != nil {
		return err
	}

	var operations azcosmos.PatchOperations
	operations.AppendIncrement("/count", 1)

	b := l.newBatch(e.PK)
	b.CreateItem(inboxRecord(m, e.PK, "committed"), nil)
	b.PatchItem(e.ID, operations, nil)
	_, err = l.execute(ctx, b)
	return err
}

// A cached is an entity as it was last read or written.
type cached struct {
	entity
	etag azcore.ETag
}

func (l *Loop) replace(ctx context.Context, m *message) error {
	return l.increment(ctx, m, &cached{})
}

// replaceCached saves the read by remembering its last write. It needs a single writer.
func (l *Loop) replaceCached(ctx context.Context, m *message) error {
	return l.increment(ctx, m, &l.last)
}

// increment replaces the entity of m, which it reads unless c holds it.
func (l *Loop) increment(ctx context.Context, m *message, c *cached) error {
	e, err := decode(m.Body)
	if err == nil && c.ID != e.ID {
		*c, err = l.read(ctx, e)
	}
	if err != nil {
		return err
	}

	c.Count++
	content, err := json.Marshal(c.entity)
	if err != nil {
		return err
	}

	b := l.newBatch(e.PK)
	b.CreateItem(inboxRecord(m, e.PK, "committed"), nil)
	b.ReplaceItem(e.ID, content, ifMatch(c.etag))
	results, err := l.execute(ctx, b)
	if err != nil {
		return err
	}

	c.etag = results[1].ETag
	return nil
}

func (l *Loop) upsert(ctx context.Context, m *message) error {
	e, err := decode(m.Body)
	if err != nil {
		return err
	}

	_, err = l.Container.UpsertItem(ctx, azcosmos.NewPartitionKeyString(e.PK), m.Body, nil)
	return err
}

func (l *Loop) stale(ctx context.Context, m *message) error {
	e, err := decode(m.Body)
	if err != nil {
		return err
	}

	stored, err := l.read(ctx, e)
	if err != nil {
		return err
	}
	if stored.Version < e.Version {
		return errors.New("message is not stale")
	}

	_, err = l.Container.CreateItem(ctx, azcosmos.NewPartitionKeyString(e.PK), inboxRecord(m, e.PK, "stale"), nil)
	return err
}

// createAndSend stores an outbox with the order. Its result sends the outbox and deletes it.
func (l *Loop) createAndSend(ctx context.Context, m *message) (func() error, error) {
	outbox := document{ID: m.MessageID + "-outbox", PK: m.MessageID, State: "unsent"}
	for i := range l.Outgoing {
		id := fmt.Sprint(m.MessageID, "-reserve-", i)
		outbox.Messages = append(outbox.Messages, outgoing{To: l.Destination, MessageID: id, Body: string(m.Body)})
	}

	content, orderErr := order(m)
	stored, outboxErr := outbox.encode()
	if err := errors.Join(orderErr, outboxErr); err != nil {
		return nil, err
	}

	b := l.newBatch(m.MessageID)
	b.CreateItem(content, nil)
	b.CreateItem(stored, nil)
	_, err := l.execute(ctx, b)
	return func() error { return l.send(ctx, outbox) }, err
}

func (l *Loop) send(ctx context.Context, outbox document) error {
	batch, err := l.sender.NewMessageBatch(ctx, nil)
	if err != nil {
		return err
	}
	for _, o := range outbox.Messages {
		m := &azservicebus.Message{MessageID: &o.MessageID, ContentType: new("application/json"), Body: []byte(o.Body)}
		if err := batch.AddMessage(m, nil); err != nil {
			return err
		}
	}
	if err := l.sender.SendMessageBatch(ctx, batch, nil); err != nil {
		return err
	}

	_, err = l.Container.DeleteItem(ctx, azcosmos.NewPartitionKeyString(outbox.PK), outbox.ID, nil)
	return err
}

// read is a point read. It may be stale, which is safe before a write conditional on its ETag.
func (l *Loop) read(ctx context.Context, e entity) (cached, error) {
	response, err := l.Container.ReadItem(ctx, azcosmos.NewPartitionKeyString(e.PK), e.ID, nil)
	if err != nil {
		return cached{}, err
	}

	stored, err := decode(response.Value)
	return cached{stored, response.ETag}, err
}

func (l *Loop) newBatch(partition string) azcosmos.TransactionalBatch {
	return l.Container.NewTransactionalBatch(azcosmos.NewPartitionKeyString(partition))
}

func ifMatch(etag azcore.ETag) *azcosmos.TransactionalBatchItemOptions {
	return &azcosmos.TransactionalBatchItemOptions{IfMatchETag: &etag}
}

func (l *Loop) execute(ctx context.Context, b azcosmos.TransactionalBatch) ([]azcosmos.TransactionalBatchResult, error) {
	response, err := l.Container.ExecuteTransactionalBatch(ctx, b, nil)
	if err == nil && !response.Success {
		err = fmt.Errorf("batch failed: %+v", response.OperationResults)
	}
	return response.OperationResults, err
}
