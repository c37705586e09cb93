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
	opReadContainer operation = "container read" // of account and container, before anything else
	opProbe         operation = "probe"          // a write that can have no effect
)

type operationKey struct{}

// withOperation labels the requests made with the returned context with their operation.
func withOperation(ctx context.Context, op operation) context.Context {
	return context.WithValue(ctx, operationKey{}, op)
}

// inBatch reports whether an operation is part of a batch that writes.
func (op operation) inBatch() bool { return op == opBatchCreate || op == opBatchChange }

// writeOperations are the operations that write, or are part of one that does.
var writeOperations = []operation{opCreate, opBatch, opBatchCreate, opBatchChange, opDelete, opProbe}

func (op operation) writes() bool { return slices.Contains(writeOperations, op) }

// request is the request of which an operation is a part.
func (op operation) request() operation {
	if op.inBatch() {
		return opBatch
	}
	return op
}

// successStatuses lists each operation's success statuses. Any other status below 400 is unexpected.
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

// resultOf is the result of a call of azcosmos.
func resultOf(op operation, r *http.Response, err error) result {
	resp := responseOf(r, err)
	return result{op, classify(op, resp), resp}
}

// class is the category of a response.
type class int

const (
	// done: the operation had its effect, or the document was read.
	done class = iota + 1
	// exists: a document with the id, or with a unique key, exists already.
	exists
	// absent: there is no such document, or a replica has not seen it yet.
	absent
	// lagging: no replica has reached the session token yet.
	lagging
	// contended: nothing happened, and a short random wait helps.
	contended
	// ambiguous: a write may have happened. The same write may be repeated, since it carries its
	// nonce.
	ambiguous
	// unexpected: the response does not match the request. A write may have happened.
	unexpected
	// unavailable: nothing happened, and the store cannot be used now.
	unavailable
	// tooLarge: the documents are larger than the store takes.
	tooLarge
	// partitionFull: the logical partition takes no more.
	partitionFull
	// misconfigured: nothing can be stored until an operator fixes the configuration.
	misconfigured
	// rejected: the request was rejected with an ambiguous status. Reading another document shows
	// whether the cause is this message or the whole store.
	rejected
	// preconditionFailed: a document is no longer as it was read.
	preconditionFailed
)

// classify categorises a response. It is a pure function and, with [meanings], the only place that
// interprets status codes.
func classify(op operation, resp response) class {
	switch {
	case slices.Contains(successStatuses[op], resp.status):
		return done
	case resp.failure == notSent, resp.failure == noToken:
		return unavailable
	case resp.failure == multiRegionWrites:
		return misconfigured
	case resp.failure != noFailure, resp.status == http.StatusRequestTimeout, resp.status == http.StatusGone, resp.status >= 500:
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
	{nil, 449, 0, contended, ""}, // "retry with", to one of several writes that meet

	{nil, http.StatusForbidden, 3, unavailable, ""}, // this region takes no writes: a fail-over is going on
	{
		nil,
		http.StatusForbidden,
		1008,
		unavailable,
		"",
	}, // the account is not found in this region: a fail-over is going on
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

	{writeOperations, http.StatusUnauthorized, 0, rejected, fixReadOnly},
	{nil, http.StatusUnauthorized, 0, rejected, fixCredential},
	{nil, http.StatusPaymentRequired, 0, rejected, fixProxy},
	{nil, http.StatusMethodNotAllowed, 0, rejected, fixProxy},
	{nil, http.StatusProxyAuthRequired, 0, rejected, fixProxy},
	{
		writeOperations,
		0,
		0,
		rejected,
		"The store answers reads and refuses every write. Check that the key or the role may write, that the container " +
			"is the right one, and that nothing between the worker and the account changes requests; then look the status up in the " +
			"documentation of Cosmos DB.",
	},
	{nil, 0, 0, rejected, "Look the status up in the documentation of Cosmos DB."},
}

func ruleFor(op operation, resp response) statusRule {
	i := slices.IndexFunc(statusRules, func(m statusRule) bool {
		return (m.operations == nil || slices.Contains(m.operations, op)) &&
			(m.status == 0 || m.status == resp.status) && (m.substatus == 0 || m.substatus == resp.substatus)
	})
	return statusRules[i] // the last fits any
}

// fixFor suggests a fix for a response classified as misconfigured.
func fixFor(op operation, resp response) string {
	if resp.failure == multiRegionWrites {
		return fixMultiRegionWrites
	}
	return cmp.Or(resp.explanation.fix, ruleFor(op, resp).fix)
}

const (
	fixMultiRegionWrites = "Switch off multi-region writes for the account, or use an account with one write region: in two " +
		"regions both creates of one id succeed, and one of them is dropped later."
	fixPermissions = "Give the identity a data plane role that may read metadata and create and read items, such as Cosmos DB Built-in " +
		"Data Contributor, and check the firewall and private endpoint of the account. A new role takes some minutes to work. If all " +
		"of that is right, check the clock of this machine: a signature of another time is refused like this too."
	fixMissing      = "Create the database and the container, or correct their names and the endpoint."
	fixRequestLimit = "Cosmos DB takes requests of 2 MB. Find what limits them to less between the worker and the account, such as a proxy " +
		"or a gateway, and raise its limit."
	fixPartitionKey = "The partition key of the container has changed: it must be the one that the container had when the store read it. " +
		"The store reads it again."
	fixReadOnly = "Use a key that may write, which a read-only key may not, or an identity with a data plane role that may create " +
		"items, such as Cosmos DB Built-in Data Contributor. If reads fail too, check that the key belongs to this account and " +
		"has not been rotated."
	fixCredential = "Check that the key belongs to this account and has not been rotated, or that the identity exists in its tenant; " +
		"check the clock of this machine."
	fixProxy = "Cosmos DB does not answer a write like this. Find what does between the worker and the account, such as a proxy, " +
		"a gateway or a firewall, and let it pass POST requests to the account."
)
