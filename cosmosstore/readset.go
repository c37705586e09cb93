package cosmosstore

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
)

// A commit succeeds only if every document that the handler has read is still as it was. Suppose
// that message A reads a credit limit and creates an order, and message B lowers the limit in
// between. A's batch must fail, although it does not change the limit. Each kind of read has its
// own check:
//
//   - A document that the commit changes: the write is conditional on the ETag that was read, or on
//     absence. This costs nothing.
//   - A document that it leaves alone: a conditional patch adds and removes [touchPath]. This costs
//     one operation, changes _etag and _ts, and appears in the change feed.
//   - A document that was absent: the batch creates and deletes that id. This costs two operations.
//     In its all-versions-and-deletes mode, the change feed may show both, with [typePlaceholder].
//   - A document that expires and is left alone: it is read again, and the batch checks its fence.
//     This costs two reads and up to two operations; see fence.go.
//
// If the batch cannot hold checks, the documents are read again just before the write, which misses
// a change that comes between the two. [commitCall.mayCheck] lists those cases, and the other is a
// batch that would exceed its limits.

const (
	// typePlaceholder is the type of a document that a batch creates and deletes to prove absence.
	typePlaceholder = "placeholder"
	// touchPath is a member that a patch adds and removes to prove that a document is unchanged.
	touchPath = "/orderworkerReadCheck"
	// checksDeniedFor is how long the store remembers that its role does not permit checks.
	checksDeniedFor = time.Minute
)

var errReadOutdated = errors.New("cosmosstore: the primary has another version")

// planReadChecks makes the plan depend on its reads. A write of a document that was read becomes
// conditional. Any other read needs a check operation or, where that is impossible, a reread. It
// returns false if the plan must be made again without its lineage, to leave room for the checks.
func (cc *commitCall) planReadChecks(ctx context.Context) (fits bool) {
	l := cc.conn.layout

	var checks []planned
	var fenced []worker.Read
	reads := slices.Concat(cc.commit.Reads, cc.storeReads)
	for _, read := range reads {
		if storable.IDProblem(read.ID) != "" || cc.plan.conditionOn(read) { // an invalid id is always absent
			continue
		}

		_, byHandler := findRead(cc.commit.Reads, read.ID)
		if byHandler {
			cc.plan.rereads = append(cc.plan.rereads, read)
		}
		if byHandler && l.expires(read.Content) {
			fenced = append(fenced, read)
		} else {
			checks = append(checks, l.checksOf(cc.plan.partition, read)...)
		}
	}

	checks = append(checks, l.fenceWrites(cc.plan.partition, cc.commit.Changes, reads)...)
	if len(checks) == 0 || !cc.mayCheck() {
		return true
	}

	checked := cc.plan
	checked.operations = slices.Insert(slices.Clone(checked.operations), checked.records, checks...)
	checked.rereads = fenced
	checked.checked = true
	if checked.checkBounds(true) != nil {
		if cc.hasLineage() && checked.size() > storable.MaxBytes {
			return false
		}

		cc.warnOnce(ctx, weakerIsolation, Finding{
			Text: "The reads and writes of a message exceed one transaction",
			Fix:  "Read fewer documents, or use worker.ReadUnprotected.",
		})
		return true
	}

	cc.plan = checked
	return true
}

const weakerIsolation = "reads are validated before the commit instead of in it"

// mayCheck reports whether the plan can and should have check operations.
func (cc *commitCall) mayCheck() bool {
	l := cc.conn.layout
	createOnly := !l.inboxRecords && len(cc.commit.Changes) == 0
	denied := cc.checksDenied || time.Now().UnixNano() < cc.conn.checksDeniedUntil.Load()

	// A stale commit changes nothing, so a reread orders it just as well.
	return cc.state == "" && len(cc.plan.operations) > 0 && !createOnly && !denied && !l.byID()
}

// conditionOn makes the plan's write of a document conditional on read. It returns false if there
// is no write that can carry the condition.
func (p *plan) conditionOn(read worker.Read) bool {
	i := slices.IndexFunc(p.operations, func(o planned) bool { return o.ID == read.ID })
	if i < 0 {
		return false
	}

	o := &p.operations[i]
	switch {
	case o.Kind == changeCreate, i < p.records:
		return true
	case o.ETag != "":
		return o.ETag == read.ETag
	case read.ETag != "" && o.Kind != worker.ChangeInsert:
		o.ETag = read.ETag
		return true
	case read.ETag == "" && (o.Kind == worker.ChangeUpsert || o.Kind == worker.ChangeInsert):
		o.Kind = worker.ChangeInsert
		o.expectsAbsent = true
		return true
	case o.Kind == worker.ChangeDelete: // of an absent document
		p.operations = slices.Delete(p.operations, i, i+1)
	}

	return false
}

