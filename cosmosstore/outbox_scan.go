package cosmosstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/worker"
)

const (
	// outboxQuery filters on a path that only unsent outboxes have, so with that path indexed its
	// cost does not depend on the size of the container.
	outboxQuery = "SELECT * FROM c WHERE c.outbox.unsent = true"
	// outboxPageSize is large because all relays together send no faster than one of them lists.
	// The service ends a page at 4 MB.
	outboxPageSize = 1000

	// pageAttempts and pageRetryDelay apply on top of the SDK's retries, which can all fall into
	// the same second of exhausted throughput.
	pageAttempts   = 3
	pageRetryDelay = time.Second
	// maxFailedRanges consecutive failures mean that the whole container is unavailable.
	maxFailedRanges = 5
)

var _ worker.OutboxScanner = (*Store)(nil)

// Overdue implements [worker.Outbox]. If a physical partition cannot be read, it returns the
// outboxes of the others with the error.
func (s *Store) Overdue(
	ctx context.Context,
	idle time.Duration,
	limit int,
	wanted func(worker.Unsent) bool,
) ([]worker.Unsent, error) {
	if limit <= 0 {
		return nil, nil
	}

	var found []worker.Unsent
	for u, err := range s.ScanOutboxes(ctx) {
		if err != nil {
			return found, err
		}
		if u.Idle >= idle && wanted(u) {
			found = append(found, u)
		}
		if len(found) == limit {
			break
		}
	}

	return found, nil
}

// ScanOutboxes implements [worker.OutboxScanner].
func (s *Store) ScanOutboxes(ctx context.Context) iter.Seq2[worker.Unsent, error] {
	return func(yield func(worker.Unsent, error) bool) {
		scan := outboxScan{store: s, yield: yield, seen: map[[2]string]bool{}}

		err := scan.query(ctx, "")
		if isTransient(ctx, err) {
			err = scan.queryEachRange(ctx, err)
		}
		if err != nil && !scan.stopped {
			yield(worker.Unsent{}, err)
		}
	}
}

// isTransient reports whether a later request might succeed.
func isTransient(ctx context.Context, err error) bool {
	_, unavailable := errors.AsType[*worker.UnavailableError](err)
	return unavailable && ctx.Err() == nil
}

// outboxScan is one pass over a container's outboxes.
type outboxScan struct {
	store   *Store
	yield   func(worker.Unsent, error) bool
	seen    map[[2]string]bool // by partition and document ID
	stopped bool
}

// queryEachRange addresses the physical partitions individually. The gateway visits them in order
// and cannot skip one, so a throttled partition would hide all that follow it.
func (s *outboxScan) queryEachRange(ctx context.Context, gatewayErr error) error {
	ranges, err := s.store.partitionKeyRanges(ctx)
	if err != nil || len(ranges) < 2 {
		return gatewayErr
	}

	var first error
	failures := 0
	for _, id := range ranges {
		if s.stopped || failures == maxFailedRanges {
			break
		}

		if err := s.query(ctx, id); err != nil {
			first = cmp.Or(first, fmt.Errorf("physical partition %s: %w", id, err))
			failures++
			continue
		}
		failures = 0
	}

	return first
}

// query yields the outboxes of one partition key range, or of all if rangeID is empty. Pages may be
// empty; only a missing continuation token ends the results.
func (s *outboxScan) query(ctx context.Context, rangeID string) error {
	var continuation *string
	for {
		page, next, err := s.store.outboxPage(ctx, rangeID, continuation)
		for n := 1; n < pageAttempts && isTransient(ctx, err) && backoff.Sleep(ctx, pageRetryDelay); n++ {
			page, next, err = s.store.outboxPage(ctx, rangeID, continuation)
		}
		if err != nil {
			return err
		}

		for _, u := range page {
			key := [2]string{u.Partition, u.DocumentID}
			if !s.seen[key] && !s.stopped {
				s.seen[key] = true
				s.stopped = !s.yield(u, nil)
			}
		}

		if next == nil || s.stopped {
			return nil
		}
		continuation = next
	}
}

// outboxPage reads one page and returns the continuation token of the next.
func (s *Store) outboxPage(
	ctx context.Context,
	rangeID string,
	continuation *string,
) ([]worker.Unsent, *string, error) {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()

	conn, err := s.connection(ctx)
	if err != nil {
		return nil, nil, err
	}
	if rangeID != "" {
		ctx = policy.WithHTTPHeader(ctx, http.Header{headerRangeID: {rangeID}})
	}

	options := &azcosmos.QueryOptions{PageSizeHint: outboxPageSize, ContinuationToken: continuation}
	page, err := conn.container.NewQueryItemsPager(outboxQuery, azcosmos.NewPartitionKey(), options).NextPage(ctx)
	if err != nil {
		return nil, nil, s.failed(ctx, conn, resultOf(opQuery, nil, err))
	}

	var outboxes []worker.Unsent
	now := serviceTime(page.RawResponse.Header.Get("Date"))
	for _, item := range page.Items {
		d := valueOf[document](item)
		if u, ok := d.unsent(conn.layout.partitionOf(d), now); ok {
			outboxes = append(outboxes, u)
		}
	}

	return outboxes, page.ContinuationToken, nil
}
