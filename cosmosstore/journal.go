package cosmosstore

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
)

// No key encodes to a document ID with these prefixes, so a message cannot collide with the
// journal.
const (
	actionIDPrefix        = "~action."
	actionPartitionPrefix = "~actions."
	actionType            = "deadLetterAction"
)

// A Journal stores immutable entries, such as operator actions, in the store's container. The
// entries of one UTC day share a logical partition, which avoids cross-partition queries. In a
// container that is partitioned by ID, each entry has its own.
//
// It needs permission to create and query items, and is safe for concurrent use.
type Journal struct{ store *Store }

// Journal returns the journal kept in the store's container. It may be used as long as the store is
// open.
func (s *Store) Journal() *Journal { return &Journal{store: s} }

// A JournalEntry is one record in a [Journal].
type JournalEntry struct {
	// ID is unique. Appending an ID that is already stored has no effect.
	ID string
	At time.Time
	// Content is one JSON object.
	Content json.RawMessage
}

// A JournalQuery selects entries of a [Journal].
type JournalQuery struct {
	// From is the earliest At. It must be set.
	From time.Time
	// Equal selects entries whose Content has all of these member values.
	Equal map[string]any
	// AnyOf selects entries whose Content has at least one of these values.
	AnyOf map[string][]string
	// Most limits the result to the newest entries. Zero means no limit.
	Most int
}

// Append adds an entry. It retries ambiguous writes, and returns nil only if the entry is stored.
func (l *Journal) Append(ctx context.Context, e JournalEntry) error {
	d := worker.Document{Type: actionType, Content: e.Content}
	return l.create(ctx, dayOf(e.At), actionIDPrefix+e.ID, d, e.At)
}

func (l *Journal) create(ctx context.Context, partition, id string, content worker.Document, at time.Time) error {
	if problem := storable.IDProblem(id); problem != "" {
		return fmt.Errorf("cosmosstore: journal entry id %q %s", id, problem)
	}

	conn, err := l.store.connection(ctx)
	if err != nil {
		return err
	}

	p := plan{partition: partition}
	if conn.layout.byID() {
		p.partition = id
	}

	d := conn.layout.document(p.partition, id, content)
	d["at"] = encoded(at.UTC())
	p.operations = []planned{{Change: worker.Change{Kind: changeCreate, ID: id}, body: d.encode()}}
	ctx, stats := withRequestStats(ctx)

	// The ID is unique, so a conflict can only be with an earlier attempt of this write.
	_, err = (&commitCall{store: l.store, conn: conn, stats: stats, plan: p}).writeWithRetries(ctx)
	return err
}

func dayOf(t time.Time) string { return actionPartitionPrefix + t.UTC().Format(time.DateOnly) }

// Entries yields the matching entries, newest first, and stops at the first error. It runs one
// query per day.
func (l *Journal) Entries(ctx context.Context, q JournalQuery) iter.Seq2[JournalEntry, error] {
	return func(yield func(JournalEntry, error) bool) {
		q := q
		q.Most = cmp.Or(q.Most, math.MaxInt32) // counts down across partitions
		conn, err := l.store.connection(ctx)
		if err != nil {
			yield(JournalEntry{}, err)
			return
		}

		for _, partition := range partitionsOf(conn.layout, q) {
			entries, err := l.newest(ctx, conn, partition, q)
			if err != nil {
				yield(JournalEntry{}, err)
				return
			}
			for _, e := range entries {
				q.Most--
				if !yield(e, nil) || q.Most == 0 {
					return
				}
			}
		}
	}
}

// partitionsOf returns the logical partitions to query, newest first. An empty name means all.
func partitionsOf(l layout, q JournalQuery) []string {
	if l.byID() {
		return []string{""}
	}
	last := time.Now().Add(time.Hour) // a writer's clock may already be in the next day
	var days []string
	for day := last.UTC(); dayOf(day) >= dayOf(q.From); day = day.AddDate(0, 0, -1) {
		days = append(days, dayOf(day))
	}
	return days
}

