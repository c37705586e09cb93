// Package journaltest provides an in-memory journal for tests.
package journaltest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/worker"
)

// Memory implements [journal.Store]. The zero value is ready to use.
type Memory struct {
	// Fail, if set, can fail an entry before it is appended.
	Fail func(journal.Entry) error

	mu      sync.Mutex
	entries []journal.Entry
	archive sync.Map
}

// Append implements [journal.Store].
func (m *Memory) Append(ctx context.Context, e journal.Entry) error {
	m.mu.Lock()
	defer m.mu.Unlock()

	if err := ctx.Err(); err != nil {
		return err
	}
	if m.Fail != nil {
		if err := m.Fail(e); err != nil {
			return err
		}
	}
	if e.Actor == "" || e.Why == "" || e.ID == "" || e.ActionID == "" || e.At.IsZero() {
		return fmt.Errorf("incomplete entry: %+v", e)
	}

	m.entries = append(m.entries, e)
	return nil
}

// All returns every entry, oldest first.
func (m *Memory) All() []journal.Entry {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.entries)
}

// Entries implements [journal.Store].
func (m *Memory) Entries(_ context.Context, q journal.Query) iter.Seq2[journal.Entry, error] {
	return func(yield func(journal.Entry, error) bool) {
		for _, e := range slices.Backward(m.All()) {
			if matches(q, e) && !yield(e, nil) {
				return
			}
		}
	}
}

// matches compares by JSON member name, as a document store does.
func matches(q journal.Query, e journal.Entry) bool {
	text, _ := json.Marshal(e)
	var members map[string]any
	_ = json.Unmarshal(text, &members)

	for name, value := range q.Members() {
		if fmt.Sprint(members[name]) != fmt.Sprint(value) {
			return false
		}
	}

	found := len(q.AnyOf) == 0
	for name, values := range q.AnyOf {
		found = found || slices.Contains(values, fmt.Sprint(members[name]))
	}

	return found && !e.At.Before(q.From)
}

// Archive implements [journal.Store]. Nothing expires.
func (m *Memory) Archive(_ context.Context, id string, data []byte, _ time.Duration) error {
	m.archive.LoadOrStore(id, bytes.Clone(data))
	return nil
}

// Archived implements [journal.Store].
func (m *Memory) Archived(_ context.Context, id string) ([]byte, error) {
	data, ok := m.archive.Load(id)
	if !ok {
		return nil, worker.ErrNotFound
	}
	return data.([]byte), nil
}
