package cosmosstore

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/internal/erasable"
	"github.com/orderworker/orderworker/internal/keytext"
	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/identity"
)

// Erasable is for the operator commands. It supports erase, and its result is not for other
// callers.
func (s *Store) Erasable() erasable.Store { return eraser{s} }

// eraser implements [erasable.Store].
type eraser struct{ store *Store }

// A keyErasure is what one key has stored, and the writes that erase it.
type keyErasure struct {
	erasable.Holding

	layout layout
	found  bool
	// own is one transaction in the key's partition. saved concerns the saved receipt.
	own, saved plan
	// unguarded lists the documents that were read before the first one that the plan own changes.
	unguarded []string
}

// The charges are for estimates. They follow Azure's figures for documents with few indexed values:
// a read costs 1 RU, a create or a delete 5 RU plus 0.45 for each further KB, and a patch twice that.
const (
	readCharge = 1.0
	// readsPerKey counts the four places of a record, and one of them again after the write.
	readsPerKey = 5
)

func writeCharge(bytes int) float64 { return 5 + 0.45*float64(bytes/1024) }

func newKeyErasure(l layout, partition, documentID string) *keyErasure {
	return &keyErasure{
		Holding: erasable.Holding{Partition: partition, DocumentID: documentID, Charge: readsPerKey * readCharge},
		layout:  l,
		own:     plan{partition: partition},
		saved:   plan{partition: savedReceiptID(partition, documentID)},
	}
}

func (e eraser) Key(ctx context.Context, partition, documentID string) (*erasable.Holding, error) {
	l, err := e.store.lookup(ctx, partition, documentID)
	if err != nil {
		return nil, err
	}

	k, err := l.planErasure(ctx)
	if err != nil || !k.found {
		return nil, err
	}
	return &k.Holding, nil
}

func (e eraser) Erase(ctx context.Context, partition, documentID string) error {
	l, err := e.store.lookup(ctx, partition, documentID)
	if err != nil {
		return err
	}

	for tries := 0; ; tries++ {
		k, err := l.planErasure(ctx)
		switch {
		case err != nil:
			return err
		case k.Blocked():
			return erasable.ErrBlocked
		case !k.Erasable():
			return nil
		case tries == maxTries:
			return &worker.StateMovedError{Document: documentID, Cause: errReadOutdated}
		}

		// The saved receipt is erased first. Suppose that a commit has read the receipt in its
		// document and is about to save it. Once the erased one exists, that create conflicts and
		// restores nothing.
		written, err := l.writeErasure(ctx, k.saved)
		if written {
			written, err = l.writeErasure(ctx, k.own)
		}
		if err != nil {
			return err
		}

		if written {
			confirmed, err := l.confirmErasure(ctx, k)
			if confirmed || err != nil {
				return err
			}
		} else if !backoff.Sleep(ctx, writeBackoff().Wait(tries)) {
			return timeoutError(ctx, opBatch, "request timed out")
		}
	}
}

// confirmErasure reports whether the written plan has missed nothing.
//
// Suppose that the erasure finds no inbox record, a message then commits, and the erasure goes on
// to find and patch its outbox. The record would keep its content. So the documents that were read
// before the first changed one are read again. Those that were read after it need not be: a commit
// is atomic, so one that came later would have failed the patch on its ETag. A saved receipt is in
// another partition, where no ETag helps, so its erasure is always planned again.
func (l lookup) confirmErasure(ctx context.Context, written *keyErasure) (bool, error) {
	if l.conn.layout.usesReceipts() {
		return false, nil
	}

	k := newKeyErasure(l.conn.layout, l.partition, l.documentID)
	for _, id := range written.unguarded {
		found, err := l.current(ctx, id)
		if err != nil {
			return false, err
		}
		k.add(&k.own, found.document, serviceTime(found.response.date))
	}

	return !k.Erasable() && !k.Blocked(), nil
}

// writeErasure sends a plan once. Without an error, false means that it has to be planned again.
func (l lookup) writeErasure(ctx context.Context, p plan) (bool, error) {
	if len(p.operations) == 0 {
		return true, nil
	}

	switch w := l.store.write(ctx, l.conn, p); {
	case w.class == done:
		return true, nil
	case w.failedOnChange(), w.class == exists, w.class == ambiguous, w.class == contended:
		return false, nil
	default:
		return false, l.store.failed(ctx, l.conn, w.result)
	}
}

