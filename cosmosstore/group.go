package cosmosstore

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
)

var _ worker.GroupStore = (*Store)(nil)

// NewGroup implements [worker.GroupStore]. A group is one transactional batch with the inbox
// record, documents and outbox of each message, and the last version of each document that they
// changed.
func (s *Store) NewGroup(outer worker.Store) worker.Group {
	if outer != worker.Store(s) {
		return nil
	}
	return &group{store: s}
}

// A group merges the plans of several commits.
type group struct {
	store *Store
	conn  *connection

	// creates are the messages' own documents, in commit order. changes has one write per document.
	creates []planned
	changes []planned
	// reads are the versions that were read from the store. pending holds the same documents, in
	// the same order, after the changes.
	reads   []worker.Read
	pending []worker.Read

	plan plan
}

// Add implements [worker.Group].
func (g *group) Add(ctx context.Context, c worker.Commit) *worker.Snapshot {
	conn, err := g.store.connection(ctx)
	if err != nil || !conn.layout.groupable(c) || g.conn != nil && c.PartitionKey() != g.plan.partition {
		return nil
	}

	single, err := conn.layout.compose(c, "", time.Now())
	if err != nil {
		return nil // reported when c is committed alone
	}
	if g.store.opts.KeepBodies {
		single = single.withBody(c.Body, false)
	}

	next := *g
	next.conn = conn
	next.changes = slices.Clone(g.changes)
	next.pending = slices.Clone(g.pending)

	for _, read := range c.Reads {
		if !next.addRead(read) {
			return nil
		}
	}

	for _, o := range single.operations {
		if !next.addWrite(o, c.Attempt) {
			return nil
		}
	}

	next.makePlan(single.partition)
	cc := commitCall{store: g.store, conn: conn, commit: c, plan: next.plan}
	if next.plan.checkBounds(true) != nil || next.plan.checked && !cc.mayCheck() {
		return nil
	}

	cc.warnOfContentTTL(ctx)
	*g = next
	return &worker.Snapshot{Documents: g.pending}
}

// groupable reports whether c has a separate inbox record and a result that is known without the
// service. Only the service can evaluate a patch, or a unique key for an intermediate version.
func (l layout) groupable(c worker.Commit) bool {
	recorded := (l.inboxRecords || c.ImpliedRecord) && !c.WithoutRecord && !l.byID()
	partial := slices.ContainsFunc(c.Changes, func(change worker.Change) bool {
		return change.Kind == worker.ChangePatch || change.Kind == worker.ChangeDelete
	})

	// An expiring document that is only read needs a reread, which a group does not make.
	for _, read := range c.Reads {
		changed := slices.ContainsFunc(c.Changes, func(change worker.Change) bool { return change.ID == read.ID })
		if !changed && l.expires(read.Content) {
			return false
		}
	}

	if l.overwritesUnread(c) {
		return false
	}

	// A message with its own partition may have a legacy marker, which needs a lookup.
	shared := c.PartitionKey() != c.DocumentID
	return recorded && shared && !partial && c.Claim == nil && c.Version == nil && len(l.uniqueKeys) == 0
}

// addRead adds a document to the read set. It returns false if the read missed a write of the
// group.
func (g *group) addRead(read worker.Read) bool {
	if pending, ok := findRead(g.pending, read.ID); ok {
		return pending.ETag == read.ETag
	}
	if g.writes(read.ID) {
		return false
	}

	read.Calls = 0
	read.Charge = 0
	g.reads = append(g.reads, read)
	g.pending = append(g.pending, read)
	return true
}

// addWrite adds an operation. It returns false if its condition fails or cannot be evaluated.
func (g *group) addWrite(o planned, attempt string) bool {
	i := slices.IndexFunc(g.pending, func(read worker.Read) bool { return read.ID == o.ID })
	switch {
	case i >= 0:
		return g.overwrite(&g.pending[i], o, attempt)
	case g.writes(o.ID):
		return false
	case o.Kind == changeCreate:
		g.creates = append(g.creates, o)
	default:
		g.changes = append(g.changes, o)
	}

	return true
}

// overwrite applies o to a document of the read set, replacing any earlier write of it.
func (g *group) overwrite(pending *worker.Read, o planned, attempt string) bool {
	taken := o.Kind == worker.ChangeInsert && pending.ETag != ""
	outdated := o.ETag != "" && o.ETag != pending.ETag
	if taken || outdated || o.Kind == changeCreate {
		return false
	}

	written := valueOf[document](o.body)
	pending.State = worker.State{Content: written.state(o.body), ETag: `"pending-` + attempt + `"`}

	l := g.conn.layout
	if ttl := cmp.Or(written.ttl(), l.defaultLifetime()); ttl > 0 && l.defaultTTL != nil {
		pending.ExpiresAt = time.Now().Truncate(time.Second).Add(ttl)
	}

	// makePlan makes the write conditional on the version in the store.
	o.Kind = worker.ChangeUpsert
	o.ETag = ""
	g.changes = slices.DeleteFunc(g.changes, func(earlier planned) bool { return earlier.ID == o.ID })
	g.changes = append(g.changes, o)
	return true
}

// writes reports whether the group writes a document.
func (g *group) writes(id string) bool {
	hasID := func(o planned) bool { return o.ID == id }
	return slices.ContainsFunc(g.creates, hasID) || slices.ContainsFunc(g.changes, hasID)
}

// makePlan plans a batch that validates every read.
func (g *group) makePlan(partition string) {
	g.plan = plan{partition: partition, operations: slices.Concat(g.creates, g.changes), records: len(g.creates)}

	for _, read := range g.reads {
		if storable.IDProblem(read.ID) == "" && !g.plan.conditionOn(read) { // an invalid id is always absent
			g.plan.operations = append(g.plan.operations, g.conn.layout.checksOf(partition, read)...)
			g.plan.checked = true
		}
	}

	changes := make([]worker.Change, len(g.changes))
	for i, o := range g.changes {
		changes[i] = o.Change
	}
	if fences := g.conn.layout.fenceWrites(partition, changes, g.reads); len(fences) > 0 {
		g.plan.operations = append(g.plan.operations, fences...)
		g.plan.checked = true
	}
}

// Commit implements [worker.Group].
func (g *group) Commit(ctx context.Context) (worker.Outcome, error) {
	if g.conn == nil { // nothing was added
		return worker.Outcome{}, nil
	}

	ctx, stats := withRequestStats(ctx)
	w := g.store.write(ctx, g.conn, g.plan)
	outcome := worker.Outcome{Calls: stats.count, Charge: stats.charge}

	if w.class == done {
		cc := commitCall{conn: g.conn, commit: worker.Commit{Reads: g.reads}, plan: g.plan, last: w}
		outcome.Created = true
		outcome.Written = cc.snapshot()
		return outcome, nil
	}

	stats.noteRollback(w)
	if stats.unconfirmedWrites > 0 {
		return outcome, &worker.UnavailableError{Ambiguous: true, Cause: &resultError{result: w.result}}
	}

	if w.class == exists && w.index < g.plan.records {
		outcome.Blocking = g.plan.operations[w.index].ID
	}

	return outcome, nil
}
