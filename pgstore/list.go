package pgstore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/identity"
)

var _ worker.RecordLister = (*Store)(nil)

const (
	// listVersion is the schema version that adds the index inbox_partition. Without it, a listing
	// would read the whole inbox.
	listVersion = 2

	// partitionOfRow is the expression of that index.
	partitionOfRow = `(replace(record::text, E'\\u0000', E'\\u0001')::json ->> 'partition')`

	// The columns are those of [selectRecord] without the body, and then the row's position.
	listColumns = `message_id, written_at, clock_timestamp(), version, released, record, outcome, NULL::bytea,
		written_at AS at, id`

	// A record names no partition if that equals its id, so the second half looks for that one row.
	selectPartition = `(SELECT ` + listColumns + ` FROM {schema}.inbox
			WHERE ` + partitionOfRow + ` COLLATE "C" = $1::text AND ` + partitionOfRow + ` IS NOT NULL
				AND written_at {after}= $3::timestamptz AND (written_at, id) {after} ($3, $4::text)
			ORDER BY at {order}, id {order} LIMIT $5)
		UNION ALL
		(SELECT ` + listColumns + ` FROM {schema}.inbox
			WHERE id = $2::text AND ` + partitionOfRow + ` IS NULL AND (written_at, id) {after} ($3, $4))
		ORDER BY at {order}, id {order} LIMIT $5`

	selectSince = `SELECT ` + listColumns + ` FROM {schema}.inbox WHERE written_at >= $1::timestamptz`

	// selectEventSources takes one step in the primary key for each source. The IDs that begin with
	// "name." are those from there up to "name/".
	selectEventSources = `WITH RECURSIVE found (source) AS (
			SELECT (SELECT split_part(substr(id, length($1::text) + 1), '.', 1) FROM {schema}.inbox
				WHERE id >= $1 AND id < $2::text ORDER BY id LIMIT 1)
			UNION ALL
			SELECT (SELECT split_part(substr(id, length($1) + 1), '.', 1) FROM {schema}.inbox
				WHERE id >= $1 || source || '/' AND id < $2 ORDER BY id LIMIT 1)
			FROM found WHERE source IS NOT NULL)
		SELECT source FROM found WHERE source IS NOT NULL LIMIT $3`

	// The key is read in Go, because the JSON operators fail on an escaped NUL.
	selectHashed = `SELECT record::text FROM {schema}.inbox WHERE id >= '~sha256.' AND id < '~sha256/'
		ORDER BY id LIMIT $1`
)

var (
	selectOldestFirst = strings.NewReplacer("{after}", ">", "{order}", "ASC").Replace(selectPartition)
	selectNewestFirst = strings.NewReplacer("{after}", "<", "{order}", "DESC").Replace(selectPartition)

	endOfTime = time.Date(9999, time.January, 1, 0, 0, 0, 0, time.UTC)
)

// A position is the place of a row in a listing.
type position struct {
	at time.Time
	id string
}

func (p position) String() string { return strconv.FormatInt(p.at.UnixMicro(), 10) + "." + p.id }

// startOf returns the position after which a page begins.
func startOf(q worker.RecordQuery) (position, error) {
	switch {
	case q.After == "" && q.NewestFirst:
		return position{at: endOfTime}, nil
	case q.After == "":
		return position{}, nil
	}

	digits, id, _ := strings.Cut(q.After, ".")
	micros, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || micros < 0 || micros > endOfTime.UnixMicro() || id == "" || id != asText(id) {
		return position{}, errors.New("pgstore: the position is not one that a listing returned")
	}
	return position{time.UnixMicro(micros), id}, nil
}

// A listedRow is a row of [selectRecord] that is followed by its position.
type listedRow struct {
	pgx.Row

	*position
}

func (r listedRow) Scan(columns ...any) error { return r.Row.Scan(append(columns, &r.at, &r.id)...) }

