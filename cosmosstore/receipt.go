package cosmosstore

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
)

// memberReceipt holds a document's receipt. Handlers do not see it.
const memberReceipt = "_orderworkerReceipt"

// A receipt is an inbox record inside the document that its message changed.
//
// In a container partitioned on /id, a separate record cannot share the change's transaction. The
// change therefore carries a receipt, which is then saved as a record in another partition. A
// commit saves the previous receipt before it replaces it, so every applied message has one or the
// other, and the document never holds more than one.
type receipt struct {
	// Document is the message's document ID.
	Document string          `json:"document"`
	Request  json.RawMessage `json:"request"`
	// Deleted marks a committed delete, which must wait until the receipt has been saved.
	Deleted bool `json:"deleted,omitempty"`
}

func (d document) receipt() receipt { return valueOf[receipt](d[memberReceipt]) }

// savedReceiptID returns the id, and thus the partition, of a saved receipt.
func savedReceiptID(partition, documentID string) string {
	return hashedID(partition+"/"+documentID, storable.PartInboxRecord)
}

func (l layout) usesReceipts() bool { return l.byID() && len(l.paths) == 1 }

// needsReceipt reports whether the commit needs an inbox record that its partition cannot hold. A
// version already makes a repeat stale.
func (cc *commitCall) needsReceipt() bool {
	c := cc.commit
	return c.ImpliedRecord && c.Version == nil && cc.state == "" && len(c.Changes) == 1 && cc.conn.layout.usesReceipts()
}

// commitWithReceipt is [commitCall.writeWithRetries] for a commit that needs a receipt.
func (cc *commitCall) commitWithReceipt(ctx context.Context) (*worker.Outcome, error) {
	l := cc.lookup()
	change := cc.commit.Changes[0]
	reads := cc.commit.Reads
	cc.receipt = cc.newReceipt()

	for range maxTries {
		target, record, err := l.findReceipt(ctx)
		if err == nil {
			err = l.ensureSaved(ctx, target.receipt())
		}
		if err != nil {
			return nil, err
		}

		// A patch adds the receipt to a document whose size the plan does not show.
		if cc.hasLineage() && target.size()+cc.plan.size() > nearLimit {
			cc.dropLineage()
		}

		read, wasRead := findRead(reads, change.ID)
		switch {
		case record != nil:
			return &worker.Outcome{Existing: record}, nil
		case wasRead && read.ETag != target.etag(), change.ETag != "" && change.ETag != target.etag():
			return nil, &worker.StateMovedError{Document: change.ID, Cause: errReadOutdated}
		case change.Kind == worker.ChangePatch && target.document == nil:
			return nil, storable.TargetMissing(change.ID)
		case !wasRead: // the write may replace only the receipt that was just saved
			cc.commit.Reads = append(slices.Clip(reads),
				worker.Read{ID: change.ID, State: cc.conn.layout.stateOf(target)})
		}

		// A failed ETag may be due to this attempt's own write, so look for the receipt again.
		o, err := cc.writeWithReceipt(ctx, l)
		if _, moved := errors.AsType[*worker.StateMovedError](err); !moved ||
			errors.Is(err, worker.ErrConditionFailed) {
			return o, err
		}
	}

	return nil, &worker.StateMovedError{Document: change.ID, Cause: errReadOutdated}
}

func (cc *commitCall) newReceipt() *receipt {
	request := requestOf(cc.commit, "", time.Now())
	request.addRecord(cc.commit, "")

	return &receipt{
		Document: cc.commit.DocumentID,
		Request:  encoded(request),
		Deleted:  cc.commit.Changes[0].Kind == worker.ChangeDelete,
	}
}

// writeWithReceipt applies the change and saves its receipt. Saving it before the message is
// completed protects it from writers that replace the whole document.
func (cc *commitCall) writeWithReceipt(ctx context.Context, l lookup) (*worker.Outcome, error) {
	if err := cc.makePlan(ctx); err != nil {
		return nil, err
	}

	o, err := cc.writeWithRetries(ctx)
	if err == nil && o.Existing != nil {
		return o, nil
	}
	if err == nil {
		err = l.saveReceipt(ctx, *cc.receipt)
	}
	if err == nil && cc.receipt.Deleted {
		_, err = l.live(ctx, l.partition)
	}
	if err != nil {
		return nil, err
	}

	return o, nil
}

