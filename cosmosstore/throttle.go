package cosmosstore

import (
	"net/http"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	azruntime "github.com/Azure/azure-sdk-for-go/sdk/azcore/runtime"

	"github.com/orderworker/orderworker/internal/pace"
)

// throttlePolicy is the innermost retry loop. It repeats one HTTP request that has failed with 429
// (Too Many Requests), or a batch in which an operation has. Such a request has had no effect.
//
// It reports each 429 to the [pace.Tracker] of the request, which lets it wait for the pacer that
// all messages share. [pace.Repeats] bounds the loop by time: a few seconds, and at most half of
// the time that the request has left. Then the 429 is returned in a form that azcore does not
// retry.
//
// The SDK's loop around it cannot do this. It would resend every throttled request on a schedule of
// its own, however many others are waiting, and then fail. It also does not see a 429 inside a
// batch, whose HTTP status is 207. Requests without a tracker and metadata reads are left to it.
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
