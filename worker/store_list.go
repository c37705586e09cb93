package worker

import "context"

// MaxRecordPage is the largest [RecordQuery.Limit].
const MaxRecordPage = 500

// RecordLister is an optional interface of a [Store] that lets operators list the messages of a
// partition. The worker itself never calls it.
type RecordLister interface {
	// ListRecords returns one page of a partition's inbox records, with a bounded number of
	// requests. It includes claims, even released ones. The records have a Partition, but neither
	// Content nor MissingParts. Records that are written during a listing may be missed or repeated.
	ListRecords(ctx context.Context, q RecordQuery) (RecordPage, error)
}

// A RecordQuery selects one page of a partition's inbox records.
type RecordQuery struct {
	// Partition is as in [Commit.PartitionKey].
	Partition string
	// After is [RecordPage.Next] of the previous page, or empty for the first.
	After string
	// Limit is the most records on a page. Zero, or a larger value, means [MaxRecordPage].
	Limit int
	// NewestFirst reverses the order, which is by the time of the commit or claim.
	NewestFirst bool
}

// PageSize returns the limit that applies.
func (q RecordQuery) PageSize() int {
	if q.Limit <= 0 {
		return MaxRecordPage
	}
	return min(q.Limit, MaxRecordPage)
}

// A RecordPage is the result of a [RecordQuery].
type RecordPage struct {
	Records []Record
	// Next is empty on the last page. Any other page may be short, or even empty.
	Next string
}
