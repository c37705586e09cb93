package timeline

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/keytext"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/partitionkey"
	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/identity"
)

// DefaultListLimit is how many records a page of a [Listing] has by default.
const DefaultListLimit = 50

// ErrNoPartition is returned for a value that cannot be a partition of the source.
var ErrNoPartition = errors.New("invalid partition value")

// A Listing is one page of the messages and requests that a partition has recorded.
type Listing struct {
	// Partition is the stored partition key value, and Value the same as a user would type it.
	Partition string `json:"partition"`
	Value     string `json:"value"`
	Rows      []Row  `json:"records"`
	// Next is [worker.RecordQuery.After] for the next page. It is empty on the last.
	Next string `json:"next,omitempty"`

	records []worker.Record
}

// Empty reports whether the listing has nothing to show, on this page or a later one.
func (l Listing) Empty() bool { return len(l.Rows) == 0 && l.Next == "" }

// A Row describes one inbox record.
type Row struct {
	At         time.Time `json:"at,omitzero"`
	DocumentID string    `json:"documentId"`
	Readable   string    `json:"readable"`
	// Type is the request's operation, the message's routed type, or the type of its first document.
	Type  string `json:"type,omitempty"`
	State Stage  `json:"state"`
	// Remark qualifies a commit: stale, ignored or erased.
	Remark string `json:"remark,omitempty"`
}

// List returns a page of the partition that q.Partition names, as typed by a user or as printed by
// the product. Released claims, and the records of other consumers, are left out.
func (t Tracer) List(ctx context.Context, q worker.RecordQuery) (Listing, error) {
	candidates, err := t.Partitions(q.Partition)
	if err != nil {
		return Listing{}, err
	}

	ctx, cancel := context.WithTimeout(ctx, traceTimeout)
	defer cancel()

	var page worker.RecordPage
	for _, q.Partition = range candidates {
		page, err = t.Store.ListRecords(ctx, q)
		if err != nil || len(page.Records) > 0 || page.Next != "" {
			break
		}
	}
	if len(page.Records) == 0 && page.Next == "" {
		q.Partition = candidates[0]
	}

	l := Listing{Partition: q.Partition, Value: t.PartitionValue(q.Partition), Rows: []Row{}, Next: page.Next}
	for _, r := range page.Records {
		_, foreign := t.foreignConsumer(r.DocumentID)
		if (t.AnyConsumer || !foreign) && (r.Claim == nil || !r.Claim.Released) {
			l.Rows = append(l.Rows, rowOf(r))
			l.records = append(l.records, r)
		}
	}

	return l, err
}

func rowOf(r worker.Record) Row {
	e := recordEvent(r.Partition, r)
	row := Row{At: e.At, DocumentID: r.DocumentID, Readable: source.ReadableRecord(r), Type: typeOf(r), State: e.Stage}

	switch {
	case source.Abandoned(r):
		row.Remark = "by an operator, never applied"
	case r.Erased:
		row.Remark = "erased"
	case r.Stale:
		row.Remark = "stale"
	case r.Ignored != "":
		row.Remark = "ignored: " + r.Ignored
	}
	return row
}

func typeOf(r worker.Record) string {
	if key, _ := keytext.Parse(r.Key); strings.HasPrefix(key.Source, source.RequestSource) { // its route is a hash
		return cmp.Or(r.Lineage.Operation, "request")
	}

	var types []string
	for _, source := range slices.Sorted(maps.Keys(r.Route)) {
		types = append(types, r.Route[source])
	}
	if r.Type == storable.TypeInboxRecord { // the store's word for a record without a document
		return strings.Join(types, ", ")
	}
	return cmp.Or(strings.Join(types, ", "), r.Type)
}

// ParsePartition returns the partition that text names. Of several possible ones, it prefers the
// first that has records. The error is an [ErrNoPartition].
func (t Tracer) ParsePartition(ctx context.Context, text string) (string, error) {
	candidates, err := t.Partitions(text)
	if err != nil {
		return "", err
	}
	if len(candidates) == 1 {
		return candidates[0], nil
	}

	l, _ := t.List(ctx, worker.RecordQuery{Partition: text, Limit: 1}) // the trace reports a failing store
	return cmp.Or(l.Partition, candidates[0]), nil
}

// PartitionValue returns a stored partition as a user would type it.
func (t Tracer) PartitionValue(partition string) string {
	if key, err := identity.ParseDocumentID(partition); err == nil && !t.PartitionSource.Verbatim() &&
		key == identity.Text(key.Value) {
		return key.Value
	}
	return partition
}

// Partitions returns the partitions that text may name, the most literal first.
func (t Tracer) Partitions(text string) ([]string, error) {
	if len(text) > MaxLookupBytes {
		return nil, fmt.Errorf("%w: it has %d bytes, and the limit is %d", ErrNoPartition, len(text), MaxLookupBytes)
	}

	var found []string
	problem := errors.New("it is blank")
	for i, spelling := range Spellings(text) {
		for j, form := range t.partitionForms(spelling) {
			partition, err := t.PartitionSource.ParseValue(form)
			if err == nil {
				found = append(found, partition)
			} else if i+j == 0 {
				problem = err
			}
		}

		if !t.PartitionSource.Verbatim() && source.IsDocumentID(spelling) { // it is escaped already
			found = append(found, spelling)
		}
	}

	if len(found) == 0 {
		return nil, fmt.Errorf("%w: %w", ErrNoPartition, problem)
	}
	return distinct(found), nil
}

// levelSeparators match the ways to write a hierarchical value without JSON.
var levelSeparators = []*regexp.Regexp{regexp.MustCompile(` */ *`), regexp.MustCompile(` *, *`)}

// partitionForms returns text, and the JSON arrays that it may abbreviate. A source that keeps values
// as they were sent may have stored digits as a string or as a number.
func (t Tracer) partitionForms(text string) []string {
	forms := []string{text}

	// A mistake in an array of several levels is reported. A single level may look like an array.
	isArray := strings.HasPrefix(text, `["`) || strings.HasPrefix(text, "[") && json.Valid([]byte(text))
	if !t.PartitionSource.Verbatim() || isArray && t.PartitionSource.Levels() > 1 {
		return forms
	}

	for _, separator := range levelSeparators {
		levels := separator.Split(text, t.PartitionSource.Levels())
		if len(levels) < t.PartitionSource.Levels() {
			continue
		}

		var asText, asNumbers []any
		for _, level := range levels {
			asText = append(asText, level)
			if n, err := strconv.ParseInt(level, 10, 54); err == nil && strconv.FormatInt(n, 10) == level {
				asNumbers = append(asNumbers, float64(n))
			} else {
				asNumbers = append(asNumbers, level)
			}
		}
		forms = append(forms, partitionkey.Encode(asText), partitionkey.Encode(asNumbers))
	}

	return forms
}