// planErasure reads every document that may hold the key's content from the primary. It follows the
// directions in which records move: out of a handler's document, and out of a receipt.
func (l lookup) planErasure(ctx context.Context) (*keyErasure, error) {
	id := l.documentID
	k := newKeyErasure(l.conn.layout, l.partition, id)
	receipts := l.conn.layout.usesReceipts()

	ids := []string{id, inboxRecordID(id), identity.PartDocumentID(id, markerName), outboxID(id)}
	if receipts {
		ids = []string{l.partition}
	}

	var unsaved json.RawMessage
	for _, id := range ids {
		found, err := l.current(ctx, id)
		if err != nil {
			return nil, err
		}

		k.add(&k.own, found.document, serviceTime(found.response.date))
		if len(k.own.operations) == 0 {
			k.unguarded = append(k.unguarded, id)
		}
		if r := found.receipt(); r.Document == l.documentID {
			unsaved = r.Request
		}
	}

	if !receipts {
		return k, nil
	}

	saved, err := l.savedReceipt(ctx, id)
	switch {
	case err != nil:
		return nil, err
	case saved.document != nil:
		k.add(&k.saved, saved.document, serviceTime(saved.response.date))
	case unsaved != nil:
		d := k.layout.document(k.saved.partition, k.saved.partition, worker.Document{Type: storable.TypeInboxRecord})
		d[storable.MemberRequest], _ = k.eraseRecord(unsaved, time.Time{}, true)
		create := planned{Change: worker.Change{Kind: changeCreate, ID: k.saved.partition}, body: d.encode()}
		k.saved.operations = append(k.saved.operations, create)
	}

	return k, nil
}

// recordOwner returns the document ID of the message whose record d holds, or "" if it holds none.
// separate is false if d is a handler's document.
func (d document) recordOwner() (documentID string, separate bool) {
	request := d.request()
	if d.attempt() == "" || request["hash"] == nil && request["part"] != nil {
		return "", false
	}

	id := stringOf(d[storable.MemberID])
	for _, name := range []string{storable.PartInboxRecord, storable.PartOutbox, markerName} {
		if owner, ok := strings.CutSuffix(id, identity.PartDocumentID("", name)); ok {
			return owner, true
		}
	}
	return id, stringOf(d[storable.MemberType]) == storable.TypeInboxRecord
}

// add notes what d holds of the key, and adds the patch that erases it to p. A patch leaves a
// handler's content exactly as it is. now is the service's time, or zero if unknown.
func (k *keyErasure) add(p *plan, d document, now time.Time) {
	id := stringOf(d[storable.MemberID])
	o := planned{Change: worker.Change{Kind: worker.ChangePatch, ID: id, ETag: d.etag()}}
	changed := false
	set := func(path string, value json.RawMessage) {
		o.patch.AppendSet(path, value)
		changed = true
	}

	owner, separate := d.recordOwner()
	if owner == k.DocumentID || owner != "" && id == k.saved.partition {
		if record, ok := k.eraseRecord(d[storable.MemberRequest], d.modifiedAt(), separate); ok {
			set("/"+storable.MemberRequest, record)
		}
		if exact, ok := d.exactWithoutOutcome(); ok && changed {
			set("/"+storable.MemberExact, exact)
		}

		// The outbox stays until it expires, because it also recognises a duplicate.
		if u, ok := d.unsent(k.Partition, now); ok && separate {
			k.Unsent = k.Unsent || !u.Replayed
			k.Replies = k.Replies || u.Replayed
			set("/"+storable.TypeOutbox, encoded(outboxMember{Document: u.DocumentID, Messages: []outboxMessage{}}))
		}
	}

	if r := d.receipt(); r.Document == k.DocumentID {
		if record, ok := k.eraseRecord(r.Request, d.modifiedAt(), false); ok {
			set("/"+memberReceipt+"/"+storable.MemberRequest, record)
		}
	}

	if !changed {
		return
	}

	// Any write restarts the time to live.
	if ttl := cmp.Or(d.ttl(), k.layout.defaultLifetime()); ttl > 0 && k.layout.defaultTTL != nil {
		left := d.modifiedAt().Add(ttl).Sub(cmp.Or(now, time.Now()))
		set("/"+storable.MemberTTL, encoded(int64(min(max(left, time.Second), ttl)/time.Second)))
		k.Expiring = k.Expiring || !separate
	}

	o.body = encoded(o.patch)
	p.operations = append(p.operations, o)

	size := 0
	for _, member := range d {
		size += len(member)
	}
	k.Charge += 2 * writeCharge(size)
}

