package cosmosstore

import (
	"net/http"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	azruntime "github.com/Azure/azure-sdk-for-go/sdk/azcore/runtime"

	"github.com/orderworker/orderworker/internal/pace"
)

// throttlePolicy reports throttled requests to their tracker, and repeats them at its pace. azcore
// would send each three more times regardless of the others, and then fail.
type throttlePolicy struct{}

// Do implements policy.Policy.
func (throttlePolicy) Do(req *policy.Request) (*http.Response, error) {
	ctx := req.Raw().Context()
	tracker := pace.From(ctx)
	if tracker == nil || isMetadata(req.Raw()) {
		return req.Next()
	}

	op, _ := ctx.Value(operationKey{}).(operation)
	var repeats *pace.Repeats
	for {
		resp, err := req.Next()
		if err != nil {
			return resp, err
		}

		hint, throttled := throttling(resp)
		if !throttled {
			if op.writes() && resp.StatusCode < http.StatusMultiStatus {
				tracker.Wrote()
			}
			return resp, nil
		}

		if repeats == nil {
			repeats = tracker.Repeats(ctx)
		}
		if !repeats.Wait(ctx, hint) {
			return finalResponse(resp)
		}

		if stats, ok := ctx.Value(statsKey{}).(*requestStats); ok && op == opBatch && isMultiStatus(resp) {
			stats.unconfirmedWrites-- // the response confirms a rollback
		}
		if err := req.RewindBody(); err != nil {
			return nil, err
		}
	}
}

// isMetadata reports whether a request is for the account or for /dbs/{db}/colls/{container}.
// Those have a limit of their own.
func isMetadata(r *http.Request) bool { return strings.Count(r.URL.Path, "/") <= 4 }

func isMultiStatus(resp *http.Response) bool { return resp.StatusCode == http.StatusMultiStatus }

// throttling reports whether a request or an operation of its batch was throttled, and returns the
// retry hint.
func throttling(resp *http.Response) (hint time.Duration, throttled bool) {
	if resp.StatusCode == http.StatusTooManyRequests {
		return responseOf(resp, nil).retryAfter, true
	}
	if !isMultiStatus(resp) {
		return 0, false
	}

	body, _ := azruntime.Payload(resp)
	for _, r := range valueOf[[]batchResult](body) {
		switch r.Status {
		case http.StatusTooManyRequests:
			hint = max(hint, r.response(response{}).retryAfter)
			throttled = true
		case http.StatusFailedDependency:
		default: // classifyBatch decides
			return 0, false
		}
	}
	return hint, throttled
}

// finalResponse returns a throttled response in a form that azcore does not retry.
func finalResponse(resp *http.Response) (*http.Response, error) {
	if isMultiStatus(resp) {
		return resp, nil
	}
	return nil, nonRetriableError{azruntime.NewResponseError(resp)}
}
