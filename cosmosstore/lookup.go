package cosmosstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/orderworker/orderworker/internal/partitionkey"
	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/identity"
)

// A lookup reads the documents of one message. It has two ways to read one: [lookup.get] asks any
// replica, which is cheaper and may be outdated, and [lookup.current] asks the primary replica,
// which has every completed write.
type lookup struct {
	store        *Store
	conn         *connection
	partition    string
	documentID   string
	sessionToken string // optional session token that reads must have reached
	// primaryFirst is true if the inbox record is probably absent, which only the primary can tell.
	primaryFirst bool
}

// Find returns the inbox record of a document id, including any missing parts, or
// [worker.ErrNotFound]. It prefers a separate inbox record and falls back to the first document.
// It asks the primary, because a replica or region may lag. An absent record costs two reads, one
// for each place where it could be.
func (s *Store) Find(ctx context.Context, partition, documentID string) (worker.Record, error) {
	l, err := s.lookup(ctx, partition, documentID)
	if err != nil {
		return worker.Record{}, err
	}

	// Suppose that worker A creates an order and loses the lock of its Service Bus session, and
	// worker B receives the message as new. Without this read, or with a lagging replica's 404, B's
	// handler would see the message again, perhaps after A's has seen the next one.
	l.primaryFirst = true
	ids := l.conn.layout.recordIDs(documentID)
	r, err := l.find(ctx, ids)
	if r.Claim != nil && r.Claim.Released { // the document may carry an earlier record
		return l.find(ctx, ids[1:])
	}

	plainDocument := err == nil && r.Attempt == ""
	unrecorded := errors.Is(err, worker.ErrNotFound) || plainDocument
	if !unrecorded || l.conn.layout.inboxRecords || l.conn.layout.byID() {
		return r, err
	}

	// Suppose that a deployment turns claims on. New worker A claims the message, charges a card
	// and loses the lock of its Service Bus session. Old worker B receives the message as new. Its
	// create would not collide with the claim, so without this read it would charge the card again.
	separate, separateErr := l.record(ctx, []string{inboxRecordID(documentID)})
	switch {
	case separateErr != nil:
		return worker.Record{}, separateErr
	case separate == nil, separate.Claim != nil && separate.Claim.Released:
		return r, err
	}

	return *separate, nil
}

// Read implements [worker.Store]. It reads from the primary, so it sees every completed commit.
func (s *Store) Read(ctx context.Context, partition, id string) (state worker.State, err error) {
	ctx, stats := withRequestStats(ctx)
	defer func() {
		state.Calls = stats.count
		state.Charge = stats.charge
	}()

	if storable.IDProblem(id) != "" && storable.MayExist(id) {
		return worker.State{}, s.readUnsupported(ctx, partition, id)
	}

	l, err := s.lookup(ctx, partition, id)
	if err != nil {
		return worker.State{}, err
	}

	found, err := l.live(ctx, id)
	switch {
	case err != nil:
		return worker.State{}, err
	case found.document == nil:
		return worker.State{}, fmt.Errorf("%w: %q in partition %q", worker.ErrNotFound, id, partition)
	}

	return l.conn.layout.stateOf(found), nil
}

// readUnsupported returns the error for an id that only other programs can store. It is
// [worker.ErrNotFound] only if the primary confirms that. A batch can ask, because it has the id in
// its body instead of its URL.
func (s *Store) readUnsupported(ctx context.Context, partition, id string) error {
	l, err := s.lookup(ctx, cmp.Or(partition, id), probeID)
	if err != nil {
		return err
	}

	// azcosmos puts the id between quotes without escaping it.
	quoted := encoded(id)
	switch found := l.readPrimary(ctx, string(quoted[1:len(quoted)-1])); found.class {
	case absent:
		return fmt.Errorf("%w: %q in partition %q", worker.ErrNotFound, id, partition)
	case unavailable:
		return s.failed(ctx, l.conn, found.result)
	}

	return storable.Unreadable(id)
}

// lookup starts a search for a document ID in a partition, which defaults to the ID itself.
func (s *Store) lookup(ctx context.Context, partition, documentID string) (lookup, error) {
	if problem := storable.IDProblem(documentID); problem != "" {
		return lookup{}, fmt.Errorf("%w: the id %q %s", worker.ErrNotFound, documentID, problem)
	}
	conn, err := s.connection(ctx)
	if n := len(partitionkey.Decode(partition)); err == nil && n > len(conn.layout.paths) {
		err = conn.layout.levelError(n)
	}
	return lookup{store: s, conn: conn, partition: cmp.Or(partition, documentID), documentID: documentID}, err
}

// find returns the inbox record from a marker, from one of ids or from a receipt, in that order.
func (l lookup) find(ctx context.Context, ids []string) (worker.Record, error) {
	r, err := l.marker(ctx)
	if r == nil && err == nil {
		r, err = l.record(ctx, ids)
	}
	if err == nil && (r == nil || r.Attempt == "") {
		var receipted *worker.Record
		_, receipted, err = l.findReceipt(ctx)
		r = cmp.Or(receipted, r)
	}

	switch {
	case err != nil:
		return worker.Record{}, err
	case r == nil:
		return worker.Record{}, fmt.Errorf("%w: %q", worker.ErrNotFound, l.documentID)
	}

	return *r, nil
}