// Page sizes of a journal query. Even a small limit must read every entry of the last second, and a
// bulk action writes hundreds per second.
const (
	minJournalPage = 250
	maxJournalPage = 1000
)

// newest returns the newest matching entries of one partition. It orders by _ts and stops early,
// which works under any indexing policy (https://learn.microsoft.com/azure/cosmos-db/index-policy).
// A cross-partition query is read in full.
func (l *Journal) newest(
	ctx context.Context,
	conn *connection,
	partition string,
	q JournalQuery,
) ([]JournalEntry, error) {
	key := azcosmos.NewPartitionKey()
	if partition != "" {
		key = conn.layout.partitionKey(partition)
	}

	text, parameters := queryText(q, partition)
	if partition != "" {
		text += " ORDER BY c._ts DESC"
	}

	pageSize := min(max(q.Most, minJournalPage), maxJournalPage)
	options := &azcosmos.QueryOptions{QueryParameters: parameters, PageSizeHint: int32(pageSize)}
	pager := conn.container.NewQueryItemsPager(text, key, options)
	var found []JournalEntry
	last := int64(math.MinInt64) // the oldest _ts that can still be in the result
	for older := true; older && pager.More(); {
		page, err := pager.NextPage(ctx)
		if err != nil {
			return nil, l.store.failed(ctx, conn, resultOf(opQuery, nil, err))
		}

		for _, item := range page.Items {
			var d struct {
				ID      string          `json:"id"`
				At      time.Time       `json:"at"`
				Second  int64           `json:"_ts"`
				Content json.RawMessage `json:"deadLetterAction"`
			}
			if err := json.Unmarshal(item, &d); err != nil {
				return nil, fmt.Errorf("cosmosstore: decoding journal entry: %w", err)
			}

			if d.Second < last {
				older = false
				break
			}

			d.At = journalTime(d.At, d.Content)
			if !d.At.Before(q.From) {
				found = append(found,
					JournalEntry{ID: strings.TrimPrefix(d.ID, actionIDPrefix), At: d.At, Content: d.Content})
			}
			if partition != "" && len(found) >= q.Most {
				last = d.Second // others of the same second may be newer
			}
		}
	}

	slices.SortStableFunc(found, func(a, b JournalEntry) int { return b.At.Compare(a.At) })
	return found[:min(len(found), q.Most)], nil
}

// queryText builds the query for one partition. The templates index the type. In a container that
// does not, the bound on _ts, which is always indexed, at least excludes older documents. There is
// no upper bound, because copying a container resets _ts.
func queryText(q JournalQuery, partition string) (string, []azcosmos.QueryParameter) {
	from := q.From
	if day, err := time.Parse(actionPartitionPrefix+time.DateOnly, partition); err == nil {
		from = day
	}

	const clockSkew = time.Hour
	parameters := []azcosmos.QueryParameter{
		{Name: "@type", Value: actionType},
		{Name: "@from", Value: from.Add(-clockSkew).Unix()},
	}

	equals := func(name string, value any) string {
		parameter := fmt.Sprint("@p", len(parameters))
		parameters = append(parameters, azcosmos.QueryParameter{Name: parameter, Value: value})
		return fmt.Sprintf("c.%s.%s = %s", actionType, name, parameter)
	}

	terms := []string{"c.type = @type", "c._ts >= @from"}
	for _, name := range slices.Sorted(maps.Keys(q.Equal)) {
		terms = append(terms, equals(name, q.Equal[name]))
	}

	var alternatives []string
	for _, name := range slices.Sorted(maps.Keys(q.AnyOf)) {
		for _, value := range q.AnyOf[name] {
			alternatives = append(alternatives, equals(name, value))
		}
	}
	if len(alternatives) > 0 {
		terms = append(terms, "("+strings.Join(alternatives, " OR ")+")")
	}

	return "SELECT * FROM c WHERE " + strings.Join(terms, " AND "), parameters
}