// eraseRecord notes what a request member holds, and returns it erased, and whether that differs.
// A record in a handler's document is not worth a write just to mark it.
func (k *keyErasure) eraseRecord(stored json.RawMessage, written time.Time, separate bool) (json.RawMessage, bool) {
	request := valueOf[document](stored)
	k.found = true
	k.Key = cmp.Or(k.Key, stringOf(request["key"]))
	if unknown := unknownFormat(request); unknown != "" || request == nil {
		k.Unknown = cmp.Or(unknown, "no record")
		return stored, false
	}

	outcome := outcomeIn(request)
	body := request[memberBody] != nil
	delete(request, "outcome")
	delete(request, "outcomeText")
	delete(request, memberBody)

	operation, subject := erasable.Lineage(request)
	results := request.eraseSteps()
	if claim := valueOf[document](request[memberClaim]); claim != nil {
		results += claim.eraseSteps()
		request[memberClaim] = claim.encode()
	}

	k.Outcome = k.Outcome || outcome != nil
	k.Body = k.Body || body
	k.Operation = k.Operation || operation
	k.Subject = k.Subject || subject
	k.StepResults = max(k.StepResults, results)
	changed := outcome != nil || body || operation || subject || results > 0

	// A released claim counts as no record, so it gets no mark.
	if stringOf(request[memberState]) == stateClaimed {
		k.Claim = k.Claim || !valueOf[claimMember](request[memberClaim]).Released
		return request.encodeLike(stored), changed
	}

	if operation { // only a request has one, and only until its first erasure
		erasable.KeepStatus(request, outcome)
	}

	unmarked := separate && string(request["erased"]) != "true"
	k.Unmarked = k.Unmarked || unmarked
	request["erased"] = encoded(true)
	if request["committedAt"] == nil && !written.IsZero() { // readers would take the time of the erasure
		request["committedAt"] = encoded(timeText(written))
	}

	return request.encodeLike(stored), changed || unmarked
}

// eraseSteps removes the results from the steps member, and returns their number.
func (d document) eraseSteps() (results int) {
	if d["steps"] != nil {
		d["steps"], results = erasable.Steps(d["steps"])
	}
	return results
}

// exactWithoutOutcome returns the exact numbers without those of the outcome, and whether there were
// any. A handler that saves a document together with its record puts them there.
func (d document) exactWithoutOutcome() (json.RawMessage, bool) {
	exact := valueOf[document](d[storable.MemberExact])
	before := len(exact)
	content := valueOf[any](d[stringOf(d[storable.MemberType])])

	maps.DeleteFunc(exact, func(pointer string, _ json.RawMessage) bool {
		return strings.HasPrefix(pointer+"/", "/request/outcome/") && !isNumberAt(content, pointer)
	})
	return exact.encode(), len(exact) < before
}

// Partition queries the partition. In a container partitioned on /id, it also has to read all saved
// receipts, because only a hash connects one with its partition.
func (e eraser) Partition(ctx context.Context, partition string, visit func(erasable.Holding)) (bool, error) {
	l, err := e.store.lookup(ctx, partition, probeID)
	if err != nil {
		return false, err
	}

	keys := map[string]*keyErasure{}
	add := func(id string, d document) {
		if id == "" {
			return
		}
		if keys[id] == nil {
			keys[id] = newKeyErasure(l.conn.layout, partition, id)
		}
		keys[id].add(&plan{}, d, time.Time{})
	}

	const recorded = "IS_DEFINED(c.request.attempt) OR IS_DEFINED(c['" + memberReceipt + "'])"
	err = l.scanPartition(ctx, recorded, func(d document) error {
		owner, _ := d.recordOwner()
		add(owner, d)
		add(d.receipt().Document, d)
		return nil
	})

	current := true
	if err == nil && l.conn.layout.usesReceipts() {
		current, err = l.scanContainer(ctx, "c.type = '"+storable.TypeInboxRecord+"'", func(d document) error {
			key, ok := keytext.Parse(stringOf(d.request()["key"]))
			if id := key.DocumentID(); ok && savedReceiptID(partition, id) == stringOf(d[storable.MemberID]) {
				add(id, d)
			}
			return nil
		})
	}
	if err != nil {
		return false, err
	}

	for _, id := range slices.Sorted(maps.Keys(keys)) {
		visit(keys[id].Holding)
	}
	return current, nil
}

func (e eraser) Documents(ctx context.Context, partition string, visit func(id, documentType string) error) error {
	l, err := e.store.lookup(ctx, partition, probeID)
	if err != nil {
		return err
	}

	return l.scanPartition(ctx, excludeRecords, func(d document) error {
		if _, separate := d.recordOwner(); separate || d.isInternal() || d.isOperational() {
			return nil
		}
		return visit(stringOf(d[storable.MemberID]), stringOf(d[storable.MemberType]))
	})
}
