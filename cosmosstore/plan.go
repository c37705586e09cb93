package cosmosstore

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"github.com/orderworker/orderworker/internal/indoubt"
	"github.com/orderworker/orderworker/internal/partitionkey"
	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/fingerprint"
	"github.com/orderworker/orderworker/worker/identity"
)

// A plan is the operations of one write to one logical partition, encoded and validated against the
// service limits.
type plan struct {
	partition  string
	operations []planned
	// records is the number of leading operations whose documents carry the inbox record. A plain
	// order has one, its first document. A separate inbox record and an outbox each add one.
	records int
	// checked is true if some operations only validate reads or write fences.
	checked bool
	// rereads are the handler's reads that no operation validates.
	rereads []worker.Read
	// keepsBody is true if the inbox record holds the message's body.
	keepsBody bool
}

// planned is one encoded operation of a plan.
type planned struct {
	worker.Change
	name  string // the part name, if any
	body  []byte // the encoded document or patch
	patch azcosmos.PatchOperations
	// version is the version that the stored document must not have reached, or nil.
	version *worker.Version
	// expectsAbsent is true for an insert of a document that was read as absent.
	expectsAbsent bool
}

// changeCreate is the kind of operation that creates a document.
const changeCreate worker.ChangeKind = "create"

// setMember plans a patch of one top-level member. It is a separate operation because a handler's
// patch may already be at the limit of ten.
func setMember(id, name string, value any) planned {
	o := planned{Change: worker.Patch(id, worker.Set("/"+name, value))}
	o.patch.AppendSet("/"+name, value)
	o.body = encoded(o.patch)
	return o
}

// addTo adds the operation to a batch.
func (o planned) addTo(b *azcosmos.TransactionalBatch) {
	var options azcosmos.TransactionalBatchItemOptions
	if o.ETag != "" {
		tag := azcore.ETag(o.ETag)
		options.IfMatchETag = &tag
	}

	switch {
	case o.Kind == changeCreate, o.Kind == worker.ChangeInsert:
		b.CreateItem(o.body, nil)
	case o.Kind == worker.ChangeUpsert && o.ETag == "":
		b.UpsertItem(o.body, nil)
	case o.Kind == worker.ChangeUpsert, o.Kind == worker.ChangeReplace:
		b.ReplaceItem(o.ID, o.body, &options)
	case o.Kind == worker.ChangePatch:
		b.PatchItem(o.ID, o.patch, &options)
	case o.Kind == worker.ChangeDelete:
		b.DeleteItem(o.ID, &options)
	}
}

// compose plans a commit, in this order: a separate inbox record if there is one, the first
// document, the outbox, the other documents and the changes. The documents that carry the record
// come first, so a duplicate fails on one of them. For a claim or a stale commit, state is set, and
// only the inbox record is planned.
//
// It returns an UnstorableError if no container could hold the commit, and a MisconfiguredError if
// this one cannot.
func (l layout) compose(c worker.Commit, state string, now time.Time) (plan, error) {
	if c.ImpliedRecord { // a WithoutRecord change that needs a record after all
		l.inboxRecords = true
		c.WithoutRecord = l.byID() // the change carries a receipt instead
	}

	if state != "" {
		c.Documents = nil
		c.Changes = nil
		c.Messages = nil
		c.Version = nil
		c.Outcome = nil
		c.WithoutRecord = c.WithoutRecord && state == stateStale
	} else if len(c.Documents)+len(c.Changes)+len(c.Messages)+len(c.Outcome) == 0 && c.Claim == nil {
		return plan{}, storable.HandlerFault("no document, no change and no message")
	}

	// Count first: encoding the 80,000 empty lines that fit in one message takes tens of megabytes.
	if err := checkCount(l.operationCount(c), len(c.Changes) > 0); err != nil {
		return plan{}, err
	}

	if err := l.checkCommit(c); err != nil {
		return plan{}, err
	}

	c.Documents = l.withDefaultTTL(c.Documents)
	p := plan{partition: c.PartitionKey()}
	if l.inboxRecords && !c.WithoutRecord {
		p.operations = append(p.operations, l.createRecord(c, state, now))
		p.records = 1
	}
	if l.embedsOutcome(c) {
		p.operations = append(p.operations, l.createOutcomeRecord(c, now))
		p.records = 1
	}

	for i, d := range c.Documents {
		exact, err := storable.CheckContent(d)
		if err != nil {
			return plan{}, err
		}

		// Each document has a member "request" for the worker's own data. In the first document,
		// that member is also the inbox record.
		member := requestOf(c, d.Name, now)
		if i == 0 {
			member.addRecord(c, state)
			p.records++
		}
		p.operations = append(p.operations, l.create(c, d, member, exact))
	}

	if len(c.Messages) > 0 {
		p.operations = slices.Insert(p.operations, p.records, l.createOutbox(c, now))
		p.records++
	}

	for _, change := range c.Changes {
		o, err := l.planChange(c, change)
		if err != nil {
			return plan{}, err
		}
		p.operations = append(p.operations, o)

		if patchesTTL(change) {
			p.operations = append(p.operations, setMember(change.ID, storable.MemberTTL, int64(change.TTL.Seconds())))
		}
	}

	return p, p.checkBounds(len(c.Changes) > 0)
}

