package storetest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
)

type entityKey struct{ partition, id string }

// An entity is a document as handlers read and change it. The zero value is an absent one.
type entity struct{ worker.State }

// Put stores a document in a partition, as another program would, and returns its ETag.
func (m *Mem) Put(partition, id string, content []byte) string {
	m.mu.Lock()
	defer m.mu.Unlock()

	e := m.newEntityLocked(content, 0)
	m.entities[entityKey{partition, id}] = e

	return e.ETag
}

// newEntityLocked returns a new version of a document, which expires according to its ttl member.
func (m *Mem) newEntityLocked(content []byte, ttl time.Duration) entity {
	content = withTTL(content, ttl)

	var members map[string]any
	_ = json.Unmarshal(content, &members) // Put accepts any content
	seconds, _ := members[storable.MemberTTL].(float64)
	lifetime := time.Duration(max(seconds, 0)) * time.Second

	return entity{worker.State{Content: bytes.Clone(content), ETag: m.etagLocked(), ExpiresAt: expiry(lifetime)}}
}

// entityLocked returns the current version of a document.
func (m *Mem) entityLocked(key entityKey) entity {
	e, changed := m.entities[key]
	if !changed {
		e = m.createdEntityLocked(key)
	}
	if !e.ExpiresAt.IsZero() && !time.Now().Before(e.ExpiresAt) {
		return entity{}
	}

	return e
}

// changedExistsLocked reports whether a document exists that was last written by a change.
func (m *Mem) changedExistsLocked(key entityKey) bool {
	_, changed := m.entities[key]
	return changed && m.entityLocked(key).Content != nil
}

// createdEntityLocked returns a document that a message created, in the format of cosmosstore.
func (m *Mem) createdEntityLocked(key entityKey) entity {
	for _, at := range []string{key.id, documentKey(key.partition, "", key.id)} {
		d := m.documents[at]
		if d.key != key || d.Content == nil {
			continue
		}

		content := object{
			{storable.MemberType, jsonString(d.Type)},
			{storable.MemberID, jsonString(key.id)},
			{d.Type, d.Content},
		}.encode()
		return entity{worker.State{Content: withTTL(content, d.TTL), ETag: d.etag, ExpiresAt: d.expires}}
	}

	return entity{}
}

// Read implements [worker.Store].
func (m *Mem) Read(ctx context.Context, partition, id string) (worker.State, error) {
	if err := m.lock(ctx); err != nil {
		return worker.State{}, err
	}
	defer m.mu.Unlock()

	state := m.entityLocked(entityKey{partition, id}).State
	state.Calls = 1
	state.Charge = 1
	if state.Content == nil {
		return state, worker.ErrNotFound
	}
	if storable.IDProblem(id) != "" {
		return worker.State{}, storable.Unreadable(id)
	}

	state.Content = bytes.Clone(state.Content)
	return state, nil
}

var errETagMismatch = errors.New("storetest: ETag mismatch")

// changeLocked returns the documents that a commit's changes would produce, without storing them.
func (m *Mem) changeLocked(c worker.Commit) (changed map[entityKey]entity, stale bool, err error) {
	partition := c.PartitionKey()
	for _, read := range c.Reads {
		if m.entityLocked(entityKey{partition, read.ID}).ETag != read.ETag {
			return nil, false, &worker.StateMovedError{Document: read.ID, Cause: errETagMismatch}
		}
	}

	if v := c.Version; v != nil {
		if stale, err := m.reachedLocked(entityKey{partition, v.Document}, *v); stale || err != nil {
			return nil, stale, err
		}
	}

	changed = map[entityKey]entity{}
	for _, change := range c.Changes {
		key := entityKey{partition, change.ID}
		if err := storable.CheckTTL(change, c.Reads); err != nil {
			return nil, false, err
		}
		change.Content = withoutZeroTTL(change, c.Reads)

		changed[key], err = m.applyLocked(change, m.entityLocked(key))
		if err == nil {
			err = storable.CheckTTL(worker.Upsert(change.ID, changed[key].Content), nil) // after an increment
		}
		if err != nil {
			return nil, false, err
		}
	}

	return changed, false, nil
}

// A tombstone keeps the version of a deleted document.
type tombstone struct {
	version int64
	expires time.Time // zero: never
}

// reachedLocked reports whether a document or its tombstone has version v or a later one.
func (m *Mem) reachedLocked(at entityKey, v worker.Version) (bool, error) {
	if content := m.entityLocked(at).Content; content != nil {
		return storable.Reached(content, v)
	}

	t, ok := m.tombstones[at]
	return ok && t.version >= v.Value && (t.expires.IsZero() || time.Now().Before(t.expires)), nil
}

// updateTombstoneLocked updates the tombstone of a commit's versioned document.
func (m *Mem) updateTombstoneLocked(c worker.Commit) {
	for _, change := range c.Changes {
		at := entityKey{c.PartitionKey(), change.ID}
		switch {
		case c.Version == nil || c.Version.Document != change.ID:
		case change.Kind == worker.ChangeDelete:
			m.tombstones[at] = tombstone{version: c.Version.Value, expires: expiry(change.TTL)}
		default:
			delete(m.tombstones, at)
		}
	}
}

// applyLocked returns a document with one change applied.
func (m *Mem) applyLocked(c worker.Change, old entity) (entity, error) {
	switch {
	case c.ETag != "" && c.ETag != old.ETag:
		return entity{}, &worker.StateMovedError{Document: c.ID, Cause: errETagMismatch}
	case c.Kind == worker.ChangeInsert && old.Content != nil:
		return entity{}, &worker.StateMovedError{Document: c.ID, Cause: worker.ErrConditionFailed}
	case c.Kind == worker.ChangeDelete:
		return entity{}, nil
	case c.Kind != worker.ChangePatch:
		return m.newEntityLocked(c.Content, c.TTL), nil
	case old.Content == nil:
		return entity{}, storable.TargetMissing(c.ID)
	}

	if err := checkCondition(c, old); err != nil {
		return entity{}, err
	}

	content, err := patched(old.Content, c.Operations)
	if err != nil {
		return entity{}, storable.HandlerFault("a patch that cannot be applied to %q: %v", c.ID, err)
	}

	return m.newEntityLocked(content, c.TTL), nil
}
