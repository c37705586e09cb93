package pgstore_test

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
)

const (
	bankTables = `
		CREATE TABLE entries (message text NOT NULL, cents integer NOT NULL CHECK (cents > 0));
		CREATE TABLE accounts (id text PRIMARY KEY, cents integer NOT NULL);
		CREATE TABLE owners (account text REFERENCES accounts DEFERRABLE INITIALLY DEFERRED);
		INSERT INTO accounts VALUES ('a', 0), ('b', 0)`

	insertEntry = `INSERT INTO entries VALUES ($1, $2)`

	// patience bounds every wait for the server.
	patience = 30 * time.Second
	poll     = 10 * time.Millisecond
)

// A bank tests handlers on a database of its own.
type bank struct {
	*testing.T

	url     string
	store   *pgstore.Store
	config  worker.Config
	sent    recordingSender
	charges atomic.Int64
}

func newBank(t *testing.T, adjust ...func(*pgstore.Options)) *bank {
	t.Helper()
	return bankAt(t, pgtest.URL(t), adjust...)
}

func bankAt(t *testing.T, url string, adjust ...func(*pgstore.Options)) *bank {
	t.Helper()
	b := &bank{T: t, url: url}
	b.config.Outbox = worker.OutboxConfig{Sender: &b.sent, Destinations: []string{"events"}}
	b.store = b.open(url, adjust...)

	_, _, err := b.store.Migrate(t.Context())
	require.NoError(t, err)
	b.exec(bankTables)
	return b
}

// open returns another process's store.
func (b *bank) open(url string, adjust ...func(*pgstore.Options)) *pgstore.Store {
	b.Helper()
	o := pgstore.Options{URL: pgstore.URL(url), MaxConns: 8}
	for _, f := range adjust {
		f(&o)
	}

	store, err := pgstore.Open(b.Context(), o)
	require.NoError(b, err)
	b.Cleanup(func() { _ = store.Close() })
	return store
}

func (b *bank) exec(sql string, args ...any) {
	b.Helper()
	_, err := b.store.Pool().Exec(b.Context(), sql, args...)
	require.NoError(b, err)
}

func (b *bank) number(sql string) (n int) {
	b.Helper()
	require.NoError(b, b.store.Pool().QueryRow(b.Context(), sql).Scan(&n))
	return n
}

// requireStored checks the number of entries and of committed inbox records.
func (b *bank) requireStored(want int) {
	b.Helper()
	require.Equal(b, want, b.number(`SELECT count(*) FROM entries`), "entries")
	require.Equal(b, want, b.number(`SELECT count(*) FROM orderworker.inbox WHERE version IS NULL`), "inbox records")
}

func (b *bank) partitionByAccount() {
	b.config.Admission.Partition = admission.MustParsePartitionSource("property:account")
}

func (b *bank) pipelineOn(store *pgstore.Store, h worker.Handler) *worker.Pipeline {
	b.Helper()
	p, err := worker.NewPipeline(b.config, store, h)
	require.NoError(b, err)
	return p
}

func (b *bank) process(id string, h worker.Handler) worker.Result {
	b.Helper()
	return b.pipelineOn(b.store, h).Process(b.Context(), message(id, `{"cents":10}`))
}

// concurrently processes n messages at once, on two replicas.
func (b *bank) concurrently(n int, id func(int) string, h worker.Handler) []worker.Result {
	replicas := []*worker.Pipeline{b.pipelineOn(b.store, h), b.pipelineOn(b.open(b.url), h)}
	results := make([]worker.Result, n)

	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { results[i] = replicas[i%2].Process(b.Context(), message(id(i), `{"cents":10}`)) })
	}
	all.Wait()
	return results
}

func message(id, body string) *azservicebus.ReceivedMessage {
	return &azservicebus.ReceivedMessage{
		MessageID:             id,
		Body:                  []byte(body),
		SequenceNumber:        new(rand.Int64N(1<<40) + 1),
		EnqueuedTime:          new(time.Now()),
		ApplicationProperties: map[string]any{"account": "a"},
	}
}

type deposit struct {
	Cents int `json:"cents"`
}

func announce() worker.Effects {
	return worker.Effects{}.Send(worker.JSONMessage("events", "Booked", deposit{}))
}

// booking stores an entry and announces it, and then calls after, which may be nil.
func booking(after func(context.Context, pgx.Tx) error) worker.Handler {
	return pgstore.Handler(func(ctx context.Context, tx pgx.Tx, m worker.Message, d deposit) (worker.Effects, error) {
		_, err := tx.Exec(ctx, insertEntry, m.MessageID, d.Cents)
		if err == nil && after != nil {
			err = after(ctx, tx)
		}
		return announce(), err
	})
}

// queueing is [booking] with queued statements.
func queueing(more ...string) worker.Handler {
	return worker.Typed(func(ctx context.Context, m worker.Message, d deposit) (worker.Effects, error) {
		err := pgstore.Queue(ctx, m, insertEntry, m.MessageID, d.Cents)
		for _, sql := range more {
			_ = pgstore.Queue(ctx, m, sql)
		}
		return announce(), err
	})
}

// allForms runs a test for a handler that opens its transaction, one that only queues, and one that
// uses database/sql.
func allForms(t *testing.T, test func(t *testing.T, h worker.Handler)) {
	t.Helper()
	for name, h := range map[string]worker.Handler{"open": booking(nil), "queued": queueing(), "sql": sqlBooking(nil)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, h)
		})
	}
}

// A recordingSender counts what it is given, or fails while it is down.
type recordingSender struct {
	count atomic.Int64
	down  atomic.Bool
	ids   sync.Map
}

func (s *recordingSender) Send(_ context.Context, _ string, messages []*azservicebus.AMQPAnnotatedMessage) error {
	if s.down.Load() {
		return context.DeadlineExceeded
	}

	for _, m := range messages {
		s.ids.Store(m.Properties.MessageID, true)
	}
	s.count.Add(int64(len(messages)))
	return nil
}

// distinct counts the MessageIds.
func (s *recordingSender) distinct() (n int) {
	for range s.ids.Range {
		n++
	}
	return n
}

func (*recordingSender) Close(context.Context) error { return nil }