// patchesTTL reports whether a change needs a second operation, which sets its TTL.
func patchesTTL(change worker.Change) bool {
	return change.Kind == worker.ChangePatch && change.TTL > 0
}

// operationCount returns the number of operations that compose plans for c.
func (l layout) operationCount(c worker.Commit) int {
	n := len(c.Documents) + min(1, len(c.Messages)) + len(c.Changes)
	if l.inboxRecords && !c.WithoutRecord {
		n++
	}
	for _, change := range c.Changes {
		if patchesTTL(change) {
			n++
		}
	}
	return n
}

// create plans one of the commit's new documents.
func (l layout) create(c worker.Commit, d worker.Document, request *requestMember, exact []fingerprint.Exact) planned {
	id := c.DocumentID
	if d.Name != "" {
		id = identity.PartDocumentID(id, d.Name)
	}

	members := l.document(c.PartitionKey(), id, d)
	members[storable.MemberRequest] = encoded(request)
	if len(exact) > 0 {
		members[storable.MemberExact] = encoded(exactTexts(exact))
	}

	return planned{Change: worker.Change{Kind: changeCreate, ID: id}, name: d.Name, body: members.encode()}
}

// createRecord plans a separate inbox record, replacing the claim if there is one. Claims never
// expire, even when released, because their number is a fencing token.
func (l layout) createRecord(c worker.Commit, state string, now time.Time) planned {
	d := worker.Document{Name: storable.PartInboxRecord, Type: storable.TypeInboxRecord, TTL: l.recordTTL(c)}

	// A claim may be the only trace of an external call, and a retry continues its numbering.
	if state == stateClaimed && (!c.Claim.Released || !c.Claim.Final) {
		d.TTL = 0
	}
	if indoubt.Any(c.Steps) { // it is listed until an operator resolves it
		d.TTL = 0
	}

	request := requestOf(c, "", now)
	request.addRecord(c, state)
	if state != stateClaimed {
		request.Steps = encodeSteps(c.Steps)
	}

	o := l.create(c, d, request, nil)
	if c.Claim != nil && c.Claim.ETag != "" {
		o.Kind = worker.ChangeReplace
		o.ETag = c.Claim.ETag
	}

	return o
}

// recordTTL returns the lifetime of a commit's separate inbox record, or zero if it does not
// expire.
func (l layout) recordTTL(c worker.Commit) time.Duration {
	if c.RecordTTL <= 0 || l.defaultTTL == nil {
		return l.inboxRecordTTL
	}

	needed := max(c.RecordTTL.Round(time.Second), time.Second)
	return min(needed, cmp.Or(l.inboxRecordTTL, needed))
}

// recordIDs returns the documents that may carry a message's inbox record, the separate one first.
func (l layout) recordIDs(documentID string) []string {
	if l.inboxRecords {
		return []string{inboxRecordID(documentID), documentID}
	}
	return []string{documentID}
}

// recordIDs returns the planned documents that carry the inbox record.
func (p plan) recordIDs() []string {
	var ids []string
	for _, o := range p.operations[:p.records] {
		ids = append(ids, o.ID)
	}
	return ids
}

// inboxRecordID returns the id of a message's separate inbox record.
func inboxRecordID(documentID string) string {
	return identity.PartDocumentID(documentID, storable.PartInboxRecord)
}

