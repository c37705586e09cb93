// Package handlers holds the worker's side of the benchmark. Package loop has the hand-written
// equivalent of each handler.
package handlers

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/worker"
)

const (
	// Destination is the queue that the handler "send" sends to.
	Destination = "stock"
	// ContentType is the content type of outgoing messages.
	ContentType = "application/json"
)

// An Entity is both a message body and the stored document that the message changes.
type Entity struct {
	ID      string `json:"id"`
	PK      string `json:"pk"`
	Version int    `json:"version"`
	Count   int    `json:"count"`
	Note    string `json:"note"`
}

// Named returns a handler, or nil for an unknown name. The handler "send" sends outgoing messages.
func Named(name string, outgoing int) worker.Handler {
	return map[string]worker.Handler{
		"create":   worker.HandlerFunc(create),
		"claim":    worker.HandlerFunc(create),
		"patch":    worker.HandlerFunc(patch),
		"replace":  worker.HandlerFunc(replace),
		"hot":      worker.HandlerFunc(replace),
		"upsert":   worker.HandlerFunc(upsert),
		"stale":    worker.HandlerFunc(stale),
		"ignore":   worker.HandlerFunc(ignore),
		"send":     createAndSend(outgoing),
		"pg-tx":    pgstore.Handler(insertInTx),
		"pg-queue": worker.Typed(insertQueued),
	}[name]
}

func create(_ context.Context, m worker.Message) (worker.Effects, error) {
	return worker.Create(worker.Document{Type: "order", Content: m.Body}), nil
}

func patch(_ context.Context, m worker.Message) (worker.Effects, error) {
	return worker.Apply(worker.Patch(m.Partition, worker.Increment("/count", 1))), nil
}

func replace(ctx context.Context, m worker.Message) (worker.Effects, error) {
	state, err := m.Read(ctx, m.Partition)
	if err != nil {
		return worker.Effects{}, err
	}

	var e Entity
	if err := json.Unmarshal(state.Content, &e); err != nil {
		return worker.Effects{}, err
	}
	e.Count++

	content, err := json.Marshal(e)
	return worker.Apply(worker.Replace(m.Partition, content, state.ETag)), err
}

func upsert(_ context.Context, m worker.Message) (worker.Effects, error) {
	return worker.Apply(worker.Upsert(m.Partition, m.Body)).WithoutRecord(), nil
}

func stale(_ context.Context, m worker.Message) (worker.Effects, error) {
	return worker.Apply(worker.Upsert(m.Partition, m.Body)).SetVersion(m.Partition, "/version", 1), nil
}

func ignore(context.Context, worker.Message) (worker.Effects, error) {
	return worker.Ignore("NotOurs"), nil
}

// createAndSend returns a handler that creates an order and sends n messages.
func createAndSend(n int) worker.HandlerFunc {
	return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		effects, err := create(ctx, m)
		for i := range n {
			name := fmt.Sprint("reserve-", i)
			effects = effects.Send(worker.Outgoing{Name: name, To: Destination, ContentType: ContentType, Body: m.Body})
		}
		return effects, err
	}
}

const insertOrder = `INSERT INTO orders VALUES ($1, $2)`

func insertInTx(ctx context.Context, tx pgx.Tx, m worker.Message, e Entity) (worker.Effects, error) {
	_, err := tx.Exec(ctx, insertOrder, m.MessageID, e.Note)
	return worker.Effects{}, err
}

func insertQueued(ctx context.Context, m worker.Message, e Entity) (worker.Effects, error) {
	return worker.Effects{}, pgstore.Queue(ctx, m, insertOrder, m.MessageID, e.Note)
}
