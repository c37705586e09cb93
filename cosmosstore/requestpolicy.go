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
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"github.com/orderworker/orderworker/internal/erasable"
)

// nonRetriableError is an error that azcore does not retry.
type nonRetriableError struct{ error }

// NonRetriable marks the error for azcore.
func (nonRetriableError) NonRetriable()   {}
func (f nonRetriableError) Unwrap() error { return f.error }

// errMultiRegionWrites blocks a write to an account with multi-region writes.
var errMultiRegionWrites = errors.New(
	"the account has multi-region writes, so two regions can each create the same id")

// requestPolicy times and counts every HTTP request, and blocks writes to an account with
// multi-region writes. It also stops azcore from replaying an ambiguous write, as it would after an
// HTTP/2 stream reset: the replay would conflict with its own document. [Store.Commit] retries
// writes itself, so it can track each one.
type requestPolicy struct {
	timeout time.Duration
	// multiRegionWrites is true if the account reports multi-region writes. azcosmos reads the
	// account before the first operation, and again on an operation five minutes later.
	multiRegionWrites atomic.Bool
	// partitionFailover is true if the account has per-partition automatic failover.
	partitionFailover atomic.Bool
	// defaultConsistency is nil until the account has been read.
	defaultConsistency atomic.Pointer[azcosmos.ConsistencyLevel]
}

// consistency returns the account's default consistency level, or "" if it is unknown.
func (p *requestPolicy) consistency() azcosmos.ConsistencyLevel {
	if level := p.defaultConsistency.Load(); level != nil {
		return *level
	}
	return ""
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

	if err := erasable.Spend(ctx); err != nil {
		return nil, nonRetriableError{err}
	}

	resp, err := req.Next()
	r := resultOf(opCreate, resp, err)

	mayHaveHappened := op.writes() && (r.class == done || r.class == ambiguous || r.class == unexpected)
	if c, ok := ctx.Value(statsKey{}).(*requestStats); ok {
		c.count++
		c.charge += r.response.charge
		c.last = r.response
		if mayHaveHappened && op != opProbe {
			c.unconfirmedWrites++
		}
	}

	if err != nil && mayHaveHappened {
		err = nonRetriableError{err}
	}

	return resp, err
}

// readAccount sends an account read and records the account's features, unless the response is
// malformed. azcosmos strips the deadline and cancellation from the context but keeps its values,
// so the connection attempt's context is passed as a value to cancel the read.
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
		Consistency       struct {
			Level azcosmos.ConsistencyLevel `json:"defaultConsistencyLevel"`
		} `json:"userConsistencyPolicy"`
	}

	body, readErr := azruntime.Payload(resp)
	if readErr == nil && resp.StatusCode == http.StatusOK && json.Unmarshal(body, &account) == nil &&
		account.MultiRegionWrites != nil {
		p.multiRegionWrites.Store(*account.MultiRegionWrites)
		p.partitionFailover.Store(account.PartitionFailover)
		p.defaultConsistency.Store(&account.Consistency.Level)
	}

	return resp, nil
}

// requestStats accumulates the requests of one store call. It is carried in the context because
// azcosmos may send several per operation. They are sequential, so it needs no lock.
type requestStats struct {
	count             int
	charge            float64
	unconfirmedWrites int // writes that may have been applied
	last              response
}

// noteRollback corrects unconfirmedWrites after a failed write. [requestPolicy] counts a batch
// because its HTTP status is 207, but the failure of one of its operations confirms a rollback.
func (s *requestStats) noteRollback(w writeResult) {
	if w.op.inBatch() {
		s.unconfirmedWrites--
	}
}

type statsKey struct{}

func withRequestStats(ctx context.Context) (context.Context, *requestStats) {
	c := &requestStats{}
	return context.WithValue(ctx, statsKey{}, c), c
}

type connectKey struct{}

// connectContext returns the context for a connection attempt and its account reads. It outlives
// the call that started it and is excluded from that call's statistics.
func connectContext(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(context.WithValue(context.WithoutCancel(ctx), statsKey{}, nil), connectTimeout)
	return context.WithValue(ctx, connectKey{}, ctx), cancel
}
