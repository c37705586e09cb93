package cosmosstore

import (
	"context"
	"net/http"
	"slices"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"github.com/orderworker/orderworker/worker"
)

// A Permission is a kind of request that the store may need besides a point read and a create.
type Permission string

// The permissions that [Store.MissingPermissions] probes.
const (
	PermissionBatch   Permission = "batch"
	PermissionReplace Permission = "replace"
	PermissionUpsert  Permission = "upsert"
	PermissionPatch   Permission = "patch"
	PermissionDelete  Permission = "delete"
	PermissionQuery   Permission = "query"
)

// trialID is the ID and partition key of the document that trial writes address.
const trialID = probeID + ".write"

// MissingPermissions returns the kinds of request that the account denies. Each write is tried the
// way commits send it, in a well-formed batch, which is rolled back.
func (s *Store) MissingPermissions(ctx context.Context) ([]Permission, error) {
	conn, err := s.connection(ctx)
	if err != nil {
		return nil, err
	}

	var missing []Permission
	for _, p := range []Permission{
		PermissionBatch, PermissionReplace, PermissionUpsert, PermissionPatch, PermissionDelete, PermissionQuery,
	} {
		r, allowed := tryPermission(ctx, conn, p)
		switch {
		case allowed:
		case r.class == misconfigured, r.class == rejected:
			missing = append(missing, p)
		default:
			return nil, storeError(ctx, r)
		}
	}

	return missing, nil
}

// tryPermission sends one request without effect, and reports whether the account executed it.
func tryPermission(ctx context.Context, conn *connection, p Permission) (r result, allowed bool) {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()

	key := conn.layout.partitionKey(trialID)
	if p == PermissionQuery {
		page, err := conn.container.NewQueryItemsPager("SELECT c.id FROM c", key, nil).NextPage(ctx)
		return resultOf(opQuery, page.RawResponse, err), err == nil
	}

	b := conn.container.NewTransactionalBatch(key)
	body := conn.layout.document(trialID, trialID, worker.Document{Type: "probe"}).encode()
	switch p {
	case PermissionReplace:
		b.ReplaceItem(trialID, body, nil)
	case PermissionUpsert:
		b.UpsertItem(body, nil)
	case PermissionPatch:
		var patch azcosmos.PatchOperations
		patch.AppendSet("/probe", true)
		b.PatchItem(trialID, patch, nil)
	case PermissionDelete:
		b.DeleteItem(trialID, nil)
	default:
		b.CreateItem(body, nil)
	}

	b.ReadItem(probeID, nil) // never exists, so it aborts the batch

	r, results := sendBatch(withOperation(ctx, opProbe), conn, b, "")
	failed := slices.IndexFunc(results, func(op batchResult) bool {
		return op.Status >= http.StatusBadRequest && op.Status != http.StatusFailedDependency
	})
	if failed < 0 {
		return r, false
	}

	// A conflict means that an emulator without atomic batches kept an earlier trial.
	r.response = results[failed].response(r.response)
	r.class = classify(opBatchChange, r.response)
	return r, r.class == absent || r.class == exists
}
