package cosmosstore

import (
	"context"
	"slices"
	"time"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
)

// Without separate inbox records, a message's record is embedded in its first document. A change of
// that document must not remove it, or a repeat of the message would be applied again. Only a
// document whose id equals its partition key can have one, so other changes cost nothing extra.
//
//   - An upsert or replace copies the record into the new content. That costs one read, unless the
//     handler has made it.
//   - A delete moves the record to a separate document in the same batch, which costs another read
//     and a write. The moved record expires when its document would have, or else after the
//     [Options.InboxRecordTTL] of the deleting store.
//
// A create would not conflict with a moved record. So if another source may move records, the
// worker looks up each message first, and [Store.Find] reads both places.

// embeddedRecord returns the inbox record in a document's content, or nil.
func embeddedRecord(content []byte) []byte {
	if d := valueOf[document](content); d.attempt() != "" && d.request()["hash"] != nil {
		return d[storable.MemberRequest]
	}
	return nil
}

// keepRecord adds the record of the stored content that d replaces.
func (d document) keepRecord(stored []byte) {
	if record := embeddedRecord(stored); record != nil && d[storable.MemberRequest] == nil {
		d[storable.MemberRequest] = record
	}
}

// overwriting returns the change that could remove a document's only record, if c has one. Such a
// document has its partition's id, because shared partitions require separate records.
func (l layout) overwriting(c worker.Commit) (worker.Change, bool) {
	for _, change := range c.Changes {
		replaces := change.Kind == worker.ChangeUpsert || change.Kind == worker.ChangeReplace
		deletes := change.Kind == worker.ChangeDelete && !l.byID() // /id leaves no room for the record
		if change.ID == c.PartitionKey() && (replaces || deletes) {
			return change, true
		}
	}
	return worker.Change{}, false
}

// overwritesUnread reports whether c has to read a document to learn if it embeds a record.
func (l layout) overwritesUnread(c worker.Commit) bool {
	change, ok := l.overwriting(c)
	_, read := findRead(c.Reads, change.ID)
	return ok && !read && c.EmbeddedRecords
}

// readOverwrittenRecord reads the documents that [commitCall.planOverwrittenRecord] needs, and
// makes the plan depend on them.
func (cc *commitCall) readOverwrittenRecord(ctx context.Context) error {
	l, known := cc.conn.layout, len(cc.storeReads)
	change, ok := l.overwriting(cc.commit)
	if !ok || cc.state != "" {
		return nil
	}

	// The commit depends on the document if it has a record, or if it is absent, because a create
	// could then add one. An existing document never gains a record. If the change has an ETag that
	// differs, it must fail on that ETag, so that the handler runs again.
	if l.overwritesUnread(cc.commit) {
		err := cc.dependOnIf(ctx, change.ID, func(s worker.State) bool {
			return (change.ETag == "" || change.ETag == s.ETag) && (s.ETag == "" || embeddedRecord(s.Content) != nil)
		})
		if err != nil {
			return err
		}
	}

	// A deleted document's record moves only if its key has no committed separate record. A claim
	// does not count as one: a duplicate may have left it there.
	read, _ := findRead(slices.Concat(cc.commit.Reads, cc.storeReads), change.ID)
	if change.Kind == worker.ChangeDelete && change.ID != cc.commit.DocumentID && embeddedRecord(read.Content) != nil {
		err := cc.dependOnIf(ctx, inboxRecordID(change.ID), func(s worker.State) bool {
			return s.ETag == "" || stringOf(valueOf[document](s.Content).request()[memberState]) == stateClaimed
		})
		if err != nil {
			return err
		}
	}

	if len(cc.storeReads) == known {
		return nil
	}

	return cc.makePlan(ctx)
}

// dependOnIf is like [commitCall.dependOn], but the commit depends on the document only if it
// matters.
func (cc *commitCall) dependOnIf(ctx context.Context, id string, matters func(worker.State) bool) error {
	known := len(cc.storeReads)
	read, err := cc.dependOn(ctx, id)
	if !matters(read.State) {
		cc.storeReads = cc.storeReads[:known]
	}
	return err
}

// planOverwrittenRecord preserves the record of a document that the plan overwrites or deletes.
func (cc *commitCall) planOverwrittenRecord() error {
	l := cc.conn.layout
	change, ok := l.overwriting(cc.commit)
	if !ok || cc.state != "" {
		return nil
	}

	read, _ := findRead(slices.Concat(cc.commit.Reads, cc.storeReads), change.ID)
	record := embeddedRecord(read.Content)
	id := inboxRecordID(change.ID)
	_, vacant := findRead(cc.storeReads, id)

	switch {
	case record == nil:
		return nil
	case change.Kind != worker.ChangeDelete:
		i := slices.IndexFunc(cc.plan.operations, func(o planned) bool { return o.ID == change.ID && o.Content != nil })
		members := valueOf[document](cc.plan.operations[i].body)
		members.keepRecord(read.Content)
		cc.plan.operations[i].body = members.encodeLike(cc.plan.operations[i].body)
	case vacant:
		ttl := l.inboxRecordTTL
		if !read.ExpiresAt.IsZero() { // the record would have expired with its document
			ttl = max(time.Until(read.ExpiresAt), 0).Truncate(time.Second) + time.Second
		}

		moved := l.document(cc.plan.partition, id, worker.Document{Type: storable.TypeInboxRecord, TTL: ttl})
		moved[storable.MemberRequest] = record
		cc.plan.operations = append(cc.plan.operations, planned{Change: worker.Upsert(id, nil), body: moved.encode()})
	}

	return cc.plan.checkBounds(true)
}
