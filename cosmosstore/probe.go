package cosmosstore

import (
	"context"
	"net/http"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
)

// probeID is an id that no message key encodes to.
const probeID = "~probe"

// probe checks whether reads work by reading a document that exists only in a container that
// [Store.markDamaged] has marked.
func (s *Store) probe(ctx context.Context, conn *connection) error {
	found := lookup{store: s, conn: conn, partition: probeID}.read(ctx, probeID)
	if stringOf(found.document[storable.MemberType]) == typePartialCommit {
		s.stop(notAtomicResult("a worker saw part of a commit being stored, and noted that in document %q", probeID))
		return s.stopError(ctx)
	}
	if found.response.status == http.StatusOK { // the response cannot be from Cosmos DB
		return &worker.UnavailableError{
			Cause: &resultError{
				result: found.result,
				note:   "reading a nonexistent document succeeded; check for a proxy",
			},
		}
	}
	if found.class == misconfigured {
		s.disconnect(conn)
	}

	return probeError(ctx, found.result)
}

// probeWrite checks with a write that has no effect whether writes work. Reads cannot tell, since
// keys, roles, proxies and regions during a failover may all treat writes differently. For opCreate
// it sends malformed JSON and expects 400; for opBatch, a batch that is rolled back. It fails with
// an UnavailableError or a MisconfiguredError.
func (s *Store) probeWrite(ctx context.Context, conn *connection, op operation) error {
	opCtx, cancel := context.WithTimeout(withOperation(ctx, opProbe), operationTimeout)
	defer cancel()

	var r result
	var executed bool
	if op == opBatch {
		r, executed = tryPermission(ctx, conn, PermissionBatch)
	} else {
		resp, err := conn.container.CreateItem(opCtx, conn.layout.partitionKey(probeID), []byte("{"), nil)
		r = resultOf(opCreate, resp.RawResponse, err)
	}

	if r.response.failure == notAtomic {
		s.stop(r)
		return s.stopError(ctx)
	}
	if executed || r.response.status == http.StatusBadRequest {
		s.pendingProbe.Store(nil)
		return nil
	}

	s.requireProbe(op)
	switch classify(opCreate, r.response) {
	case misconfigured, clientError, tooLarge:
		r.class = misconfigured
	default:
		r.class = unavailable // a probe cannot succeed, conflict or fill a partition
	}

	return s.failed(ctx, conn, r)
}

// updateHealth records what the result of a write shows about the store, for [Store.Ready].
func (s *Store) updateHealth(ctx context.Context, conn *connection, r result) {
	if r.response.failure == notAtomic {
		s.stop(r)
		s.markDamaged(ctx, conn)
	}

	switch r.class {
	case done, preconditionFailed, absent:
		s.pendingProbe.Store(nil)
	case exists: // proves nothing until the conflicting document is found
	default:
		s.requireProbe(r.op)
	}
}

// requireProbe records that a write failed, so that the next Ready probes writes.
func (s *Store) requireProbe(op operation) {
	overall := op.request()
	s.pendingProbe.Store(&overall)
}
