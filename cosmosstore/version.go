package cosmosstore

import (
	"context"
	"fmt"
	"slices"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/identity"
)

// A tombstone keeps the version of a deleted document, so that an older message cannot restore it.
// It is a separate document because other readers must see the original as deleted.
const (
	typeTombstone        = "tombstone"
	tombstoneVersionPath = "/" + typeTombstone + "/version"
)

func tombstoneID(id string) string { return identity.PartDocumentID(id, typeTombstone) }

// versionedChange returns the change that the commit's version applies to, or the zero Change.
func (k *committer) versionedChange() worker.Change {
	for _, c := range k.commit.Changes {
		if k.state == "" && k.commit.Version != nil && c.ID == k.commit.Version.Document {
			return c
		}
	}
	return worker.Change{}
}

// resolveVersion reads the stored version for an upsert or delete, which cannot have a predicate.
// The commit becomes stale, or conditional on what was read.
func (k *committer) resolveVersion(ctx context.Context) error {
	change := k.versionedChange()
	if change.Kind != worker.ChangeUpsert && change.Kind != worker.ChangeDelete {
		return nil
	}

	stored, err := k.observe(ctx, change.ID)
	if err != nil {
		return err
	}

	stale, err := k.reached(ctx, stored.Content)
	if err != nil {
		return err
	}
	if stale {
		k.state = stateStale
	}

	return k.makePlan(ctx)
}

// resolveSkippedVersion makes the commit stale if its batch failed on another effect and its
// versioned patch is outdated. A batch reports only its first failure, and the outcome must not
// depend on the order of the changes.
func (k *committer) resolveSkippedVersion(ctx context.Context) error {
	w, change := k.last, k.versionedChange()
	failed := w.op.inBatch() && slices.Contains([]class{exists, absent, preconditionFailed, rejected}, w.class)
	if !failed || change.Kind != worker.ChangePatch || w.index < k.plan.records || k.failedOperation().version != nil {
		return nil
	}

	found, err := k.lookup().current(ctx, change.ID)
	if err != nil {
		return err
	}
	if stale, err := k.reached(ctx, found.body); err != nil || !stale {
		return err
	}

	k.state = stateStale
	return k.makePlan(ctx)
}

// reached reports whether a document, or its tombstone if content is nil, has the commit's version
// or a later one.
func (k *committer) reached(ctx context.Context, content []byte) (bool, error) {
	v := *k.commit.Version
	if content != nil || k.conn.layout.byID() {
		return storable.Reached(content, v)
	}

	tombstone, err := k.observe(ctx, tombstoneID(v.Document))
	if err != nil {
		return false, err
	}

	v.Path = tombstoneVersionPath
	return storable.Reached(tombstone.Content, v)
}

// observe returns a document that the commit depends on, reading it if necessary.
func (k *committer) observe(ctx context.Context, id string) (worker.Read, error) {
	if read, ok := findRead(slices.Concat(k.commit.Reads, k.ownReads), id); ok {
		return read, nil
	}

	found, err := k.lookup().current(ctx, id)
	if err != nil {
		return worker.Read{}, err
	}

	read := worker.Read{ID: id, State: k.conn.layout.stateOf(found)}
	k.ownReads = append(k.ownReads, read)
	k.observed = found
	return read, nil
}

// planTombstone writes the tombstone for a versioned delete, or removes the one that an upsert
// supersedes.
func (k *committer) planTombstone() error {
	change := k.versionedChange()
	if change.ID == "" {
		return nil
	}

	l := k.conn.layout
	id := tombstoneID(change.ID)
	stored, _ := findRead(k.ownReads, id)

	switch {
	case change.Kind == worker.ChangeDelete && l.byID():
		return storable.HandlerFault("a versioned delete of document %+q, but a container partitioned on /id has no "+
			"room for its tombstone. Upsert a document that is marked as deleted instead", change.ID)
	case change.Kind == worker.ChangeDelete:
		tombstone := l.document(k.plan.partition, id, worker.Document{
			Type:    typeTombstone,
			Content: fmt.Appendf(nil, `{"version":%d}`, k.commit.Version.Value),
			TTL:     change.TTL,
		})
		k.plan.operations = append(k.plan.operations, planned{Change: worker.Upsert(id, nil), body: tombstone.encode()})
	case change.Kind == worker.ChangeUpsert && stored.ETag != "":
		k.plan.operations = append(k.plan.operations, planned{Change: worker.Delete(id, stored.ETag)})
	}

	return k.plan.checkBounds(true)
}