// ListRecords implements [worker.RecordLister]. It needs schema version 2.
func (s *Store) ListRecords(ctx context.Context, q worker.RecordQuery) (page worker.RecordPage, err error) {
	start, err := startOf(q)
	if err != nil || q.Partition != asText(q.Partition) { // no partition has such a name
		return page, err
	}

	statement := selectOldestFirst
	if q.NewestFirst {
		statement = selectNewestFirst
	}

	var version int
	err = s.call(ctx, func(c conn) error {
		if err := c.QueryRow(ctx, s.qualify(selectVersion)).Scan(&version); err != nil || version < listVersion {
			return err
		}

		indexed := strings.ReplaceAll(q.Partition, `\u0000`, `\u0001`)
		rows, err := c.Query(ctx, s.qualify(statement), indexed, q.Partition, start.at, start.id, q.PageSize()+1)
		if err == nil {
			page, err = scanPage(rows, q)
		}
		return err
	})

	if err == nil && version < listVersion {
		err = &worker.MisconfiguredError{Fix: fixMigrate, Cause: fmt.Errorf(
			"pgstore: schema %s has version %d, and listing a partition needs %d", s.opts.Schema, version, listVersion)}
	}
	return page, err
}

// scanPage decodes up to one row more than a page holds.
func scanPage(rows pgx.Rows, q worker.RecordQuery) (worker.RecordPage, error) {
	defer rows.Close()

	var page worker.RecordPage
	var last position
	for n := 0; rows.Next(); n++ {
		if n == q.PageSize() {
			page.Next = last.String()
			break
		}

		r, err := scanRecord("", listedRow{rows, &last})
		if err != nil {
			return worker.RecordPage{}, err
		}
		if r.Partition == "" || r.Partition == q.Partition { // the index confuses \u0000 and \u0001
			r.DocumentID = last.id
			r.Partition = q.Partition
			page.Records = append(page.Records, *r)
		}
	}

	rows.Close()
	return page, rows.Err()
}

// ScanRecordsSince is for the operator commands. It visits the inbox records that were written since
// a time, in any order and as [Store.ListRecords] returns them. The server reads the whole inbox.
func (s *Store) ScanRecordsSince(ctx context.Context, since time.Time, visit func(worker.Record)) error {
	return s.call(ctx, func(c conn) error {
		rows, err := c.Query(ctx, s.qualify(selectSince), since)
		if err != nil {
			return err
		}
		defer rows.Close()

		for rows.Next() {
			var at position
			r, err := scanRecord("", listedRow{rows, &at})
			if err != nil {
				return err
			}

			r.DocumentID = at.id
			r.Partition = cmp.Or(r.Partition, at.id)
			visit(*r)
		}
		return rows.Err()
	})
}

// EventSources is for the operator commands. It returns up to limit sources of the CloudEvents and
// requests that a consumer has stored, for an operator who knows only the ID.
func (s *Store) EventSources(ctx context.Context, consumer string, limit int) ([]string, error) {
	prefix := strings.TrimSuffix(identity.Key{Consumer: consumer, Kind: identity.CloudEvent}.DocumentID(), ".")

	var escaped []string
	err := s.call(ctx, func(c conn) (err error) {
		end := strings.TrimSuffix(prefix, ".") + "/"
		rows, _ := c.Query(ctx, s.qualify(selectEventSources), prefix, end, limit) // CollectRows returns the error
		escaped, err = pgx.CollectRows(rows, pgx.RowTo[string])
		return err
	})

	var sources []string
	for _, source := range escaped {
		if key, err := identity.ParseDocumentID(prefix + source + ".i"); err == nil { // a longer ID may be hashed
			sources = append(sources, key.Source)
		}
	}
	return sources, err
}

// HashedKeys is for the operator commands. It returns the stored keys of up to limit records whose
// IDs are digests, for an operator who knows only a part of a key. more is true if there are
// further records.
func (s *Store) HashedKeys(ctx context.Context, limit int) (keys []string, more bool, err error) {
	var records []string
	err = s.call(ctx, func(c conn) (err error) {
		rows, _ := c.Query(ctx, s.qualify(selectHashed), limit+1) // CollectRows returns the error
		records, err = pgx.CollectRows(rows, pgx.RowTo[string])
		return err
	})

	for _, text := range records[:min(len(records), limit)] {
		var record struct {
			Key string `json:"key"`
		}
		if json.Unmarshal([]byte(text), &record) == nil && record.Key != "" {
			keys = append(keys, record.Key)
		}
	}
	return keys, len(records) > limit, err
}