// record returns the inbox record in the first readable document of ids, or nil if none exists. A
// document that another program wrote yields a record without an attempt ID.
func (l lookup) record(ctx context.Context, ids []string) (*worker.Record, error) {
	var readErr error
	for i, id := range ids {
		found, err := l.readRecord(ctx, id)
		switch {
		case isUncertain(err), isUnconfirmed(err): // another document may carry the record
			readErr = err
		case err != nil:
			return nil, err
		case readErr != nil && found.attempt() == "":
			// The record may be in the unreadable document, so one without a record proves nothing.
		case found.document != nil:
			l.sessionToken = found.response.sessionToken
			if stringOf(found.document[storable.MemberType]) == storable.TypeOutbox {
				return l.recordOfOutbox(ctx, found, slices.Concat(ids[:i], ids[i+1:]))
			}
			return l.recordFrom(ctx, found)
		}
	}

	return nil, readErr
}

// readRecord reads a document that may carry the inbox record. The document is nil if absent.
func (l lookup) readRecord(ctx context.Context, id string) (readResult, error) {
	if l.primaryFirst {
		found := l.readPrimary(ctx, id)
		switch {
		case found.class == done:
			return found, nil
		case found.class == absent:
			return readResult{}, nil
		case found.response.status == http.StatusTooManyRequests: // replicas share the throughput
			return readResult{}, l.store.failed(ctx, l.conn, found.result)
		}
	}

	// A replica can show the record even if the primary is down, or the key is read-only.
	found, err := l.get(ctx, id)
	if stringOf(found.request()[memberState]) == stateClaimed { // a replica's claim may be outdated
		return l.current(ctx, id)
	}
	return found, err
}

// recordOfOutbox returns the record of the commit that wrote an outbox. The outbox lacks the route
// and the outcome, so it stands in only if the record is gone. An earlier read does not prove that,
// because the commit may have landed since.
func (l lookup) recordOfOutbox(ctx context.Context, outbox readResult, ids []string) (*worker.Record, error) {
	r, err := l.record(ctx, ids)
	sameCommit := r != nil && r.Attempt == outbox.attempt()
	if err != nil || sameCommit {
		return r, err
	}
	return l.recordFrom(ctx, outbox)
}

func isUncertain(err error) bool {
	_, ok := errors.AsType[*worker.UncertainError](err)
	return ok
}

// recordFrom decodes the inbox record in a document. It adds the content of the first document,
// which a separate record lacks, and lists the missing parts, such as the lines of an order.
func (l lookup) recordFrom(ctx context.Context, found readResult) (*worker.Record, error) {
	// Another call may have stopped the store since this one began, after writing this very record.
	if err := l.store.stopError(ctx); err != nil {
		return nil, err
	}

	r := found.record(serviceTime(found.response.date))
	typedAsRecord := r.Type == storable.TypeInboxRecord && r.Attempt != ""
	separate := r.DocumentID != l.documentID || typedAsRecord
	r.DocumentID = l.documentID
	if r.Unknown != "" || r.Claim != nil { // its parts are unknown or not yet written
		return &r, nil
	}
	if separate {
		r.Type = ""
		r.Content = nil
		decodeBody(&r, found.request())
	}

	if separate && string(found.request()["documents"]) != "0" {
		first, err := l.get(ctx, l.documentID)
		if err != nil && !isUncertain(err) {
			return nil, err
		}
		if first.document != nil { // it may have been deleted
			r.Type = stringOf(first.document[storable.MemberType])
			r.Content = first.content()
		}
	}

	err := l.addMissing(ctx, &r, valueOf[map[string]int64](found.request()["partTTLs"]))
	return &r, err
}

// addMissing lists the unexpired parts that are absent, or that another attempt left behind in a
// non-atomic batch. The reads carry the record's session token, so a lagging replica cannot serve
// them. If all parts exist, it takes one request.
func (l lookup) addMissing(ctx context.Context, r *worker.Record, ttls map[string]int64) error {
	age := time.Since(r.CommittedAt)
	var parts, ids []string

	// No commit has more parts, so a longer list is corrupt and must not cause unbounded reads.
	for _, name := range r.Parts[:min(len(r.Parts), storable.MaxOperations)] {
		ttl, expires := ttls[name]
		if !expires || age <= time.Duration(ttl)*time.Second-time.Minute { // allow for clock skew
			parts = append(parts, name)
			ids = append(ids, identity.PartDocumentID(l.documentID, name))
		}
	}

	if len(ids) > 1 && !l.conn.layout.byID() {
		readings := l.readBatch(ctx, ids) // one absent part fails the whole batch
		missing := func(found readResult) bool { return !found.writtenBy(r.Attempt) }
		if len(readings) == len(ids) && !slices.ContainsFunc(readings, missing) {
			return nil
		}
	}

	for i, id := range ids {
		found, err := l.get(ctx, id)
		if found.document != nil && !found.writtenBy(r.Attempt) { // a replica may hold an older part
			found, err = l.current(ctx, id)
		}
		if err != nil {
			return err
		}
		if !found.writtenBy(r.Attempt) {
			r.MissingParts = append(r.MissingParts, parts[i])
		}
	}

	return nil
}

// writtenBy reports whether the document exists and names no other attempt.
func (d document) writtenBy(attempt string) bool {
	wrote := d.attempt()
	return d != nil && (wrote == "" || wrote == attempt)
}
