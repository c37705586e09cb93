package cosmosdb

import (
	"net/http"
	"time"

	"github.com/orderworker/orderworker/testenv/history"
)

const keyHeader = "x-ms-documentdb-partitionkey"

// serveDocuments handles requests under a container's docs path: create, upsert, read, replace,
// patch, delete, batch, query, change feed and list. Triggers, stored procedures, attachments and
// If-Modified-Since on a document are not supported.
func (a *Account) serveDocuments(q *request) (reply, []history.Write) {
	c := a.findContainer(q.database(), q.container())
	if c == nil {
		return errorReply(http.StatusNotFound, substatusOwnerMissing,
			"the container "+q.entity()+" does not exist; create it first"), nil
	}
	if r := a.checkConsistency(q); r != nil {
		return *r, nil
	}
	id := q.header.Get(headerRangeID)
	if _, exists := c.physical.index(id); id != "" && !exists {
		return errorReply(http.StatusGone, substatusRangeGone, "the partition key range does not exist"), nil
	}

	key, given, err := parsePartitionKey(q.header.Get(keyHeader))
	if err != nil {
		return errorReply(http.StatusBadRequest, 0, err.Error()), nil
	}

	switch q.op {
	case history.QueryDocuments:
		return a.queryDocuments(q, c, key), nil
	case history.ReadChangeFeed:
		return a.readChangeFeed(q, c, key), nil
	case history.RefusedByCosmos:
		return errorReply(http.StatusMethodNotAllowed, 0, q.method+" is not allowed here"), nil
	}

	if q.op == history.ExecuteBatch && !given && !q.flag("x-ms-cosmos-batch-atomic") {
		return a.executeBulk(q, c)
	}
	if r := a.checkConditionsLocked(q); r != nil {
		return *r, nil
	}
	if !given {
		return errorReply(http.StatusBadRequest, 0, "the operation needs a partition key"), nil
	}

	if len(key) != len(c.def.keyPaths) {
		return errorReply(http.StatusBadRequest, substatusKeyMismatch,
			"the number of partition key components does not match the container"), nil
	}

	return a.serveDocument(q, c, key)
}

// checkConditionsLocked rejects preconditions for which Azure's behaviour is unknown.
func (a *Account) checkConditionsLocked(q *request) *reply {
	read := q.op == history.ReadDocument
	var r reply
	switch {
	case q.header.Get("If-Modified-Since") != "":
		r = a.unsupportedLocked(q, "If-Modified-Since on a document")
	case !read && q.header.Get("If-None-Match") != "":
		r = a.unsupportedLocked(q, "If-None-Match on a write")
	case read && q.header.Get("If-Match") != "":
		r = a.unsupportedLocked(q, "If-Match on a read")
	default:
		return nil
	}

	return &r
}

// serveDocument handles an operation on one logical partition and returns its writes.
func (a *Account) serveDocument(q *request, c *container, key partitionKey) (reply, []history.Write) {
	now := time.Now()
	if q.op == history.ReadDocument {
		return a.readDocument(q, c, key, now), nil
	}

	t := a.begin(c, key, now)
	if q.op == history.ExecuteBatch {
		r := a.executeBatch(q, t)
		return r, t.writes()
	}

	op := operation{id: q.part(5), ifMatch: q.header.Get("If-Match"), body: q.body, doc: q.document}
	switch q.op {
	case history.CreateDocument:
		op.kind = "Create"
	case history.UpsertDocument:
		op.kind = "Upsert"
	case history.ReplaceDocument:
		op.kind = "Replace"
		op.doc = readDocument(q.body)
	case history.PatchDocument:
		op.kind = "Patch"
	case history.DeleteDocument:
		op.kind = "Delete"
	}

	res := t.apply(op)
	if res.status >= 400 {
		r := errorReply(res.status, res.substatus, res.message)
		r.charge = res.charge
		return r, nil
	}

	t.commit()
	r := reply{status: res.status, etag: res.etag, charge: res.charge, body: res.body}
	if q.wantsMinimal() {
		r.body = nil
	}

	return r, t.writes()
}

// writes returns a committed transaction's writes, in order.
func (t *transaction) writes() []history.Write {
	var list []history.Write
	for _, v := range t.pending {
		list = append(list, history.Write{ID: v.id, Created: !v.deleted && v.isNew(), Body: v.raw})
	}
	return list
}

// isNew reports whether v created its document rather than replacing it.
func (v *version) isNew() bool { return v.previous == nil || v.previous.seq != v.seq }
