package cosmosstore

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	azruntime "github.com/Azure/azure-sdk-for-go/sdk/azcore/runtime"
)

// nonRetriableError is an error that azcore does not retry.
type nonRetriableError struct{ error }

// NonRetriable marks the error for azcore.
func (nonRetriableError) NonRetriable()   {}
func (f nonRetriableError) Unwrap() error { return f.error }

// errMultiRegionWrites blocks a write to an account with multi-region writes.
var errMultiRegionWrites = errors.New(
	"the account takes writes in several regions, where both of two creates of one id succeed")

// requestPolicy sits between azcosmos and the network, and sees every HTTP request. It bounds the
// request in time, counts it, and sends no write to an account that takes writes in several
// regions. A write that failed is final: azcosmos gives up on the failures that it knows, but
// azcore replays the others, such as a reset HTTP/2 stream, and the client would meet its own
// document. The store wants to know of each try, so it repeats writes itself, see [Store.Commit].
type requestPolicy struct {
	timeout time.Duration
	// multiRegionWrites is true if the account reports multi-region writes. azcosmos reads the account
	// before the first operation, and again on an operation five minutes later.
	multiRegionWrites atomic.Bool
	// partitionFailover is true if the account has per-partition automatic failover.
	partitionFailover atomic.Bool
}

// Do implements policy.Policy.
func (p *requestPolicy) Do(req *policy.Request) (*http.Response, error) {
	raw := req.Raw()
	// The body is read by a policy below this one, so the context may end when Next returns.
	ctx, cancel := context.WithTimeout(raw.Context(), p.timeout)
	defer cancel()

	req = req.WithContext(ctx)
	if raw.Method == http.MethodGet && strings.Trim(raw.URL.Path, "/") == "" {
		return p.readAccount(req)
	}

	op, _ := ctx.Value(operationKey{}).(operation)
	if op.writes() && p.multiRegionWrites.Load() {
		return nil, nonRetriableError{errMultiRegionWrites}
	}

	resp, err := req.Next()
	r := resultOf(opCreate, resp, err)
	mayHaveHappened := op.writes() && (r.class == done || r.class == ambiguous || r.class == unexpected)
	if c, ok := ctx.Value(statsKey{}).(*requestStats); ok {
		c.count, c.charge, c.last = c.count+1, c.charge+r.response.charge, r.response
		if mayHaveHappened && op != opProbe {
			c.unconfirmedWrites++
		}
	}

	if err != nil && mayHaveHappened {
		err = nonRetriableError{err}
	}

	return resp, err
}

// readAccount sends the read of the account, and learns from it. azcosmos strips deadline and
// cancellation from its context, but not the values, so the opening that it belongs to travels as
// one, and ends the read. A reply without sense changes nothing.
func (p *requestPolicy) readAccount(req *policy.Request) (*http.Response, error) {
	opening, ok := req.Raw().Context().Value(connectKey{}).(context.Context)
	if ok {
		ctx, cancel := context.WithCancel(req.Raw().Context())
		defer cancel()
		defer context.AfterFunc(opening, cancel)()
		req = req.WithContext(ctx)
	}

	resp, err := req.Next()
	if err != nil {
		if ok && opening.Err() != nil {
			err = nonRetriableError{err}
		}
		return resp, err
	}

	var account struct {
		MultiRegionWrites *bool `json:"enableMultipleWriteLocations"`
		PartitionFailover bool  `json:"enablePerPartitionFailoverBehavior"`
	}
	body, readErr := azruntime.Payload(resp)
	if readErr == nil && resp.StatusCode == http.StatusOK && json.Unmarshal(body, &account) == nil &&
		account.MultiRegionWrites != nil {
		p.multiRegionWrites.Store(*account.MultiRegionWrites)
		p.partitionFailover.Store(account.PartitionFailover)
	}

	return resp, nil
}

// requestStats are the requests of one call of the store. They travel in the context, since azcosmos sends
// several for one operation: one after the other, so that nothing guards them.
type requestStats struct {
	count             int
	charge            float64
	unconfirmedWrites int      // writes that were sent and may have happened, whatever later ones got
	last              response // what the last request got
}

type statsKey struct{}

func withRequestStats(ctx context.Context) (context.Context, *requestStats) {
	c := &requestStats{}
	return context.WithValue(ctx, statsKey{}, c), c
}

type connectKey struct{}

// connectContext returns the context of an opening, which outlives the call that began it and is not
// counted as the call's. The account reads that follow from it end with it.
func connectContext(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(context.WithValue(context.WithoutCancel(ctx), statsKey{}, nil), connectTimeout)
	return context.WithValue(ctx, connectKey{}, ctx), cancel
}