// checksOf returns operations that fail the batch if a document differs from read, and otherwise
// leave it as it is. They have to be writes: a conditional read is reported not to abort a batch
// (https://github.com/Azure/azure-cosmos-dotnet-v3/issues/1581).
func (l layout) checksOf(partition string, read worker.Read) []planned {
	if read.ETag == "" {
		placeholder := l.document(partition, read.ID, worker.Document{Type: typePlaceholder})
		return []planned{
			{Change: worker.Insert(read.ID, nil), body: placeholder.encode(), expectsAbsent: true},
			{Change: worker.Delete(read.ID, "")},
		}
	}

	touch := planned{Change: worker.Change{Kind: worker.ChangePatch, ID: read.ID, ETag: read.ETag}}
	touch.patch.AppendSet(touchPath, true)
	touch.patch.AppendRemove(touchPath)
	touch.body = encoded(touch.patch)
	return []planned{touch}
}

// checksForbidden reports whether the role may have denied the last write only because of its
// checks.
func (cc *commitCall) checksForbidden() bool {
	return cc.plan.checked && cc.last.class == misconfigured && cc.last.response.status == http.StatusForbidden
}

// rememberChecksDenied is called after a successful write. If the same commit was denied with
// checks, later commits omit them for [checksDeniedFor], instead of each failing once.
func (cc *commitCall) rememberChecksDenied(ctx context.Context) {
	if !cc.checksDenied {
		return
	}

	cc.conn.checksDeniedUntil.Store(time.Now().Add(checksDeniedFor).UnixNano())
	cc.warnOnce(ctx, weakerIsolation, Finding{
		Text: "The role does not permit the patch, upsert and delete operations that validate reads",
		Fix:  "Assign Cosmos DB Built-in Data Contributor for serializable isolation.",
	})
}

// warnOnce logs a finding once for each time that the container is read.
func (cc *commitCall) warnOnce(ctx context.Context, message string, f Finding) {
	if _, logged := cc.conn.warned.LoadOrStore(f.Text, true); !logged {
		cc.store.warn(ctx, message, f)
	}
}

// reread validates the reads that the batch does not.
func (cc *commitCall) reread(ctx context.Context) (*worker.Outcome, error) {
	for _, read := range cc.plan.rereads {
		found, err := cc.lookup().current(ctx, read.ID)
		if err != nil {
			return nil, err
		}
		if found.etag() == read.ETag {
			continue
		}

		// An earlier write of this commit may have succeeded without a response.
		record, err := cc.lookup().record(ctx, cc.plan.recordIDs())
		if err != nil {
			return nil, err
		}
		if record != nil && record.Claim == nil {
			return &worker.Outcome{Existing: record}, nil
		}
		return nil, &worker.StateMovedError{Document: read.ID, Cause: errReadOutdated}
	}

	return nil, nil
}

// snapshot returns the read set as the last write left it. It omits documents that expire, and
// those whose content only the service knows.
func (cc *commitCall) snapshot() *worker.Snapshot {
	var documents []worker.Read
	for i, result := range cc.last.results {
		o := cc.plan.operations[i]
		read, ok := findRead(cc.commit.Reads, o.ID)
		switch {
		case !ok, result.ETag == "", cc.conn.layout.defaultLifetime() > 0:
			continue
		case o.Content != nil:
			read.Content = valueOf[document](o.body).state(o.body)
		case o.Kind != worker.ChangePatch || len(o.Operations) > 0:
			continue
		}

		if valueOf[document](read.Content).ttl() <= 0 {
			read.State = worker.State{Content: read.Content, ETag: result.ETag}
			documents = append(documents, read)
		}
	}

	if documents == nil {
		return nil
	}

	return &worker.Snapshot{Documents: documents}
}

// stateOf returns a document as a handler reads it, or the zero State if it is absent.
func (l layout) stateOf(found readResult) worker.State {
	if found.document == nil {
		return worker.State{}
	}

	state := worker.State{Content: found.state(found.body), ETag: found.etag()}
	ttl := found.ttl()
	if ttl == 0 {
		ttl = l.defaultLifetime()
	}
	if l.defaultTTL == nil || ttl <= 0 {
		return state
	}

	state.ExpiresAt = found.modifiedAt().Add(ttl)
	if now := serviceTime(found.response.date); !now.IsZero() { // convert to the local clock
		state.ExpiresAt = time.Now().Truncate(time.Second).Add(state.ExpiresAt.Sub(now))
	}

	return state
}

func findRead(reads []worker.Read, id string) (worker.Read, bool) {
	i := slices.IndexFunc(reads, func(r worker.Read) bool { return r.ID == id })
	if i < 0 {
		return worker.Read{}, false
	}
	return reads[i], true
}
