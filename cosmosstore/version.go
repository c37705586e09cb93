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
func (cc *commitCall) versionedChange() worker.Change {
	for _, c := range cc.commit.Changes {
		if cc.state == "" && cc.commit.Version != nil && c.ID == cc.commit.Version.Document {
			return c
		}
	}
	return worker.Change{}
}

// resolveVersion reads the stored version for an upsert or delete, which unlike a patch cannot have
// a predicate. The commit becomes stale, or conditional on the document that was read.
//
// That costs one read, unless the handler has made it. If the document is absent, its tombstone
// adds a read and up to two operations.
func (cc *commitCall) resolveVersion(ctx context.Context) error {
	change := cc.versionedChange()
	if change.Kind != worker.ChangeUpsert && change.Kind != worker.ChangeDelete {
		return nil
	}

	stored, err := cc.dependOn(ctx, change.ID)
	if err != nil {
		return err
	}

	stale, err := cc.reached(ctx, stored.Content)
	if err != nil {
		return err
	}
	if stale {
		cc.state = stateStale
	}

	return cc.makePlan(ctx)
}

// resolveSkippedVersion makes the commit stale if its batch failed on another effect and its
// versioned patch is outdated. A batch reports only its first failure, and the outcome must not
// depend on the order of the changes.
func (cc *commitCall) resolveSkippedVersion(ctx context.Context) error {
	w, change := cc.last, cc.versionedChange()
	failed := w.op.inBatch() && slices.Contains([]class{exists, absent, preconditionFailed, clientError}, w.class)
	failedOnOther := failed && w.index >= cc.plan.records && cc.failedOperation().version == nil
	if change.Kind != worker.ChangePatch || !failedOnOther {
		return nil
	}

	found, err := cc.lookup().current(ctx, change.ID)
	if err != nil {
		return err
	}
	if stale, err := cc.reached(ctx, found.body); err != nil || !stale {
		return err
	}

	cc.state = stateStale
	return cc.makePlan(ctx)
}

// reached reports whether a document, or its tombstone if content is nil, has the commit's version
// or a later one.
func (cc *commitCall) reached(ctx context.Context, content []byte) (bool, error) {
	v := *cc.commit.Version
	if content != nil || cc.conn.layout.byID() {
		return storable.Reached(content, v)
	}

	tombstone, err := cc.dependOn(ctx, tombstoneID(v.Document))
	if err != nil {
		return false, err
	}

	v.Path = tombstoneVersionPath
	return storable.Reached(tombstone.Content, v)
}

// dependOn returns a document and makes the commit depend on it, by adding it to storeReads. A
// document that the handler or the store has already read is not read again.
func (cc *commitCall) dependOn(ctx context.Context, id string) (worker.Read, error) {
	if read, ok := findRead(slices.Concat(cc.commit.Reads, cc.storeReads), id); ok {
		return read, nil
	}

	found, err := cc.lookup().current(ctx, id)
	if err != nil {
		return worker.Read{}, err
	}

	read := worker.Read{ID: id, State: cc.conn.layout.stateOf(found)}
	cc.storeReads = append(cc.storeReads, read)
	cc.lastStoreRead = found
	return read, nil
}

// planTombstone writes the tombstone for a versioned delete, or removes the one that an upsert
// supersedes.
func (cc *commitCall) planTombstone() error {
	change := cc.versionedChange()
	if change.ID == "" {
		return nil
	}

	l := cc.conn.layout
	id := tombstoneID(change.ID)
	stored, _ := findRead(cc.storeReads, id)

	switch {
	case change.Kind == worker.ChangeDelete && l.byID():
		return storable.HandlerFault("a versioned delete of document %+q, but a container partitioned on /id has no "+
			"room for its tombstone. Upsert a document that is marked as deleted instead", change.ID)
	case change.Kind == worker.ChangeDelete:
		tombstone := l.document(cc.plan.partition, id, worker.Document{
			Type:    typeTombstone,
			Content: fmt.Appendf(nil, `{"version":%d}`, cc.commit.Version.Value),
			TTL:     change.TTL,
		})
		upsert := planned{Change: worker.Upsert(id, nil), body: tombstone.encode()}
		cc.plan.operations = append(cc.plan.operations, upsert)
	case change.Kind == worker.ChangeUpsert && stored.ETag != "":
		cc.plan.operations = append(cc.plan.operations, planned{Change: worker.Delete(id, stored.ETag)})
	}

	return cc.plan.checkBounds(true)
}
