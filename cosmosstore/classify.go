package cosmosstore

import (
	"cmp"
	"context"
	"net/http"
	"slices"
)

// operation is a kind of Cosmos DB request.
type operation string

const (
	opCreate        operation = "create"
	opBatch         operation = "batch"           // the whole batch, by its HTTP status
	opBatchCreate   operation = "create in batch" // one create of a batch, by its own status
	opBatchChange   operation = "change in batch" // one change of a batch, by its own status
	opDelete        operation = "delete"
	opRead          operation = "read"
	opQuery         operation = "query"
	opReadContainer operation = "container read" // account and container metadata
	opProbe         operation = "probe"          // a write that can have no effect
)

type operationKey struct{}

// withOperation labels the requests made with the returned context with their operation.
func withOperation(ctx context.Context, op operation) context.Context {
	return context.WithValue(ctx, operationKey{}, op)
}

// inBatch reports whether an operation is part of a batch that writes.
func (op operation) inBatch() bool { return op == opBatchCreate || op == opBatchChange }

var writeOperations = []operation{opCreate, opBatch, opBatchCreate, opBatchChange, opDelete, opProbe}

func (op operation) writes() bool { return slices.Contains(writeOperations, op) }

// request returns the request that contains op.
func (op operation) request() operation {
	if op.inBatch() {
		return opBatch
	}
	return op
}

// successStatuses lists each operation's success statuses. Any other status below 400 is
// unexpected.
var successStatuses = map[operation][]int{
	opCreate:        {http.StatusCreated},
	opBatch:         {http.StatusOK},
	opBatchCreate:   {http.StatusCreated},
	opBatchChange:   {http.StatusOK, http.StatusCreated, http.StatusNoContent},
	opDelete:        {http.StatusNoContent},
	opRead:          {http.StatusOK},
	opQuery:         {http.StatusOK},
	opReadContainer: {http.StatusOK},
}

// result is the outcome of one operation.
type result struct {
	op       operation
	class    class
	response response
}

// resultOf classifies the return values of an azcosmos call.
func resultOf(op operation, r *http.Response, err error) result {
	resp := responseOf(r, err)
	return result{op, classify(op, resp), resp}
}

// class is the category of a response.
type class int

const (
	// done: the operation had its effect, or the document was read.
	done class = iota + 1
	// exists: 409 Conflict. A document with the id, or with a unique key, exists already.
	exists
	// absent: there is no such document, or a replica has not seen it yet.
	absent
	// lagging: no replica has reached the session token yet.
	lagging
	// contended: 449 Retry With. Nothing happened, and a short random wait helps.
	contended
	// ambiguous: a write may have happened. It is safe to retry, because it carries its attempt ID.
	ambiguous
	// unexpected: the response does not match the request. A write may have happened.
	unexpected
	// unavailable: nothing happened, and the store cannot be used now.
	unavailable
	// tooLarge: the request exceeds the size limit.
	tooLarge
	// partitionFull: the logical partition has reached its storage limit.
	partitionFull
	// misconfigured: nothing can be stored until an operator fixes the configuration.
	misconfigured
	// clientError: a 4xx status, such as 400 or 401, whose cause may be this message or the whole
	// store. A probe helps to tell: see [commitCall.probeAfterFailure].
	clientError
	// preconditionFailed: an ETag or a patch condition did not match.
	preconditionFailed
)

// classify maps a response to its class, with [statusRules]. It is a pure function.
func classify(op operation, resp response) class {
	switch {
	case slices.Contains(successStatuses[op], resp.status):
		return done
	case resp.failure == notSent, resp.failure == noToken:
		return unavailable
	case resp.failure == multiRegionWrites:
		return misconfigured
	case resp.failure != noFailure,
		resp.status == http.StatusRequestTimeout,
		resp.status == http.StatusGone,
		resp.status >= 500:
		if op.writes() {
			return ambiguous
		}
		return unavailable
	case resp.status < 400:
		return unexpected
	}

	return ruleFor(op, resp).class
}

// statusRule classifies an error status for some operations and suggests a fix.
type statusRule struct {
	operations []operation // nil for any
	status     int
	substatus  int // 0 for any
	class      class
	fix        string
}

// subOwnerMissing is the 404 substatus for a missing container or database.
const subOwnerMissing = 1003