// checkCommit returns an error if a commit does not fit the container. A MisconfiguredError pauses
// every message, so it is only for faults that the deployment has to correct, not the handler.
func (l layout) checkCommit(c worker.Commit) error {
	if err := storable.Check(c); err != nil {
		return err
	}

	if n := len(partitionkey.Decode(c.PartitionKey())); n != len(l.paths) {
		return l.levelError(n)
	}

	onlyCreates := len(c.Documents) > 0 && len(c.Changes) == 0 && len(c.Outcome) == 0 && c.Version == nil
	needsSeparateRecord := !onlyCreates || c.Claim != nil || c.PartitionKey() != c.DocumentID
	if needsSeparateRecord && !c.WithoutRecord && !l.inboxRecords && !l.embedsOutcome(c) {
		return l.noRecordError(c)
	}

	documents := len(c.Documents) + min(1, len(c.Messages))
	if l.byID() && (documents > 1 || l.inboxRecords && !c.WithoutRecord) {
		return incompatibility(fixRecreate,
			"a message needs %d documents, but a container partitioned on /id allows only one document per "+
				"transaction", documents)
	}

	if c.Replay > 0 && l.defaultTTL == nil {
		return incompatibility(fixTTLOff, "a reply must be kept for %v, but TTL is off on the container", c.Replay)
	}

	for _, d := range c.Documents {
		if d.TTL > 0 && l.defaultTTL == nil {
			return incompatibility(fixTTLOff, "a document of type %+q has a TTL, but TTL is off on the container",
				d.Type)
		}
		path := l.keyPathUnder(d.Type)
		if path == nil {
			continue
		}
		f := typeInPath(path, d.Type)
		if l.typesKnown { // the declared types were checked, so this one is undeclared
			return storable.HandlerFault(
				"a document of type %+q, which is not in Program.Types (Options.Types), and %s",
				d.Type, f.Text)
		}
		return incompatibility(f.Fix, "%s", f.Text)
	}

	return nil
}

// noRecordError returns the error for a commit that needs a separate inbox record while they are
// off.
func (l layout) noRecordError(c worker.Commit) error {
	switch {
	case !l.byID():
		return &worker.MisconfiguredError{
			Fix: "Set Options.InboxRecords (WORKER_INBOX_RECORD=true), or Changes in app.Program.",
			Cause: errors.New("cosmosstore: separate inbox records are off, but changes, outcomes, claims, shared " +
				"partitions and send-only handlers require them"),
		}
	case c.Claim == nil && len(c.Changes)+len(c.Outcome) > 0:
		return storable.HandlerFault("effects that need a separate inbox record, for which a container partitioned " +
			"on /id has no room. Return one change with WithoutRecord, or one new document without an outcome")
	}

	return incompatibility(fixRecreate, "claims, shared partitions and send-only handlers need separate inbox "+
		"records, for which a container partitioned on /id has no room")
}

// checkCount enforces the limit on the operations of a transaction.
func checkCount(n int, changes bool) error {
	if n <= storable.MaxOperations {
		return nil
	}

	return storable.TooMuch(changes,
		"%d documents and changes, but a transaction is limited to %d. Return fewer, or split the message into "+
			"several with separate keys",
		n, storable.MaxOperations)
}

// checkBounds enforces the service limits, which not every emulator does.
func (p plan) checkBounds(changes bool) error {
	if err := checkCount(len(p.operations), changes); err != nil {
		return err
	}

	size := p.size()
	if size <= storable.MaxBytes {
		return nil
	}

	return storable.TooMuch(changes,
		"%s totalling %d bytes, but a request is limited to %d. Send attachments by "+
			"reference, and numbers of more than 15 digits as strings, because such numbers are stored twice",
		textfmt.Count(len(p.operations), "write"), size, storable.MaxBytes)
}

// single reports whether the plan is one create, which needs no batch.
func (p plan) single() bool { return len(p.operations) == 1 && p.operations[0].Kind == changeCreate }

// overhead covers the batch envelope of an operation and the system members of its document.
const overhead = 512

// size estimates the request size in bytes.
func (p plan) size() int {
	if p.single() {
		return overhead + len(p.operations[0].body)
	}
	total := 0
	for _, o := range p.operations {
		total += overhead + escapedLength(o.body)
	}
	return total
}

// large reports whether the plan is close enough to the size limit for a 413 to be plausible.
func (p plan) large() bool { return p.size() > storable.MaxBytes/4*3 }

// escapedLength returns the length of body in a batch, where azcosmos applies HTML escaping.
func escapedLength(body []byte) int {
	n := len(body)
	for _, c := range []string{"<", ">", "&", "\u2028", "\u2029"} {
		n += bytes.Count(body, []byte(c)) * (len(`\u003c`) - len(c))
	}
	return n
}
