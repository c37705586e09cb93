package cosmosstore

import (
	"context"
	"slices"
	"time"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
)

// Without separate inbox records, a create embeds its record in the document with the key's id, but
// a WithoutRecord change that needs a record gets a separate one. The two must collide. A create is
// a single request that only its own id can fail, so the change looks for a record under that id,
// and occupies it if it is free.

// impliesRecord reports whether the commit has a separate record for a key that a create may share.
func (k *committer) impliesRecord() bool {
	c := k.commit
	return c.ImpliedRecord && c.ReusableKey && !k.conn.layout.inboxRecords && c.PartitionKey() == c.DocumentID
}

// embedsRecord reports whether the commit's only record is in its first document.
func (k *committer) embedsRecord() bool {
	return !k.conn.layout.inboxRecords && !k.commit.ImpliedRecord && len(k.commit.Documents) > 0
}

// observeOtherRecord returns the key's record of the other kind, or nil if the commit can go on.
func (k *committer) observeOtherRecord(ctx context.Context) (*worker.Record, error) {
	switch {
	case k.impliesRecord():
		return k.observeEmbeddedRecord(ctx)
	case k.embedsRecord() && len(k.commit.Reads) > 0: // it may have read the result of that change
		return k.impliedRecord(ctx)
	}
	return nil, nil
}

// observeEmbeddedRecord returns the record under the key's id. If the id is free, the plan depends
// on that. An existing document never gains a record.
func (k *committer) observeEmbeddedRecord(ctx context.Context) (*worker.Record, error) {
	id, known := k.commit.DocumentID, len(k.ownReads)
	read, err := k.observe(ctx, id)
	switch {
	case err != nil:
		return nil, err
	case read.ETag == "" && len(k.ownReads) > known:
		return nil, k.makePlan(ctx)
	}

	k.ownReads = k.ownReads[:known]
	if embeddedRecord(read.Content) == nil {
		return nil, nil
	}

	// A program that declares no documents may be changing one that another created under this key.
	hash := stringOf(valueOf[document](read.Content).request()["hash"])
	if !k.conn.layout.typesKnown && hash != k.commit.Fingerprint.Hash {
		return nil, nil
	}
	return k.lookup().record(ctx, []string{id})
}

// impliedRecord returns the key's committed record outside its first document, or nil.
func (k *committer) impliedRecord(ctx context.Context) (*worker.Record, error) {
	l := k.lookup()
	if k.conn.layout.byID() {
		_, r, err := l.findReceipt(ctx)
		return r, err
	}

	found, err := l.current(ctx, inboxRecordID(l.documentID))
	if err != nil || found.document == nil || stringOf(found.request()[memberState]) == stateClaimed {
		return nil, err
	}
	return l.complete(ctx, found)
}

// planRecordCopy occupies the key's id with a copy of the record, unless a change concerns it. Only
// a program that declares documents owns that id: another service may want it otherwise.
func (k *committer) planRecordCopy() error {
	c, l := k.commit, k.conn.layout
	if !k.impliesRecord() || !l.typesKnown || k.state != "" {
		return nil
	}

	read, observed := findRead(slices.Concat(c.Reads, k.ownReads), c.DocumentID)
	changed := slices.ContainsFunc(c.Changes, func(change worker.Change) bool { return change.ID == c.DocumentID })
	if !observed || read.ETag != "" || changed {
		return nil
	}

	request := requestOf(c, "", time.Now())
	request.addRecord(c, "")

	o := l.create(c, worker.Document{Type: storable.TypeInboxRecord, TTL: l.recordTTL(c)}, request, nil)
	o.Kind = worker.ChangeInsert
	k.plan.operations = append(k.plan.operations, o)
	return k.plan.checkBounds(true)
}