// planReceipt adds the commit's receipt, if it has one, to its change.
func (cc *commitCall) planReceipt() {
	if cc.receipt == nil || len(cc.plan.operations) == 0 { // deleting an absent document writes nothing
		return
	}

	o := &cc.plan.operations[0]
	patch := setMember(o.ID, memberReceipt, cc.receipt)
	switch o.Kind {
	case worker.ChangePatch:
		cc.plan.operations = append(cc.plan.operations, patch)
	case worker.ChangeDelete:
		patch.ETag = o.ETag
		*o = patch
	default:
		members := valueOf[document](o.body)
		members[memberReceipt] = encoded(cc.receipt)
		o.body = members.encodeLike(o.body)
	}
}

// saveReplacedReceipt saves the receipt of a document that a commit without one overwrites. The
// write may carry that receipt's effect forward, so its message must not be applied again.
//
// A write without an ETag stays a single request. It erases the effect along with the receipt, so a
// repeat leaves the document as if the message had come after that write.
func (cc *commitCall) saveReplacedReceipt(ctx context.Context) error {
	o, l := cc.plan.operations[0], cc.lookup()
	if !cc.conn.layout.usesReceipts() || cc.receipt != nil || o.ETag == "" || o.Kind == worker.ChangePatch {
		return nil
	}

	target := cc.lastStoreRead
	if target.etag() != o.ETag { // the handler has read it, and does not see receipts
		var err error
		if target, err = l.current(ctx, o.ID); err != nil {
			return err
		}
	}
	return l.ensureSaved(ctx, target.receipt())
}

// findReceipt returns the partition's document and the message's record, either of which may be
// nil. The document is read first, because receipts move from there to their own partition.
func (l lookup) findReceipt(ctx context.Context) (readResult, *worker.Record, error) {
	if !l.conn.layout.usesReceipts() || storable.IDProblem(l.partition) != "" {
		return readResult{}, nil, nil
	}

	target, err := l.live(ctx, l.partition)
	if err != nil {
		return readResult{}, nil, err
	}

	r := target.receipt()
	if r.Document != l.documentID {
		saved, err := l.savedReceipt(ctx, l.documentID)
		if err != nil || saved.document == nil {
			return target, nil, err
		}
		r.Request = saved.document[storable.MemberRequest]
	}

	record := document{storable.MemberRequest: r.Request}.record(time.Time{})
	record.DocumentID = l.documentID
	return target, &record, nil
}

func (l lookup) savedReceipt(ctx context.Context, documentID string) (readResult, error) {
	l.partition = savedReceiptID(l.partition, documentID)
	return l.current(ctx, l.partition)
}

// ensureSaved saves a receipt whose own commit may have been interrupted.
func (l lookup) ensureSaved(ctx context.Context, r receipt) error {
	if r.Document == "" {
		return nil
	}

	saved, err := l.savedReceipt(ctx, r.Document)
	if err != nil || saved.document != nil {
		return err
	}
	return l.saveReceipt(ctx, r)
}

func (l lookup) saveReceipt(ctx context.Context, r receipt) error {
	id := savedReceiptID(l.partition, r.Document)
	d := l.conn.layout.document(id, id, worker.Document{Type: storable.TypeInboxRecord})
	d[storable.MemberRequest] = r.Request

	create := planned{Change: worker.Change{Kind: changeCreate, ID: id}, body: d.encode()}
	w := l.store.write(ctx, l.conn, plan{partition: id, operations: []planned{create}})
	if w.class != done && w.class != exists {
		return l.store.failed(ctx, l.conn, w.result)
	}

	return nil
}

// live is like [lookup.current], but first finishes a delete that a receipt has committed.
func (l lookup) live(ctx context.Context, id string) (readResult, error) {
	for tries := 1; ; tries++ {
		found, err := l.current(ctx, id)
		if err != nil || !l.conn.layout.usesReceipts() || !found.receipt().Deleted {
			return found, err
		}
		if err := l.ensureSaved(ctx, found.receipt()); err != nil {
			return readResult{}, err
		}

		remove := planned{Change: worker.Delete(id, found.etag())}
		w := l.store.write(ctx, l.conn, plan{partition: l.partition, operations: []planned{remove}})
		switch {
		case w.class == done:
			return readResult{}, nil
		case !w.failedOnChange(), tries == maxTries:
			return readResult{}, l.store.failed(ctx, l.conn, w.result)
		}
	}
}
