package cosmosstore

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
)

var _ worker.QueryStore = (*Store)(nil)

// A result is held in memory by each handler in flight.
const (
	maxQueryDocuments = 1000
	maxQueryBytes     = 4 << 20
)

// excludeInternal excludes the documents that the store keeps in a message's partition. The id is
// tested too, since another service may use the same type names.
const excludeInternal = "NOT (CONTAINS(c.id, '~part') AND IS_STRING(c.type) AND " +
	"c.type IN ('inboxRecord', 'outbox', 'tombstone'))"

// Query implements [worker.QueryStore]. It fails if the result exceeds 1,000 documents or 4 MiB.
func (s *Store) Query(ctx context.Context, partition, predicate string, args []any) (worker.QueryResult, error) {
	ctx, stats := withRequestStats(ctx)

	l, err := s.lookup(ctx, partition, probeID)
	if err != nil {
		return worker.QueryResult{}, err
	}

	documents, err := l.query(ctx, predicate, args)

	return worker.QueryResult{Documents: documents, Calls: stats.count, Charge: stats.charge}, err
}

func (l lookup) query(ctx context.Context, predicate string, args []any) ([]worker.Read, error) {
	options, err := l.queryOptions(ctx, args)
	if err != nil {
		return nil, err
	}

	text := "SELECT * FROM c WHERE (" + predicate + ") AND " + excludeInternal
	pager := l.conn.container.NewQueryItemsPager(text, l.conn.layout.partitionKey(l.partition), options)

	var found []worker.Read
	for size := 0; pager.More(); {
		page, err := pager.NextPage(ctx)
		if err != nil {
			return nil, l.queryError(ctx, err)
		}

		for _, item := range page.Items {
			d := valueOf[document](item)
			state := worker.State{Content: d.state(), ETag: d.etag()}
			found = append(found, worker.Read{ID: stringOf(d[storable.MemberID]), State: state})
			size += len(item)
		}

		if len(found) > maxQueryDocuments || size > maxQueryBytes {
			return nil, fmt.Errorf("cosmosstore: the query matches more than %d documents or %d MiB; narrow it",
				maxQueryDocuments, maxQueryBytes>>20)
		}
	}

	return found, nil
}

func (l lookup) queryOptions(ctx context.Context, args []any) (*azcosmos.QueryOptions, error) {
	options := &azcosmos.QueryOptions{PageSizeHint: maxQueryDocuments}
	for i, arg := range args {
		name := "@" + strconv.Itoa(i+1)

		// If the SDK failed to encode it, that would look like a transport error.
		value, err := json.Marshal(arg)
		if err != nil {
			return nil, fmt.Errorf("cosmosstore: query parameter %s: %w", name, err)
		}
		options.QueryParameters = append(options.QueryParameters,
			azcosmos.QueryParameter{Name: name, Value: json.RawMessage(value)})
	}

	// A query cannot be sent to the primary, but the primary's session token excludes any replica
	// that is behind it.
	primary := l.readBatch(ctx, []string{probeID})[0]
	if primary.class != absent {
		return nil, l.store.failed(ctx, l.conn, primary.result)
	}

	options.SessionToken = &primary.response.sessionToken

	return options, nil
}

// queryError blames an invalid predicate on the handler, so that it does not open the store
// breaker.
func (l lookup) queryError(ctx context.Context, err error) error {
	r := resultOf(opQuery, nil, err)
	if r.response.status == http.StatusBadRequest {
		return fmt.Errorf(`invalid query predicate (write a reserved word as c["order"]): %w`, &resultError{result: r})
	}

	return l.store.failed(ctx, l.conn, r)
}