// statusRules lists the known error responses. The first match wins.
var statusRules = []statusRule{
	{nil, http.StatusTooManyRequests, 0, unavailable, ""},
	{nil, 449, 0, contended, ""}, // Retry With: concurrent writes collided

	// During a failover, a region may accept no writes (3) or no longer host the account (1008).
	{nil, http.StatusForbidden, 3, unavailable, ""},
	{nil, http.StatusForbidden, 1008, unavailable, ""},
	{nil, http.StatusForbidden, 1014, partitionFull, ""},
	{nil, http.StatusForbidden, 5300, misconfigured, fixDataOnly},
	{nil, http.StatusForbidden, 0, misconfigured, fixPermissions},

	{[]operation{opRead}, http.StatusNotFound, 1002, lagging, ""},
	{nil, http.StatusNotFound, 1002, unavailable, ""}, // the replica has not reached the session token
	{nil, http.StatusNotFound, 1013, unavailable, ""}, // the container is being created
	{nil, http.StatusNotFound, subOwnerMissing, misconfigured, fixMissing},
	{[]operation{opRead, opDelete, opBatchChange}, http.StatusNotFound, 0, absent, ""},
	{nil, http.StatusNotFound, 0, misconfigured, fixMissing},

	{[]operation{opCreate, opBatchCreate, opBatchChange}, http.StatusConflict, 0, exists, ""},
	{nil, http.StatusConflict, 0, unexpected, ""},
	{[]operation{opBatchChange}, http.StatusPreconditionFailed, 0, preconditionFailed, ""},
	{nil, http.StatusFailedDependency, 0, unexpected, ""}, // another operation of the batch failed
	{writeOperations, http.StatusRequestEntityTooLarge, 0, tooLarge, fixRequestLimit},
	{writeOperations, http.StatusBadRequest, 1001, misconfigured, fixPartitionKey},

	{nil, http.StatusUnauthorized, 5202, clientError, fixLocalAuth},
	{writeOperations, http.StatusUnauthorized, 0, clientError, fixReadOnly},
	{nil, http.StatusUnauthorized, 0, clientError, fixCredential},
	{nil, http.StatusPaymentRequired, 0, clientError, fixProxy},
	{nil, http.StatusMethodNotAllowed, 0, clientError, fixProxy},
	{nil, http.StatusProxyAuthRequired, 0, clientError, fixProxy},
	{writeOperations, 0, 0, clientError, fixWritesRejected},
	{nil, 0, 0, clientError, "Look up the status code in the Cosmos DB documentation."},
}

func ruleFor(op operation, resp response) statusRule {
	i := slices.IndexFunc(statusRules, func(m statusRule) bool {
		return (m.operations == nil || slices.Contains(m.operations, op)) &&
			(m.status == 0 || m.status == resp.status) && (m.substatus == 0 || m.substatus == resp.substatus)
	})
	return statusRules[i] // the last rule matches everything
}

// fixFor suggests a fix for a response classified as misconfigured.
func fixFor(op operation, resp response) string {
	switch resp.failure {
	case multiRegionWrites:
		return fixMultiRegionWrites
	case notAtomic:
		return fixNotAtomic
	}
	return cmp.Or(resp.explanation.fix, ruleFor(op, resp).fix)
}

const (
	fixMultiRegionWrites = "Disable multi-region writes, or use an account with one write region. Otherwise Cosmos " +
		"DB accepts conflicting creates and later discards one."
	fixPermissions = "Assign the identity a data plane role that can read metadata and create and read items, " +
		"such as Cosmos DB Built-in Data Contributor; a new assignment takes a few minutes. Also check the " +
		"account's firewall and private endpoint, and the system clock: clock skew causes the same status."
	fixMissing      = "Create the database and the container, or correct their names and the endpoint."
	fixRequestLimit = "Cosmos DB accepts requests of up to 2 MB. Raise the request size limit of any proxy or " +
		"gateway between the worker and the account."
	fixPartitionKey = "The container's partition key has changed. The store reloads it automatically; check " +
		"that the container was meant to be recreated."
	fixReadOnly = "Use a read-write key, or an identity with a data plane role that can create items, such " +
		"as Cosmos DB Built-in Data Contributor. If reads fail too, check that the key belongs to this account " +
		"and has not been rotated."
	fixCredential = "Check that the key belongs to this account and has not been rotated, or that the " +
		"identity exists in its tenant. Also check the system clock."
	fixProxy = "Cosmos DB does not return this status. Allow POST requests to the account in any proxy, " +
		"gateway or firewall on the way."
	fixWritesRejected = "Reads succeed but all writes are rejected. Check the container name, that the key or " +
		"role has write permission, and that no proxy modifies requests. Then look up the status code in the " +
		"Cosmos DB documentation."
)
