package cosmosstore

import (
	"context"
	"slices"
	"time"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
)

// Without separate inbox records, a create embeds its record in the document with the key's id, but
// a WithoutRecord change that needs a record gets a separate one, its implied record. Suppose that
// message A creates an order, and message B has the same key but patches another document. Their
// records have different ids, so both would commit.
//
// A create is a single request that only its own id can fail, so the change has to make the two
// collide. It reads the document with the key's id, and stops if that has a record. If the id is
// free and [Options.Types] is set, it stores a copy of its record there. A later create whose
// handler has read nothing looks only there. It therefore commits as well if that document has been
// deleted, or if Types is empty.

// impliesRecord reports whether the commit has a separate record for a key that a create may share.
func (cc *commitCall) impliesRecord() bool {
	c := cc.commit
	return c.ImpliedRecord && c.ReusableKey && !cc.conn.layout.inboxRecords && c.PartitionKey() == c.DocumentID
}

// embedsRecord reports whether the commit's only record is under the key's id.
func (cc *commitCall) embedsRecord() bool {
	c, l := cc.commit, cc.conn.layout
	inDocument := !l.inboxRecords && !c.ImpliedRecord && len(c.Documents) > 0
	return inDocument || l.embedsOutcome(c)
}

// embedsOutcome reports whether c is an outcome alone whose record takes the place of a first
// document. There it collides with a create of the same key, which a separate record would not.
func (l layout) embedsOutcome(c worker.Commit) bool {
	alone := len(c.Outcome) > 0 && len(c.Documents)+len(c.Changes)+len(c.Messages) == 0
	separate := l.inboxRecords || c.ImpliedRecord || c.Claim != nil || c.PartitionKey() != c.DocumentID
	if !alone || separate {
		return false
	}

	// Unless the program declares documents, the id may be meant for another service's document.
	_, read := findRead(c.Reads, c.DocumentID)
	return l.typesKnown || (!read && !l.byID())
}

// createOutcomeRecord plans the record of [layout.embedsOutcome]. It expires as a document would.
func (l layout) createOutcomeRecord(c worker.Commit, now time.Time) planned {
	request := requestOf(c, "", now)
	request.addRecord(c, "")
	return l.create(c, worker.Document{Type: storable.TypeInboxRecord, TTL: l.defaultLifetime()}, request, nil)
}

// findOtherRecord returns the key's embedded record for a change, or its implied record for a
// create whose handler has read documents. It returns nil if the commit can go on.
func (cc *commitCall) findOtherRecord(ctx context.Context) (*worker.Record, error) {
	switch {
	case cc.impliesRecord():
		return cc.findEmbeddedRecord(ctx)
	case cc.embedsRecord() && len(cc.commit.Reads) > 0: // it may have read the result of that change
		return cc.impliedRecord(ctx)
	}
	return nil, nil
}

// findEmbeddedRecord returns the record under the key's id. If the id is free, the plan depends on
// that. An existing document never gains a record.
func (cc *commitCall) findEmbeddedRecord(ctx context.Context) (*worker.Record, error) {
	id, known := cc.commit.DocumentID, len(cc.storeReads)
	read, err := cc.dependOn(ctx, id)
	switch {
	case err != nil:
		return nil, err
	case read.ETag == "" && len(cc.storeReads) > known:
		return nil, cc.makePlan(ctx)
	}

	cc.storeReads = cc.storeReads[:known]
	if embeddedRecord(read.Content) == nil {
		return nil, nil
	}

	// A program that declares no documents may be changing one that another created under this key.
	hash := stringOf(valueOf[document](read.Content).request()["hash"])
	if !cc.conn.layout.typesKnown && hash != cc.commit.Fingerprint.Hash {
		return nil, nil
	}
	return cc.lookup().record(ctx, []string{id})
}

// impliedRecord returns the key's committed record outside its first document, or nil.
func (cc *commitCall) impliedRecord(ctx context.Context) (*worker.Record, error) {
	l := cc.lookup()
	if cc.conn.layout.byID() {
		_, r, err := l.findReceipt(ctx)
		return r, err
	}

	found, err := l.current(ctx, inboxRecordID(l.documentID))
	if err != nil || found.document == nil || stringOf(found.request()[memberState]) == stateClaimed {
		return nil, err
	}
	return l.recordFrom(ctx, found)
}

// planRecordCopy occupies the key's id with a copy of the record, unless a change concerns it. Only
// a program that declares documents owns that id: another service may want it otherwise.
func (cc *commitCall) planRecordCopy() error {
	c, l := cc.commit, cc.conn.layout
	if !cc.impliesRecord() || !l.typesKnown || cc.state != "" {
		return nil
	}

	read, observed := findRead(slices.Concat(c.Reads, cc.storeReads), c.DocumentID)
	changed := slices.ContainsFunc(c.Changes, func(change worker.Change) bool { return change.ID == c.DocumentID })
	if !observed || read.ETag != "" || changed {
		return nil
	}

	request := requestOf(c, "", time.Now())
	request.addRecord(c, "")

	o := l.create(c, worker.Document{Type: storable.TypeInboxRecord, TTL: l.recordTTL(c)}, request, nil)
	o.Kind = worker.ChangeInsert
	cc.plan.operations = append(cc.plan.operations, o)
	return cc.plan.checkBounds(true)
}
