package cosmosstore

import (
	"context"
	"net/http"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"github.com/orderworker/orderworker/internal/storable"
)

// readResult is the result of reading one document. The document is nil unless the class is done.
type readResult struct {
	result
	document
	body []byte
}

// readResultOf parses a read's body. A document with another id is an unexpected response.
func readResultOf(r result, id string, body []byte) readResult {
	if r.class != done {
		return readResult{result: r}
	}
	d := valueOf[document](body)
	if d == nil || stringOf(d[storable.MemberID]) != id {
		r.class = unexpected
		return readResult{result: r}
	}
	return readResult{r, d, body}
}

// read sends a point read, which any replica may serve.
func (l lookup) read(ctx context.Context, id string) readResult {
	ctx, cancel := limitOperation(ctx)
	defer cancel()
	opts := &azcosmos.ItemOptions{}
	if l.sessionToken != "" {
		opts.SessionToken = &l.sessionToken
	}
	resp, err := l.conn.container.ReadItem(withOperation(ctx, opRead), l.conn.layout.partitionKey(l.partition), id,
		opts)
	return readResultOf(resultOf(opRead, resp.RawResponse, err), id, resp.Value)
}

// readBatch reads documents in one batch, in order. If the batch itself fails, it returns a single
// result with the cause.
//
// A batch goes to the primary replica in the write region, so its "not found" is authoritative
// regardless of replica lag. As a POST, it also passes a proxy that breaks GETs. It costs slightly
// more than a point read, so a document that probably exists is first read from a replica.
func (l lookup) readBatch(ctx context.Context, ids []string) []readResult {
	ctx, cancel := limitOperation(withOperation(ctx, opRead))
	defer cancel()

	b := l.conn.container.NewTransactionalBatch(l.conn.layout.partitionKey(l.partition))
	for _, id := range ids {
		b.ReadItem(id, nil)
	}

	overall, results := sendBatch(ctx, l.conn, b, l.sessionToken)
	if len(results) != len(ids) {
		overall.op = opRead
		overall.class = classify(opReadContainer, overall.response)

		// A 404 without the substatus for a missing container may come from a proxy.
		bare404 := overall.response.status == http.StatusNotFound && overall.response.substatus != subOwnerMissing
		if overall.class == done || overall.class == misconfigured && bare404 {
			overall.class = unexpected
		}
		return []readResult{{result: overall}}
	}

	readings := make([]readResult, len(ids))
	for i, r := range results {
		resp := r.response(overall.response)
		readings[i] = readResultOf(result{opRead, classify(opRead, resp), resp}, ids[i], r.Body)
	}

	return readings
}
