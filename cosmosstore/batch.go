package cosmosstore

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	azruntime "github.com/Azure/azure-sdk-for-go/sdk/azcore/runtime"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
)

// sendBatch sends a batch and returns its overall and per-operation results. It parses the response
// itself because azcosmos drops each operation's substatus. The session token may be empty.
func sendBatch(
	ctx context.Context,
	conn *connection,
	b azcosmos.TransactionalBatch,
	sessionToken string,
) (result, []batchResult) {
	resp, err := conn.container.ExecuteTransactionalBatch(ctx, b,
		&azcosmos.TransactionalBatchOptions{SessionToken: sessionToken})
	r := resp.RawResponse
	if r == nil {
		return resultOf(opBatch, nil, err), nil
	}

	overall := resultOf(opBatch, r, nil)
	if r.StatusCode != http.StatusOK && r.StatusCode != http.StatusMultiStatus {
		return overall, nil
	}

	body, _ := azruntime.Payload(r)
	return overall, valueOf[[]batchResult](body)
}

// batchResult is the result of one batch operation.
type batchResult struct {
	Status     int    `json:"statusCode"`
	Substatus  int    `json:"subStatusCode"`
	RetryAfter int    `json:"retryAfterMilliseconds"`
	ETag       string `json:"eTag"`
	// Body is the document that a read returned.
	Body json.RawMessage `json:"resourceBody"`
}

func (r batchResult) succeeded() bool { return r.Status/100 == 2 }
func (r batchResult) failed() bool    { return r.Status >= http.StatusBadRequest }

// failedItself reports whether the operation failed itself, and not because another one did.
func (r batchResult) failedItself() bool {
	return r.failed() && r.Status != http.StatusFailedDependency
}

// response derives one operation's response from the batch response.
func (r batchResult) response(overall response) response {
	overall.status = r.Status
	overall.substatus = r.Substatus
	overall.retryAfter = time.Duration(max(r.RetryAfter, 0)) * time.Millisecond
	return overall
}

// failurePriority orders the classes of failed operations. Those that allow a retry come first.
var failurePriority = [...]class{
	contended,
	unavailable,
	ambiguous,
	exists,
	preconditionFailed,
	absent,
	tooLarge,
	partitionFull,
	misconfigured,
	clientError,
	unexpected,
}

// op returns the operation's name in a batch.
func (o planned) op() operation {
	if o.Kind == changeCreate {
		return opBatchCreate
	}
	return opBatchChange
}

// classifyBatch classifies a batch response and returns the index of the deciding operation. The
// HTTP status matters only if it contradicts the operations. records is as in plan.
func classifyBatch(status int, results []batchResult, operations []planned, records int) (outcome class, index int) {
	if len(results) != len(operations) {
		return unexpected, 0
	}

	first := map[class]int{} // index of the first operation in each class
	succeeded := 0
	for i, r := range results {
		c := classify(operations[i].op(), r.response(response{}))
		if _, known := first[c]; !known {
			first[c] = i
		}
		if c == done {
			succeeded++
		}
	}

	switch {
	case succeeded == len(results) && status == http.StatusOK:
		return done, 0
	case succeeded > 0:
		return unexpected, 0
	}

	if i, ok := first[exists]; ok && i < records {
		return exists, i
	}

	for _, c := range failurePriority {
		if i, ok := first[c]; ok {
			return c, i
		}
	}

	return unexpected, 0 // every operation returned 424 Failed Dependency
}
