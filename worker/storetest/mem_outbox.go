package storetest

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/orderworker/orderworker/worker"
)

// outbox holds one commit's unsent messages.
type outbox struct {
	worker.Unsent
	committed   []worker.Sending // including those already sent
	committedAt time.Time
	modifiedAt  time.Time
	expires     time.Time // zero while unsent
}

func (m *Mem) newOutboxLocked(c worker.Commit) outbox {
	messages := slices.Clone(c.Messages)
	return outbox{
		committed:   messages,
		committedAt: time.Now(),
		modifiedAt:  time.Now(),
		Unsent: worker.Unsent{
			Partition:  c.PartitionKey(),
			DocumentID: c.DocumentID,
			Messages:   messages,
			Replay:     c.Replay,
			ETag:       m.etagLocked(),
		},
	}
}

func (m *Mem) outboxLocked(at string) (outbox, bool) {
	o, ok := m.outboxes[at]
	o.Age = time.Since(o.committedAt)
	o.Idle = time.Since(o.modifiedAt)
	return o, ok && (o.expires.IsZero() || time.Now().Before(o.expires))
}

// touchLocked stores an outbox with a new ETag and modification time.
func (m *Mem) touchLocked(at string, o outbox) {
	o.ETag = m.etagLocked()
	o.modifiedAt = time.Now()
	m.outboxes[at] = o
}

// Pending implements [worker.Outbox].
func (m *Mem) Pending(ctx context.Context, partition, documentID string) (worker.Unsent, error) {
	if err := m.lock(ctx); err != nil {
		return worker.Unsent{}, err
	}
	defer m.mu.Unlock()
	if o, ok := m.outboxLocked(documentKey(partition, documentID, documentID)); ok {
		return o.Unsent, nil
	}
	return worker.Unsent{}, worker.ErrNotFound
}

// Overdue implements [worker.Outbox].
func (m *Mem) Overdue(
	ctx context.Context,
	untouched time.Duration,
	limit int,
	wanted func(worker.Unsent) bool,
) ([]worker.Unsent, error) {
	if err := m.lock(ctx); err != nil {
		return nil, err
	}
	defer m.mu.Unlock()

	var found []worker.Unsent
	for at := range m.outboxes {
		if o, ok := m.outboxLocked(at); ok && !o.Replayed && o.Idle >= untouched && wanted(o.Unsent) {
			found = append(found, o.Unsent)
		}
	}

	slices.SortFunc(found, func(a, b worker.Unsent) int {
		return cmp.Or(cmp.Compare(b.Age, a.Age), cmp.Compare(a.DocumentID, b.DocumentID))
	})
	return found[:min(len(found), limit)], nil
}

// TakeUp implements [worker.Outbox].
func (m *Mem) TakeUp(ctx context.Context, u worker.Unsent) (worker.Unsent, error) {
	if err := m.lock(ctx); err != nil {
		return u, err
	}
	defer m.mu.Unlock()
	at := documentKey(u.Partition, u.DocumentID, u.DocumentID)
	o, ok := m.outboxLocked(at)
	if !ok || o.ETag != u.ETag {
		return u, &worker.StateMovedError{Document: u.DocumentID}
	}
	o.Attempts++
	m.touchLocked(at, o)
	return m.outboxes[at].Unsent, nil
}

// Sent implements [worker.Outbox].
func (m *Mem) Sent(ctx context.Context, u worker.Unsent) error {
	if err := m.lock(ctx); err != nil {
		return err
	}
	defer m.mu.Unlock()

	at := documentKey(u.Partition, u.DocumentID, u.DocumentID)
	o, ok := m.outboxLocked(at)
	switch {
	case !ok || o.Replayed && (!u.Replayed || len(u.Left) == 0):
		return nil
	case len(u.Left) > 0:
		o.Replayed = false
		o.expires = time.Time{}
		o.LastError = u.LastError
		o.Messages = slices.DeleteFunc(slices.Clone(o.committed),
			func(s worker.Sending) bool { return !slices.Contains(u.Left, s.Name) })
		o.Omitted = slices.DeleteFunc(slices.Clone(o.committed),
			func(s worker.Sending) bool { return slices.Contains(u.Left, s.Name) })
	case o.Replay == 0:
		delete(m.outboxes, at)
		return nil
	default:
		o.Replayed = true
		o.expires = time.Now().Add(o.Replay)
		o.Messages = o.committed
		o.Omitted = nil
		o.LastError = ""
	}

	m.touchLocked(at, o)
	return nil
}

// RecordExpires implements [worker.ExpiringStore].
func (m *Mem) RecordExpires(documents []worker.Document) bool {
	return len(documents) > 0 && documents[0].TTL > 0
}
