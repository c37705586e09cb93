package cosmosdb

import (
	"net/http"
	"time"

	"github.com/orderworker/orderworker/internal/cosmos/jsondoc"
	"github.com/orderworker/orderworker/testenv/history"
)

// transaction is an atomic set of writes to one logical partition. The account's lock is held from
// begin to commit.
type transaction struct {
	account   *Account
	container *container
	key       partitionKey
	now       time.Time
	pending   []*version
}

func (a *Account) begin(c *container, key partitionKey, now time.Time) *transaction {
	return &transaction{account: a, container: c, key: key, now: now}
}

// head returns a document's latest version, even if pending, deleted or expired, or nil if there is
// none.
func (t *transaction) head(id string) *version {
	for i := len(t.pending) - 1; i >= 0; i-- {
		if t.pending[i].id == id {
			return t.pending[i]
		}
	}
	return t.container.documents[documentID{t.key.String(), id}]
}

// live returns the version of a document that exists now, or nil.
func (t *transaction) live(id string) *version {
	v := t.head(id)
	if v == nil || v.deleted {
		return nil
	}
	if t.container.def.expired(v, t.now) {
		t.account.recordExpiry(t.container, v)
		return nil
	}
	return v
}

// blocked reports whether an expired document still blocks a new one.
func (t *transaction) blocked(id string) bool {
	v := t.head(id)
	return t.account.opts.ExpiredBlocksCreate && v != nil && !v.deleted && t.live(id) == nil
}

// write adds the system properties to doc and stages it. old is the version it replaces, or nil.
func (t *transaction) write(id string, doc *jsondoc.Object, old *version) *version {
	v := &version{id: id, key: t.key, etag: t.account.nextETagLocked(), ts: t.now.Unix()}
	if old != nil {
		v.seq = old.seq
	} else {
		t.container.created++
		v.seq = t.container.created
	}

	rid := resourceID(t.container.database.number, t.container.number, v.seq)
	doc.Set("_rid", rid)
	doc.Set("_self", "dbs/"+t.container.database.rid+"/colls/"+t.container.rid+"/docs/"+rid+"/")
	doc.Set("_etag", v.etag)
	doc.Set("_attachments", "attachments/")
	doc.Set("_ts", float64(v.ts))
	v.raw = jsondoc.Encode(doc)
	v.terms = t.container.def.indexing.terms(doc)
	if value, ok := doc.Get("ttl"); ok {
		if ttl, err := readTTL(value); err == nil {
			v.ttl = &ttl
		}
	}

	t.pending = append(t.pending, v)
	return v
}

// remove stages a tombstone for a document.
func (t *transaction) remove(old *version) {
	t.pending = append(t.pending, &version{id: old.id, key: old.key, seq: old.seq, ts: t.now.Unix(), deleted: true})
}

// commit makes the writes visible, under one log sequence number.
func (t *transaction) commit() {
	if len(t.pending) == 0 {
		return
	}

	c, a := t.container, t.account
	c.lsn++
	a.commits++
	at := commit{lsn: c.lsn, number: a.commits, at: t.now}
	c.commits = append(c.commits, at)
	if len(c.commits) > 2*maxCommits {
		c.commits = append(c.commits[:0], c.commits[len(c.commits)-maxCommits:]...)
	}

	for _, v := range t.pending {
		v.commit = at
		v.previous = c.documents[v.documentID()]
		v.trimHistory()
		c.put(v)
	}
}

// trimHistory drops versions beyond maxVersions.
func (v *version) trimHistory() {
	for range maxVersions {
		if v.previous == nil {
			return
		}
		v = v.previous
	}
	v.previous = nil
}

// recordExpiry adds a document's expiry to the history, once. Azure purges it later, in the
// background.
func (a *Account) recordExpiry(c *container, v *version) {
	if v.expiryRecorded {
		return
	}
	v.expiryRecorded = true
	a.opts.History.Add(history.Event{
		Op: history.ExpireDocument, Entity: c.name(), Key: v.id, Partition: v.key.display(),
		Status: http.StatusNoContent, Effect: true,
	})
}
